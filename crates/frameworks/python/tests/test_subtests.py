"""The template sees tests with subtests, and tests that were run again, as pytest sees them."""

import json
import shutil
import subprocess
import sys

import pytest

WORKER = {"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"}
TESTS = """
import pytest, unittest
def test_fails(subtests):
    for i in range(3):
        with subtests.test(i=i): assert i == 1
def test_passes(subtests):
    with subtests.test(): pass
@pytest.fixture
def late(subtests):
    yield
    with subtests.test(): assert False
def test_late(late): pass
class Test(unittest.TestCase):
    def test_unit(self):
        with self.subTest(): assert False
"""
SUMS_UP = """
def pytest_terminal_summary(terminalreporter):
    seen = [(kind, each.nodeid, str(each.longrepr)[:30]) for kind, reports in terminalreporter.stats.items() for each in reports]
    with open('seen', 'w') as file: print(sorted(seen), file=file)
"""
NO_XDIST = "import pytest_rerunfailures\npytest_rerunfailures.works_with_current_xdist = lambda: None\n"
needs_subtests = pytest.mark.skipif(not hasattr(pytest, "Subtests"), reason="pytest 9 has subtests")


def last_failed(folder):
    path = folder / ".pytest_cache/v/cache/lastfailed"
    return json.loads(path.read_text()) if path.exists() else {}


@needs_subtests
@pytest.mark.parametrize("conftest", ["", SUMS_UP], ids=["cache", "summary"])
def test_failed_subtests_fail_their_test(suite, keeper, monkeypatch, conftest):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    seen = suite(test_a=TESTS, conftest=conftest) / "seen"
    seen.touch()
    subprocess.run([sys.executable, "-m", "pytest"], cwd=suite.folder, capture_output=True, check=False)
    expected = last_failed(suite.folder), seen.read_text()
    assert "test_a.py::test_fails" in expected[0]
    shutil.rmtree(suite.folder / ".pytest_cache")
    seen.write_text("")
    assert keeper.share(env=WORKER)[0] == 0
    assert (last_failed(suite.folder), seen.read_text()) == expected


@needs_subtests
def test_teardown_knows_of_failed_subtests(suite, keeper):
    conftest = """
import pathlib, pytest
@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    item.report = yield
    return item.report
@pytest.fixture(autouse=True)
def screenshot(request):
    yield
    if request.node.report.failed: pathlib.Path(request.node.name + ".png").touch()
"""
    tests = "def test_bad(subtests):\n    with subtests.test(): assert False\ndef test_good(subtests):\n    with subtests.test(): pass\n"
    folder = suite(test_a=tests, conftest=conftest)
    runner = keeper.run_all()
    assert [path.name for path in folder.glob("*.png")] == ["test_bad.png"]
    assert runner.results["test_a.py::test_bad"]["message"] == "assert False"


@needs_subtests
def test_a_retry_forgets_failed_subtests(suite, keeper):
    suite(test_a="runs = []\ndef test_0(subtests):\n    runs.append(1)\n    with subtests.test(): assert len(runs) > 1\n")
    (name,) = keeper.load()
    runner = keeper.fork()
    for outcome in ("failed", "passed"):
        runner.give(name)
        runner.channel.send("drained")
        assert runner.until("result")["outcome"] == outcome
    assert runner.stop() == 0 and keeper.finish()[0] == 0
    assert last_failed(suite.folder) == {}


@pytest.mark.parametrize("conftest", ["", NO_XDIST], ids=["xdist", "no_xdist"])
def test_reruns_of_a_passed_test_are_listed(suite, keeper, conftest):
    pytest.importorskip("pytest_rerunfailures")
    suite(test_a="def test_0(request): assert request.node.execution_count > 1\ndef test_1(): pass\n", conftest=conftest)
    code, printed = keeper.share("-p", "pytest_rerunfailures", "--reruns=1", "-rR", env=WORKER)
    assert code == 0 and "RERUN test_a.py::test_0" in printed


@needs_subtests
@pytest.mark.parametrize(("failures", "outcome"), [(1, "passed"), (2, "failed")])
def test_only_subtests_of_the_last_rerun_count(suite, keeper, failures, outcome):
    if not hasattr(pytest.importorskip("pytest_rerunfailures"), "_remove_failed_subtest_reports_from_stats"):
        pytest.skip("pytest-rerunfailures is too old")
    suite(test_a=f"def test_0(request, subtests):\n    with subtests.test(): assert request.node.execution_count > {failures}\n")
    (result,) = keeper.run_all("-p", "pytest_rerunfailures", "--reruns=1").results.values()
    assert (result["outcome"], result["reruns"], keeper.finish()[0]) == (outcome, 1, 0)
    assert bool(last_failed(suite.folder)) == (outcome == "failed")
