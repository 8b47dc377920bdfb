"""Tests that build on what earlier ones have left."""

import json
import os

import pytest
from keeper import Keeper

BUILDING = """
SHOP = []
def test_open(): SHOP.append("bread")
def test_plain(): pass
def test_sell(): assert SHOP.pop() == "bread"
def test_closed(): assert SHOP == ["milk"]
"""


def test_a_failure_out_of_order_is_doubtful(suite, keeper):
    suite(test_a=BUILDING)
    keeper.load()
    result = keeper.fork(0, 2).run("test_a.py::test_sell")[0]
    assert (result["outcome"], result["doubtful"]) == ("failed", True)


def test_a_failure_in_the_listed_order_is_final(suite, keeper):
    suite(test_a=BUILDING)
    names = keeper.load()
    results = keeper.fork(0, 2).run(*names)
    assert [(result["outcome"], "doubtful" in result) for result in results][2:] == [("passed", False), ("failed", False)]


def test_it_runs_again_behind_those_listed_before_it(suite, keeper):
    suite(test_a=BUILDING, test_b="def test_other(): 1 / 0\n")
    keeper.load()
    first = keeper.fork(0, 2)
    assert [result.get("doubtful") for result in first.run("test_a.py::test_sell", "test_a.py::test_closed")] == [True, True]
    results = [keeper.fork(0, 2).run(f"test_a.py::test_{name}", in_order=True)[0] for name in ("sell", "closed")]
    assert [(result["outcome"], "doubtful" in result) for result in results] == [("passed", False), ("failed", False)]


def test_several_share_what_is_listed_before_them(suite, keeper):
    suite(
        test_a="""
        RAN = []
        def test_0(): RAN.append(0)
        def test_1(): assert RAN == [0]
        def test_2(): RAN.append(2)
        def test_3(): assert RAN == [0, 2]
        """
    )
    names = keeper.load()
    runner = keeper.fork(0, 2)
    runner.until("want")
    runner.give(names[1], names[3], in_order=True)
    assert [runner.until("result")["outcome"] for _ in range(2)] == ["passed", "passed"]


def test_a_runner_says_how_far_it_is_in_order(suite, keeper):
    suite(**{f"test_{file}": "def test_0(): pass\ndef test_1(): pass\n" for file in "ab"})
    names = keeper.load()

    def said(*positions):
        runner = keeper.fork(0, 2)
        runner.run(*(names[position] for position in positions))
        wants = [message["ordered"] for message in runner.messages if message["type"] == "want"]
        wants += [runner.until("want")["ordered"] for _ in range(len(positions) + 1 - len(wants))]
        return wants[1 : len(positions) + 1]

    assert said(0, 1, 3) == ["suite", "suite", "no"]
    assert said(2, 3, 0) == ["file", "file", "no"]


def test_a_result_does_not_wait_for_repeated_tests(suite, keeper):
    folder = suite(
        test_a="""
        import os, time
        def test_0(): pass
        def test_1():
            while not os.path.exists("seen"): time.sleep(0.01)
        def test_2(): pass
        """
    )
    names = keeper.load()
    runner = keeper.fork(0, 2)
    runner.until("want")
    runner.give(names[0], names[2], in_order=True)
    runner.until("result")
    (folder / "seen").touch()
    runner.until("want")
    runner.channel.send("drained")
    assert runner.until("result")["outcome"] == "passed"


def test_a_collision_after_catching_up_is_doubtful(suite, keeper):
    suite(test_a="def test_0(): pass\ndef test_1(): assert False\ndef test_2(): open('missing')\n")
    names = keeper.load()
    results = keeper.fork(0, 2).run(*names[1:], in_order=True, catches_up=True)
    assert [(result["outcome"], result.get("collided")) for result in results] == [("failed", None), ("failed", True)]


def test_repeated_failures_get_no_traceback(suite, keeper):
    folder = suite(
        conftest="""
        def pytest_exception_interact(report):
            with open("shown", "a") as shown:
                shown.write(f"{report.head_line} " if "in the source" in report.longreprtext else "")
        """,
        test_a="""
        def test_0(): 1 / 0  # in the source
        def test_1(): 1 / 0  # in the source
        """,
    )
    names = keeper.load()
    assert keeper.fork(0, 2).run(names[1], in_order=True)[0]["outcome"] == "failed"
    assert (folder / "shown").read_text() == "test_1 "


