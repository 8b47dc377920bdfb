"""A failure in pytest's order may come from another slot. It is checked alone, with as few tests as will do."""

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1"}
HEAD = "import errno, os, subprocess, sys, time, pytest\n"


def first_result(suite, keeper, body, slots=2):
    suite(test_a=f"{HEAD}class LibraryError(Exception): pass\ndef test_0():\n    {body}\n")
    names = keeper.load()
    return keeper.fork(0, slots).run(*names)[0]


@pytest.mark.parametrize(
    ("body", "is_checked"),
    [
        ("assert subprocess.getoutput('echo other') == 'own'", True),
        ("subprocess.run(['false'], check=True)", True),
        ("assert os.system('false') == 0", True),
        ("raise LibraryError(os.strerror(errno.EADDRINUSE))", True),
        ("raise ValueError from LibraryError('IO Error: Could not set lock on file')", True),
        ("print('listen EADDRINUSE :::3000', file=sys.stderr); assert False", True),
        ("sys.modules['grpc'] = sys; time.sleep(0.01); 1 / 0", True),
        ("time.sleep(0.01); 1 / 0", False),
        ("raise LibraryError('no such user')", False),
        ("assert False  # address already in use", False),
    ],
)
def test_failure_that_may_have_met_another_slot(suite, keeper, body, is_checked):
    result = first_result(suite, keeper, body)
    assert (result["outcome"], result.get("doubtful", False), result.get("collided", False)) == ("failed", is_checked, is_checked)


def test_one_slot_meets_no_other(suite, keeper):
    assert "doubtful" not in first_result(suite, keeper, "subprocess.run(['false'], check=True)", slots=1)


def test_program_of_an_earlier_test_does_not_count(suite, keeper):
    suite(test_a=f"{HEAD}def test_0(): os.system('true')\ndef test_1(): assert False")
    names = keeper.load()
    assert "doubtful" not in keeper.fork(0, 2).run(*names)[1]


@pytest.fixture
def shop(suite, keeper, tmp_path):
    """The last test fails in order. `shop.ran()` takes the names of the tests that have run since."""

    def fail(body):
        head = f"{HEAD}import shop\n"
        suite(
            shop=f"GOODS = []\ndef note(name): open({str(tmp_path / 'ran')!r}, 'a').write(name)",
            test_a=f"{head}def test_0(): shop.note('a'); shop.GOODS.append(1)",
            test_b=f"{head}def test_0(): shop.note('b')\ndef test_1():\n    shop.note('c'); os.system('true')\n    {body}",
        )
        names = keeper.load(env=LOCAL)
        assert keeper.fork(0, 2, env=[("BESIDE", "1")]).run(*names)[-1]["doubtful"]
        assert ran() == "abc"
        return names[-1]

    def ran():
        return (tmp_path / "ran").rename(tmp_path / "read").read_text()

    fail.ran = ran
    return fail


@pytest.mark.parametrize("body", ["assert False", "import tempfile; tempfile.mkstemp(dir='missing')"])
def test_same_failure_behind_its_file_is_final(shop, keeper, body):
    name = shop(body)
    (result,) = keeper.fork(0, 2).run(name, in_order=True)
    assert (result["outcome"], "doubtful" in result, shop.ran()) == ("failed", False, "bc")


@pytest.mark.parametrize(
    ("body", "outcome"),
    [
        ("assert not shop.GOODS", "failed"),
        ("assert 'BESIDE' not in os.environ", "passed"),
        ("assert shop.GOODS\n    assert 'BESIDE' not in os.environ", "passed"),
        ("assert len(shop.GOODS) + len(os.getenv('BESIDE', '')) == 1", "passed"),
    ],
)
def test_another_result_needs_the_earlier_files(shop, keeper, body, outcome):
    name = shop(body)
    assert keeper.fork(0, 2).run(name, in_order=True)[0]["widens"]
    (result,) = keeper.fork(0, 2).run(name, in_order=True, wide=True)
    assert (result["outcome"], "doubtful" in result, shop.ran()) == (outcome, False, "bcabc")


def test_after_a_collision_the_others_wait_for_the_wider_check(suite, keeper, tmp_path):
    beside = f"{HEAD}def test_0():\n    open({str(tmp_path / 'ran')!r}, 'a').write(__name__[-1]); assert os.system('test -z $BESIDE') == 0"
    suite(test_a="def test_0(): pass", test_b=beside, test_c=beside)
    names = keeper.load(env=LOCAL)
    keeper.fork(0, 2, env=[("BESIDE", "1")]).run(*names)
    assert [result["widens"] for result in keeper.fork(0, 2).run(*names[1:], in_order=True)] == [True, True]
    assert [result["outcome"] for result in keeper.fork(0, 2).run(*names[1:], in_order=True, wide=True)] == ["passed", "passed"]
    assert (tmp_path / "ran").read_text() == "bc" + "b" + "bc"


def test_later_check_that_needs_earlier_files_gets_them(suite, keeper):
    suite(
        shop="GOODS = []",
        test_a="import shop\ndef test_0(): shop.GOODS.append(1)",
        test_b="def test_0(): open('missing')",
        test_c="import shop\ndef test_0(): assert shop.GOODS",
    )
    names = keeper.load(env=LOCAL)
    keeper.fork(0, 2).run(*names[:2])
    keeper.fork(1, 2).run(names[2])
    assert [result["outcome"] for result in keeper.fork(0, 2).run(*names[1:], in_order=True)] == ["failed", "passed"]


@pytest.mark.parametrize(("second", "runs", "last"), [("True", 21, "failed"), ("'BESIDE' in os.environ", 23, "passed")])
def test_after_many_true_failures_one_of_each_file_is_checked(suite, keeper, tmp_path, second, runs, last):
    def file(count, fails):
        note = f"open({str(tmp_path / 'ran')!r}, 'a').write('.')"
        return f"{HEAD}@pytest.mark.parametrize('n', range({count}))\ndef test_0(n):\n    {note}\n    if {fails}: open(f'missing {{n}}')"

    suite(test_a=file(25, "True"), test_b=file(3, second))
    names = keeper.load()
    keeper.fork(0, 2, env=[("BESIDE", "1")]).run(*names)
    (tmp_path / "ran").unlink()
    results = keeper.fork(0, 2).run(*names, in_order=True)
    assert len((tmp_path / "ran").read_text()) == runs
    assert [(result["outcome"], f"missing {n}" in result["message"], "doubtful" in result) for n, result in enumerate(results[:25])] == [
        ("failed", True, False)
    ] * 25
    assert (results[-1]["outcome"], "doubtful" in results[-1]) == (last, False)
