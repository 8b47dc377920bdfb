#!/usr/bin/env bash
# Tests the pytest plugin with the oldest and the newest Python, with PyPy, and with old plugins.
# The interpreters come from conda-forge, with micromamba.
set -euo pipefail
cd "$(dirname "$0")/.."
homes=$(realpath -m "${CARGO_TARGET_DIR:-target}/test-interpreters")
cd crates/frameworks/python/tests
export PYTEST_DISABLE_PLUGIN_AUTOLOAD=1

# with PACKAGE TESTS...
with() {
    local home=$homes/${1/=/-}
    [ -x "$home/bin/python" ] || micromamba create -q -y -p "$home" -c conda-forge "$1" pip
    "$home/bin/python" -m pip --quiet --disable-pip-version-check install pytest pytest-xdist pytest-benchmark
    "$home/bin/python" -m pytest -q -p no:cacheprovider -p xdist -n 2 "${@:2}"
}

# These parts read bytecode or private attributes, which change with each version.
for package in python=3.9 python=3.15; do
    with "$package" test_fixed_files.py test_leaks.py test_leaks_through_code.py test_leaks_through_objects.py test_effects.py \
        test_order.py test_together.py test_event_loops.py test_frozen.py test_exits.py test_main_module.py test_data_folders.py \
        test_data_programs.py::test_second_runner_does_not_start_the_program \
        test_generated.py test_recall.py::test_slow_import_keeps_the_process -k 'not twisted'
done
with pypy test_repairs.py test_leaks_through_objects.py -k 'repairs or settings or copied'

# Lock files keep such versions for years.
old=$homes/old-plugins
[ -x "$old/bin/pip" ] || "$homes/python-3.9/bin/python" -m venv "$old"
"$old/bin/python" -m pip --quiet --disable-pip-version-check install pytest==7.4.4 pytest-xdist==3.3.1 pytest-cov==4.1.0 \
    coverage==6.5.0 allure-pytest==2.9.45
"$old/bin/python" -m pytest -q -p no:cacheprovider -p xdist -n 2 test_plugins.py test_reporters.py test_bundle.py \
    test_parts_of_workers.py test_roles.py -k 'coverage or measurement or allure or service or parts_of_workers or roles'