def test_an_unknown_host_is_no_collision(suite, keeper):
    suite(
        test_a="""
        import errno, socket
        def test_0(): raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        def test_1(): raise OSError(errno.ENETUNREACH, "Network is unreachable")
        def test_2(): raise OSError(errno.ECONNREFUSED, "Connection refused")
        """
    )
    names = keeper.load()
    assert [result.get("doubtful") for result in keeper.fork(0, 2).run(*names)] == [None, None, True]


def test_a_failure_behind_later_tests_is_doubtful(suite, keeper):
    suite(
        test_a="""
        import os
        def test_0(): assert "SHOP" not in os.environ
        """,
        test_b="""
        import os
        def test_1(): os.environ["SHOP"] = "open"
        """,
    )
    names = keeper.load()
    assert [result.get("doubtful") for result in keeper.fork(0, 2).run(*reversed(names))] == [None, True]
    assert keeper.fork(0, 2).run(names[0], in_order=True)[0]["outcome"] == "passed"


def test_only_the_last_result_reaches_the_controller(suite, keeper):
    suite(
        conftest="""
        def pytest_terminal_summary(terminalreporter):
            terminalreporter.write_line(str({name: len(found) for name, found in terminalreporter.stats.items() if name}))
        """,
        test_a=BUILDING,
    )
    code, said = keeper.share(slots=2)
    assert (code, said.splitlines()[-1]) == (0, "{'passed': 3, 'failed': 1}")


def test_warnings_of_a_checked_test_count_once(suite, keeper):
    suite(
        conftest="""
        def pytest_terminal_summary(terminalreporter):
            terminalreporter.write_line(f"warnings: {len(terminalreporter.stats['warnings'])}")
        """,
        test_a="""
        import warnings
        def test_0(): pass
        def test_1(): assert warnings.warn("careful") or warnings.warn("very careful")
        """,
    )
    names = keeper.load()
    runners = [keeper.fork(slot, 2) for slot in range(2)]
    assert runners[0].run(names[1])[0]["doubtful"]
    assert runners[1].run(names[1], in_order=True)[0]["outcome"] == "failed"
    for runner in runners:
        runner.stop()
    assert "warnings: 2" in keeper.finish()[1]


SLOW = "import time, pytest\n@pytest.mark.parametrize('n', range(1500))\ndef test_slow(n): time.sleep(0.1)"


def test_checks_of_many_files_share_a_process(suite, keeper):
    failing = {f"test_b{file}": "".join(f"def test_{test}(): assert False\n" for test in range(2)) for file in range(12)}
    suite(test_a=SLOW, **failing)
    names = keeper.load()
    runner = keeper.fork(0, 2)
    runner.run(names[0])
    results = runner.run(*reversed(names[-24:]))
    assert [result["shares_check"] for result in results] == [False] * 20 + [True] * 4


def test_a_test_ends_its_process_or_session_only_once(suite, keeper):
    suite(
        test_a="""
        import os, pytest
        SHOP = []
        def test_crashes(): os._exit(1)
        def test_exits(): pytest.exit("no more")
        def test_open(): SHOP.append("bread")
        def test_sell(): assert SHOP == ["bread"]
        """
    )
    names = keeper.load()
    dying = keeper.fork(0, 2)
    dying.until("want")
    dying.give(names[0])
    while dying.next() is not None:
        pass
    assert dying.wait() == 1
    assert keeper.fork(0, 2).run(names[3], in_order=True)[0]["outcome"] == "passed"


LOCAL = {"MUSTER_ONLY_WORKER": "1"}


def cached(folder, key):
    return json.loads((folder / ".pytest_cache/v/muster" / key).read_text())


def cache(folder, key, values):
    (folder / ".pytest_cache/v/muster").mkdir(parents=True)
    (folder / ".pytest_cache/v/muster" / key).write_text(json.dumps(values))


def shop(suite):
    return suite(
        shop="GOODS = []",
        test_a="import shop\ndef test_open(): shop.GOODS.append(1)\ndef test_not_in_this_run(): shop.GOODS.clear()",
        test_b="import shop\ndef test_sell(): assert shop.GOODS",
        test_c="def test_broken(): assert False",
    )


