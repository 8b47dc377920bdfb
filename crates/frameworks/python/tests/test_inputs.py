"""Tests that fail, and pass their check only because a later test has changed a file."""

import os

import pytest

HEAD = "import os, pathlib, sys\nDATA = pathlib.Path(__file__).parent / 'data'\n"
MAKES = "(DATA / 'new.txt').write_text('1')"
NEEDS = "assert os.path.exists('data/new.txt'), 'first'"


@pytest.fixture
def check(suite, keeper):
    """Runs a test without the earlier one, then the later one, then the check. Returns its result and what was printed."""

    def run(body, later, earlier="pass", later_group=7):
        bodies = {"test_a": earlier, "test_b": body, "test_c": later}
        suite(**{"data/old.txt": "1"}, **{name: f"{HEAD}def test_0(): {text}" for name, text in bodies.items()})
        first, name, last = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
        assert keeper.fork(1, 2).run(name, whole_group=7)[0]["collided"]
        keeper.fork(0, 2).run(first)
        assert keeper.fork(1, 2).run(last, whole_group=later_group)[0]["outcome"] == "passed"
        runner = keeper.fork(0, 2)
        return runner.run(name, whole_group=7, in_order=True)[0], runner.stdio_text()

    return run


@pytest.mark.parametrize(
    ("body", "later"),
    [
        (NEEDS, MAKES),
        (f"{NEEDS}; (DATA / 'log').touch()", MAKES),
        ("assert (DATA / 'old.txt').read_text() == '2', 'first'", "(DATA / 'old.txt').write_text('2')"),
        ("assert not (DATA / 'old.txt').exists(), 'first'", "os.remove('data/old.txt')"),
    ],
)
def test_the_first_failure_counts(check, body, later):
    result, printed = check(body, later)
    assert (result["outcome"], "doubtful" in result) == ("failed", False)
    assert "first" in result["message"] and "a later test has changed data/" in printed


def test_a_restored_file_does_not_undo_a_pass(check):
    result, _ = check("(DATA / 'old.txt').read_text(); sys.shop", "(DATA / 'old.txt').write_text('1')", "vars(sys)['sh' + 'op'] = 1")
    assert result["outcome"] == "passed"


@pytest.mark.parametrize(("end", "later"), [("", MAKES), ("os.remove('data/new.txt')", "os.remove('data/new.txt')")])
def test_the_test_may_write_the_file_itself(check, end, later):
    body = f"(DATA / 'new.txt').write_text('own'); sys.shop; {end}"
    assert check(body, later, "vars(sys)['sh' + 'op'] = 1")[0]["outcome"] == "passed"


def test_a_repeated_test_may_write_the_file(check):
    assert check(NEEDS, MAKES, earlier="os.system('echo 22 > data/new.txt')")[0]["outcome"] == "passed"


def test_a_test_of_another_group_may_have_caused_the_failure(check):
    assert check(NEEDS, MAKES, later_group=8)[0]["outcome"] == "passed"


@pytest.mark.parametrize("child", ["", "os.system('true');"])
def test_hashing_is_no_read_by_the_test(suite, keeper, tmp_path, child):
    body = f"hasattr(sys, 'shop') or {MAKES}; {child} sys.shop"
    bodies = ["vars(sys)['sh' + 'op'] = 1", "sys.shop", body, MAKES]
    suite(**{"data/old.txt": ""}, test_a=HEAD + "".join(f"def test_{at}(): {text}\n" for at, text in enumerate(bodies)))
    names = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})[1:3]
    assert all(result["doubtful"] for result in keeper.fork(1, 2).run(*names))
    is_unknown = child and os.statvfs(tmp_path).f_flag & os.ST_NOATIME
    assert keeper.fork(0, 2).run(*names, in_order=True)[1]["outcome"] == ("failed" if is_unknown else "passed")
