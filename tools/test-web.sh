#!/usr/bin/env bash
# Checks the sources in web/, compares web/dist with a new build, and runs the browser tests against BINARY.
# Needs Node 26, Chromium and Python. With MUSTER_PICTURES=DIR, saves a picture of each page at three widths.
set -euo pipefail
MUSTER_BINARY=$(realpath "${1:?usage: tools/test-web.sh BINARY}")
cd "$(dirname "$0")/.."
venv=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-web")
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/python" -m pip --quiet --disable-pip-version-check install pytest
export MUSTER_BINARY MUSTER_PYTHON=$venv/bin/python

cd web
npm ci --ignore-scripts --no-audit --no-fund
npm run --silent check
before=$(sha256sum dist/*)
saved=$(mktemp -d)
trap 'rm -r "$saved"' EXIT
cp -p dist/* "$saved"
npm run --silent build
if [ "$before" != "$(sha256sum dist/*)" ]; then
    echo "web/dist was out of date: commit it, and build muster again" >&2
    exit 1
fi
# With newer times, cargo would build muster again.
cp -p "$saved"/* dist/
npm test
