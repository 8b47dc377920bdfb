"""Tests that coverage.py without pytest-cov, and profilers, see all tests and nothing of muster."""

import pstats
import subprocess
import sys

import coverage
import pytest

FILES = {
    "shop": "def price(n):\n    if n:\n        return 1\n    return 2\n",
    "test_a": "import shop\ndef test_0(): shop.price(0)",
    "test_b": "import shop\ndef test_1(): shop.price(1)",
}
STARTS = "import coverage\ncoverage.process_startup()"


def measured(folder):
    data = coverage.CoverageData(folder / ".coverage")
    data.read()
    assert [path for path in data.measured_files() if "muster_pytest" in path] == []
    return sorted(data.lines(str(folder / "shop.py")))


def test_parallel_coverage_from_the_start_has_all_runners(suite, keeper):
    folder = suite(**FILES, sitecustomize=STARTS, **{".coveragerc": "[run]\nparallel = true"})
    assert keeper.share(env={"COVERAGE_PROCESS_START": ".coveragerc", "PYTHONPATH": str(folder)}) == (0, "")
    assert keeper.said("done")["fork"]
    subprocess.run([sys.executable, "-m", "coverage", "combine"], cwd=folder, check=True)
    assert measured(folder) == [1, 2, 3, 4]


@pytest.mark.parametrize("code", ["Coverage(auto_data=True)", "Coverage()\ndef pytest_unconfigure(): it.stop(); it.save()"])
def test_coverage_with_one_file_gets_one_process(suite, keeper, code):
    folder = suite(**FILES, conftest=f"from coverage import Coverage\nit = {code}\nit.start()")
    keeper.run_all()
    assert keeper.finish()[0] == 0
    assert measured(folder) == [1, 2, 3, 4]
    assert "coverage.py" in keeper.said("header")["one_process"]


def test_a_profile_has_all_tests(suite, keeper):
    folder = suite(**FILES, conftest="import cProfile\nit = cProfile.Profile()\nit.enable()\ndef pytest_unconfigure(): it.dump_stats('p')")
    keeper.run_all()
    assert keeper.finish()[0] == 0
    assert {"test_0", "test_1"} <= {name for *_, name in pstats.Stats(str(folder / "p")).stats}


def test_with_workers_each_starts_its_own_tracer(suite, keeper):
    suite(**FILES, conftest="import sys\nsys.settrace(lambda *_: None)")
    keeper.load("-n", "2")
    assert not keeper.said("header")["one_process"]
    assert "tracer" in keeper.ready()["why"]
