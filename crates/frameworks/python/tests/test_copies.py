"""A fixture that cannot be set up here, because another runner has its copy."""

import os
from pathlib import Path

import pytest

SHOP = """
import os, subprocess, pytest
@pytest.fixture(scope="{scope}"{more})
def shop(request):
    if subprocess.call(["mkdir", "shop"]):
        {refusal}
    open("gate").read()
def test_0(shop): pass
def test_1(shop): pass
"""


def begin(keeper, slot, *names):
    runner = keeper.fork(slot, 2)
    runner.until("want")
    runner.give(*names, others=True)
    runner.channel.send("drained")
    return runner


def second_result(suite, keeper, refusal, scope="session", more=""):
    """Of the second runner, whose setup fails while that of the first is still going on."""
    root = suite(test_a=SHOP.format(scope=scope, more=more, refusal=f"open('refused', 'w').close(); {refusal}"))
    for name in ("gate", "refused"):
        os.mkfifo(root / name)
    names = keeper.load()
    first = begin(keeper, 0, names[0])
    with open(root / "gate", "w"):
        second = begin(keeper, 1, names[-1])
        (root / "refused").read_text()
    assert first.until("result")["outcome"] == "passed"
    return second.until("result")


@pytest.mark.parametrize("refusal", ["pytest.skip('in use')", "pytest.exit('in use')", "raise RuntimeError"])
def test_session_fixture_works_in_another_runner(suite, keeper, refusal):
    result = second_result(suite, keeper, refusal)
    assert (result["outcome"], result.get("stop")) == ("elsewhere", None)
    assert "the fixture shop worked in one slot" in keeper.finish()[1]


def test_setup_that_waits_for_ever_gives_way(suite, keeper):
    wait = "request.config.pluginmanager.get_plugin('muster').context.directory"
    wait = f"open('waits', 'w').write({wait}); signal.pause()"
    root = suite(test_a="import signal\n" + SHOP.format(scope="session", more="", refusal=wait))
    (root / "gate").touch()
    os.mkfifo(root / "waits")
    names = keeper.load()
    assert begin(keeper, 0, names[0]).until("result")["outcome"] == "passed"
    second = begin(keeper, 1, names[1])
    for path in Path((root / "waits").read_text()).glob("fixture-*"):
        os.utime(path, (0, 0))
    assert second.until("result")["outcome"] == "elsewhere"


RACE = """
import os, pytest
def pytest_configure(config):
    limits = config.pluginmanager.get_plugin("muster").greet.__globals__["shared_setups"].copies.limits
    limits.COPY_FIRST_WAIT_MS = limits.COPY_HEAD_START_MS = 600_000
def pytest_runtest_setup(item):
    if item.name == "test_0": open("gate").read()
    if item.name == "test_later": open("arrived", "w").close()
@pytest.fixture(scope="session")
def shop(): os.mkdir("shop")
"""


@pytest.mark.parametrize(("earlier", "outcome"), [(["shop"], "elsewhere"), (["", "shop"], "elsewhere"), ([""], "passed")])
def test_first_tests_get_the_only_copy(suite, keeper, earlier, outcome):
    tests = "".join(f"def test_{at}({fixture}): pass\n" for at, fixture in enumerate(earlier))
    root = suite(conftest=RACE, test_a=tests + "def test_later(shop): pass\n")
    for name in ("gate", "arrived"):
        os.mkfifo(root / name)
    names = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    first = begin(keeper, 0, *names[:-1])
    with open(root / "gate", "w"):
        second = begin(keeper, 1, names[-1])
        (root / "arrived").read_text()
        if outcome == "passed":
            # It does not wait for tests that need no copy.
            assert second.until("result")["outcome"] == outcome
    assert {first.until("result")["outcome"] for _ in earlier} == {"passed"}
    assert outcome == "passed" or second.until("result")["outcome"] == outcome


def test_parameter_may_be_the_reason_of_a_skip(suite, keeper):
    assert second_result(suite, keeper, "pytest.skip('no mysql')", more=", params=[1, 2]")["outcome"] == "skipped"


def test_failed_command_may_be_a_collision(suite, keeper):
    result = second_result(suite, keeper, "subprocess.check_call(['false'])", scope="module")
    assert (result["outcome"], result["collided"]) == ("failed", True)


@pytest.mark.parametrize(
    ("scope", "body", "outcome"),
    [
        ("session", "pytest.skip('no database')", "skipped"),
        ("module", "try: os.mkdir('.')\n    except OSError: pytest.skip('in use')", "elsewhere"),
    ],
)
def test_fixture_that_no_runner_has(suite, keeper, scope, body, outcome):
    suite(test_a=f"import os, pytest\n@pytest.fixture(scope='{scope}')\ndef shop():\n    {body}\ndef test_0(shop): pass\n")
    names = keeper.load()
    for slot in (0, 1):
        assert begin(keeper, slot, names[0]).until("result")["outcome"] == outcome


@pytest.mark.parametrize(
    ("asks", "value", "is_checked_alone"),
    [
        ("", "subprocess.call(['true'])", True),
        ("", "subprocess.Popen(['true'])", True),
        ("", "sqlite3.connect('.shop.db')", True),
        ("worker_id", "sqlite3.connect(worker_id)", False),
        ("", "{'in': 'memory'}", False),
    ],
)
def test_failure_beside_another_copy(suite, keeper, asks, value, is_checked_alone):
    suite(
        test_a=f"""
        import sqlite3, subprocess, pytest
        @pytest.fixture(scope="session")
        def shop({asks}): return {value}
        def test_0(shop): assert False
        def test_1(shop): assert False
        """
    )
    names = keeper.load()
    results = [begin(keeper, slot, name).until("result") for slot, name in enumerate(names)]
    assert [bool(result.get("collided")) for result in results] == [False, is_checked_alone]
