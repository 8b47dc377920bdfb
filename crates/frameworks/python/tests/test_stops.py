"""Runners around a test that has stopped its session out of order."""

TESTS = """
import pathlib, pytest
def test_early(): pass
def test_guard():
    try: pathlib.Path("baseline").read_text()
    except OSError: {missing}, pytest.exit("no baseline")
def test_late(): open("deleted", "w").close()
"""


def outcomes(suite, keeper, missing, *names):
    suite(test_a=TESTS.format(missing=missing))
    keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    return [keeper.fork(slot, 5).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]


def test_only_earlier_tests_run_before_the_check(suite, keeper):
    assert outcomes(suite, keeper, "None", "guard", "late", "guard", "early", "guard") == ["elsewhere"] * 3 + ["passed", "failed"]
    assert not (suite.folder / "deleted").exists()


def test_exit_behind_a_true_one_is_not_checked(suite, keeper):
    suite(test_a="import pytest\n" + "".join(f"def test_{name}(): pytest.exit('no server')\n" for name in "ab"))
    names = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    assert [keeper.fork(slot, 2).run(name, others=True)[0]["outcome"] for slot, name in enumerate(names)] == ["failed"] * 2


def test_exit_that_repairs_itself_stays_failed(suite, keeper):
    assert outcomes(suite, keeper, "open('baseline', 'w').close()", "guard", "early", "guard") == ["elsewhere", "passed", "failed"]
