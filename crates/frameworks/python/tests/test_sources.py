"""Tests that coverage's reports are those of plain pytest, although their sources are parsed while the tests run."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

pytest.importorskip("pytest_cov")

ARGUMENTS = ("-p", "pytest_cov", "--cov=pkg", "--cov-report=json", "--cov-report=term-missing")
SIGN = "def sign(x):\n    if x:\n        return 1\n    return 0  # pragma: no cover\n"
FILES = {
    "pkg/__init__.py": "from pkg.used import sign",
    "pkg/used.py": SIGN,
    "pkg/unused.py": "with open('a') as file:\n    for line in file:\n        pass\n",
    "conftest.py": """
        import os
        from coverage.parser import PythonParser
        parse = PythonParser._raw_parse
        def noted(parser):
            with open('parsed', 'a') as file: print(os.getpid(), os.path.basename(parser.filename), file=file)
            parse(parser)
        PythonParser._raw_parse = noted
        """,
    "test_a.py": "import pkg\ndef test_sign(): assert pkg.sign(1)\n",
}


def report(folder):
    return json.loads((folder / "coverage.json").read_text())["files"]


def plain_report(folder, *arguments):
    subprocess.run([sys.executable, "-m", "pytest", *ARGUMENTS, *arguments], cwd=folder, check=True)
    return report(folder)


def wait_for_helper(keeper):
    """The template forks a runner only after it has started the helper."""
    runner = keeper.fork()
    helper, *_ = Path(f"/proc/{keeper.process.pid}/task/{keeper.process.pid}/children").read_text().split()
    deadline = time.monotonic() + 60
    while Path(f"/proc/{helper}/stat").read_text().rpartition(")")[2].split()[0] != "Z":
        assert time.monotonic() < deadline
        os.sched_yield()
    return runner


def parsed_by_template(keeper, *arguments):
    names = keeper.load(*ARGUMENTS, *arguments)
    keeper.ready()
    runner = wait_for_helper(keeper)
    runner.run(*names)
    assert (runner.stop(), keeper.finish()[0]) == (0, 0)
    lines = map(str.split, (keeper.suite / "parsed").read_text().splitlines())
    return {name for pid, name in lines if int(pid) == keeper.process.pid}


@pytest.mark.parametrize("settings", ["", "branch = true", "relative_files = true", "[report]\nexclude_also = return 1"])
def test_reports_parse_nothing(suite, keeper, settings):
    folder = suite(**FILES, **{".coveragerc": f"[run]\n{settings}"})
    assert parsed_by_template(keeper) == set()
    assert report(folder) == plain_report(folder)


def test_source_that_a_test_changes_is_parsed_again(suite, keeper):
    folder = suite(**FILES, test_b="def test_writes(): open('pkg/unused.py', 'w').write('a = 1')")
    assert parsed_by_template(keeper) == {"unused.py"}
    assert report(folder) == plain_report(folder)


def test_source_with_an_error_is_left_to_the_report(suite, keeper):
    folder = suite(**FILES, **{"pkg/z_broken.py": "def (", ".coveragerc": "[report]\nignore_errors = true"})
    assert parsed_by_template(keeper) == set()
    assert report(folder) == plain_report(folder)


def test_hooks_at_the_end_meet_no_helper(suite, keeper):
    hook = """
        import os, signal, pytest
        from coverage.parser import PythonParser
        owner, parse = os.getpid(), PythonParser._raw_parse
        PythonParser._raw_parse = lambda parser: parse(parser) if os.getpid() == owner else signal.pause()
        def pytest_terminal_summary():
            if os.getpid() == owner:
                with pytest.raises(ChildProcessError): os.wait()
        """
    # A conftest that calls getpid() would not be forked.
    folder = suite(**{**FILES, "conftest.py": hook.replace("os.getpid()", "os.readlink('/proc/self')")})
    keeper.run_all(*ARGUMENTS)
    code, printed = keeper.finish()
    assert code == 0, printed
    assert report(folder) == plain_report(folder)
