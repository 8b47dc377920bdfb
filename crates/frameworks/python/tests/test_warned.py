"""Equal warnings are stored once, and still counted."""

import subprocess
import sys

import pytest

TESTS = """
import pytest, warnings
@pytest.mark.parametrize('times', [1, 2, 4])
def test_0(times):
    for _ in range(times):
        for text in 'aba': warnings.warn(text, DeprecationWarning)
"""
LISTENS = """
def pytest_warning_recorded(warning_message, nodeid):
    with open('heard', 'a') as file: print(nodeid, warning_message.message, file=file)
"""


def summary(printed):
    return printed.partition("warnings summary")[2].lstrip(" =").partition("-- Docs")[0]


@pytest.mark.parametrize("conftest", ["", LISTENS])
def test_summary_and_hooks_get_each_warning(suite, keeper, conftest):
    heard = suite(test_a=TESTS, conftest=conftest) / "heard"
    heard.touch()
    plain = subprocess.run([sys.executable, "-m", "pytest"], cwd=suite.folder, capture_output=True, text=True, check=True).stdout
    expected = sorted(heard.read_text().splitlines())
    heard.write_text("")
    names = keeper.load(env={"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"})
    runner = keeper.fork()
    runner.run(*names)
    runner.stop()
    code, printed = keeper.finish()
    assert code == 0 and "test_a.py: 14 warnings" in summary(printed) == summary(plain)
    assert sorted(heard.read_text().splitlines()) == expected
