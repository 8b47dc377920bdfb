#!/usr/bin/env bash
# Checks Python files with ruff, and the types of all but tests with mypy. Fixtures are left out, and so are the files in
# lint-python.skip, which are older than these checks.
set -euo pipefail
cd "$(dirname "$0")/.."
venv=${CARGO_TARGET_DIR:-target}/lint-python
[ -x "$venv/bin/pip" ] || python3 -m venv "$venv"
"$venv/bin/python" -m pip --quiet --disable-pip-version-check install ruff==0.17.8 mypy==2.5.0 pytest==9.2.0 markdown-it-py==4.4.0
files() { git ls-files --cached --others --exclude-standard '*.py' ':!fixtures' | grep -vxFf tools/lint-python.skip; }
files | xargs "$venv/bin/ruff" check --no-cache
files | grep -v /tests/ | xargs "$venv/bin/mypy" --cache-dir "$venv/cache" --follow-imports silent --disallow-untyped-defs