def test_earlier_files_run_again_and_the_finding_is_kept(suite, keeper):
    folder = shop(suite)
    cache(folder, "ordered_files", ["test_b.py"])
    opening, _, *failing = keeper.load(env=LOCAL)
    first, second, checker = (keeper.fork(slot, 3) for slot in range(3))
    first.run(opening)
    assert [result["shares_check"] for result in second.run(*failing)] == [True, True]
    assert [result["outcome"] for result in checker.run(*failing, in_order=True)] == ["passed", "failed"]
    assert [runner.stop() for runner in (first, second, checker)] == [0, 0, 0]
    keeper.finish()
    assert cached(folder, "dependent_files") == ["test_b.py"]
    assert cached(folder, "confirmed_failures") == ["('test_c.py::test_broken', 1, 'assert False')"]


def elsewhere(item, wall_us):
    return {"item": item, "index": 0, "whole_group": 0, "wall_us": wall_us}


@pytest.mark.parametrize(("opening_us", "outcome"), [(1, "passed"), (60_000_000, "failed"), (None, "failed")])
def test_check_repeats_quick_tests_of_other_workers(suite, keeper, opening_us, outcome):
    shop(suite)
    opening, _, selling, _ = keeper.load()
    assert keeper.fork(0, 2).run(selling)[0]["shares_check"]
    earlier = [elsewhere(opening, opening_us), elsewhere("test_a.py::test_gone", 1)]
    (result,) = keeper.fork(1, 2).run(selling, in_order=True, earlier=earlier)
    assert (result["outcome"], "doubtful" in result) == (outcome, False)


@pytest.mark.parametrize("told", [{}, {"earlier": [], "index": 1}])
def test_check_that_lacks_tests_is_named(suite, keeper, told):
    shop(suite)
    selling = keeper.load()[2]
    first, checker = keeper.fork(0, 2), keeper.fork(1, 2)
    first.run(selling)
    assert checker.run(selling, in_order=True, **told)[0]["outcome"] == "failed"
    assert [runner.stop() for runner in (first, checker)] == [0, 0]
    assert "not all earlier tests ran before 1 failure." in keeper.finish()[1]


def test_a_confirmed_failure_is_final(suite, keeper):
    cache(shop(suite), "confirmed_failures", ["('test_c.py::test_broken', 1, 'assert False')"])
    names = keeper.load(env=LOCAL)
    assert ["doubtful" in result for result in keeper.fork(0, 2).run(*names[2:])] == [True, False]


def test_a_confirmed_failure_may_name_another_temporary_directory(suite, keeper):
    failing = "import subprocess\ndef test_0(tmp_path): subprocess.run(['false', tmp_path / 'out'], check=True)"
    folder = suite(test_a=failing, test_b="def test_0(): pass")
    name, _ = keeper.load(env=LOCAL)
    first, checker = keeper.fork(0, 2), keeper.fork(1, 2)
    assert first.run(name)[0]["doubtful"]
    assert "doubtful" not in checker.run(name, in_order=True)[0]
    assert [runner.stop() for runner in (first, checker)] == [0, 0]
    keeper.finish()
    assert len(cached(folder, "confirmed_failures")) == 1
    with Keeper(folder) as again:
        again.load(env=LOCAL | {"PYTEST_DEBUG_TEMPROOT": str(keeper.home)})
        assert "doubtful" not in again.fork(0, 2).run(name)[0]


@pytest.mark.parametrize(("later", "is_doubtful"), [("test_b.py::test_0", False), ("test_a.py::test_1", True)])
def test_a_confirmed_failure_is_final_behind_later_files(suite, keeper, later, is_doubtful):
    folder = suite(test_a="def test_0(): assert False\ndef test_1(): pass", test_b="def test_0(): pass")
    cache(folder, "confirmed_failures", ["('test_a.py::test_0', 1, 'assert False')"])
    broken = keeper.load(env=LOCAL)[0]
    assert ("doubtful" in keeper.fork(0, 2).run(later, broken)[1]) == is_doubtful


def test_a_dependent_file_joins_the_earlier_ones(suite, keeper):
    cache(shop(suite), "dependent_files", ["test_b.py"])
    keeper.load(env=LOCAL)
    assert [row["mark"] for row in keeper.rows()] == ["order", "order", "order", ""]


