#!/usr/bin/env bash
# Tests the pytest plugin with database drivers and their servers. The servers come from conda-forge, with micromamba. Needs root.
set -euo pipefail
cd "$(dirname "$0")/.."
home=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-drivers")
[ -e "$home/lib/psqlodbcw.so" ] || micromamba create -q -y -p "$home" -c conda-forge python=3.12 pip mysqlclient pyodbc psqlodbc \
    postgresql redis-server mysql-server mongodb
"$home/bin/python" -m pip --quiet --disable-pip-version-check install pytest pytest-django django psycopg2-binary 'psycopg[binary]' \
    asyncpg pg8000 pymysql aiomysql mysql-connector-python redis valkey pymongo
export PATH=$home/bin:$PATH PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 WITH_DATABASE_SERVERS=1
tools/bench/with_servers.sh postgres,redis,mysql,mongodb python -m pytest -q -p no:cacheprovider crates/frameworks/python/tests/test_drivers.py
