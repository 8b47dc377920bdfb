#!/usr/bin/env bash
# Tests the Python side of muster's runners: crates/frameworks/python. Arguments: requirements to install beside pytest's
# newest version (such as pytest==7.0.1), for trying others.
set -euo pipefail
cd "$(dirname "$0")/.."
venv=${CARGO_TARGET_DIR:-target}/test-python/${*:-newest}
if [ ! -x "$venv/bin/pip" ]; then
    python3 -m venv "$venv"
fi
"$venv/bin/python" -m pip --quiet --disable-pip-version-check install "${@:-pytest}" pytest-xdist pytest-cov \
    pytest-randomly pytest-timeout pytest-rerunfailures pytest-asyncio hypothesis pytest-reportlog pytest-json-report \
    pytest-dependency pyfakefs allure-pytest teamcity-messages pytest-github-actions-annotate-failures pytest-retry pytest-split \
    pytest-benchmark twisted numpy numexpr pyarrow polars threadpoolctl redis pyserial pytest-playwright selenium grpcio duckdb \
    flask fastapi httpx pytest-reportportal pytest-doctestplus
# Each test names the plugins that it is about.
export PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
exec "$venv/bin/python" -m pytest -q -p no:cacheprovider -p xdist -n 2 --dist loadfile crates/frameworks/python/tests