@pytest.mark.parametrize(("env", "cure"), [(LOCAL, "--slots 1."), ({}, "--slots 1 without a cluster.")])
def test_slow_earlier_files_are_not_repeated(suite, keeper, env, cure):
    suite(test_a=SLOW, test_b="def test_broken(): assert False")
    names = keeper.load(env=env)
    runner = keeper.fork(0, 2)
    assert "doubtful" not in runner.run(names[0], names[-1])[1]
    runner.stop()
    assert f"not all earlier tests ran before 1 failure. If pytest has another result, use {cure}" in keeper.finish()[1]


def test_a_failure_from_outside_is_checked_even_in_order(suite, keeper):
    suite(test_a="import sqlite3\ndef test_0(): open('gone')\ndef test_1(): sqlite3.connect(':memory:').execute('drop table t')")
    names = keeper.load("--maxfail=5", env={"MUSTER_FAILURES_MAX": "0"})
    results = keeper.fork(0, 2).run(*names)
    assert [(result["doubtful"], result["shares_check"], result["may_stop"]) for result in results] == [(True, True, True)] * 2


def test_a_failure_from_outside_is_final_in_one_slot_and_so_is_its_retry(suite, keeper):
    suite(test_a="def test_0(): open('gone')")
    names = keeper.load()
    results = [keeper.fork(0, slots).run(*names)[0] for slots in (1, 2)]
    assert [(result["outcome"], "doubtful" in result) for result in results] == [("failed", False)] * 2


def test_watching_for_overwrites_survives_a_replaced_open(suite, keeper):
    suite(
        test_a="""
        import builtins, os, pytest
        @pytest.fixture(scope="module", autouse=True)
        def no_flights():
            real = builtins.open
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(builtins, "open", lambda path, *more, **named: real(str(path).replace(".flight", ".fake"), *more, **named))
                yield
        def test_0():
            os.mkdir("new")
            assert False
        def test_1(): pass
        """
    )
    names = keeper.load()
    assert [result["outcome"] for result in keeper.fork(0, 2).run(*names, others=True)] == ["failed", "passed"]


@pytest.mark.parametrize(
    ("folder", "is_named", "collided"),
    [
        ("var/uploads", False, True),
        (".cache/uploads", True, True),
        (".cache/uploads", False, False),
        ("../home/.config/shop", True, True),
        ("../home/.config/shop", False, False),
        ("../temporary/shop/uploads", True, True),
    ],
)
def test_files_that_another_runner_deletes(suite, keeper, folder, is_named, collided):
    root = suite(
        test_a=f"""
        import os, time
        FOLDER = {repr(folder) if is_named else "os.environ['FOLDER']"}
        def test_counts():
            open(f"{{FOLDER}}/own", "w").close()
            assert False
        def test_cleans():
            open("begun", "w").close()
            while not os.path.exists(".stop"):
                open(f"{{FOLDER}}/other", "w").close()
                time.sleep(0.02)
                os.remove(f"{{FOLDER}}/other")
                time.sleep(0.02)
        """
    )
    (root / folder).mkdir(parents=True)
    os.mkfifo(root / "begun")
    counts, cleans = keeper.load(env={"FOLDER": folder, "HOME": str(root.parent / "home"), "TMPDIR": str(root.parent / "temporary")})
    other = keeper.fork(1, 2)
    other.until("want")
    other.give(cleans, others=True)
    (root / "begun").read_text()
    (result,) = keeper.fork(0, 2).run(counts, others=True)
    (root / ".stop").touch()
    assert result.get("collided", False) == collided


@pytest.mark.parametrize(
    ("test", "doubtful"),
    [
        ("def test_1(mockerr): pass", None),
        ("@pytest.fixture\ndef shop(mockerr): pass\ndef test_1(shop): pass", None),
        ("@pytest.fixture\ndef shop(request): request.getfixturevalue('by_state')\ndef test_1(shop): pass", True),
    ],
)
def test_fixture_that_a_test_always_lacks_gets_no_check(suite, keeper, test, doubtful):
    suite(test_a=f"import pytest\ndef test_0(): pass\n{test}\n")
    keeper.load()
    result = keeper.fork(0, 2).run("test_a.py::test_1")[0]
    assert (result["outcome"], result.get("doubtful")) == ("failed", doubtful)
