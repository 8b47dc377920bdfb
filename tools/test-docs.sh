#!/usr/bin/env bash
# Runs the command blocks of the documentation. Needs root on Debian with Rust, and installs missing tools from Debian and PyPI.
#   tools/test-docs.sh BINARY [PYTEST OPTIONS]
set -euo pipefail
fail() { echo "$0: $1" >&2; exit 2; }
[ -f "${1:-}" ] || fail "the first argument must be the muster binary"
[ "$(id -u)" = 0 ] || fail "the tests create namespaces: run this as root"
binary=$(realpath "$1")
shift
cd "$(dirname "$0")/.."

missing=()
for need in bats:bats curl:curl gcc:gcc git:git go:golang-go ip:iproute2 node:nodejs npm:npm; do
    command -v "${need%:*}" >/dev/null || missing+=("${need#*:}")
done
python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
if [ ${#missing[@]} -gt 0 ]; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi
venv=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-docs")
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/python" -m pip --quiet --disable-pip-version-check install \
    pytest==9.2.0 pytest-cov==7.1.0 pytest-xdist==3.9.0 markdown-it-py==4.4.0

# The pages name fixed ports and hosts. Bash stays process 1, because it reaps the processes of `muster cluster up`.
exec unshare --mount --net --pid --mount-proc --kill-child bash -ec '
    ip link set lo up
    ip address add 192.0.2.1/24 dev lo
    mount --bind -o ro tools/docs/hosts /etc/hosts
    "$@"
    exit' bash "$venv/bin/python" -B -m pytest tools/docs/tests --muster="$binary" "$@"
