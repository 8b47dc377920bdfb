"""Which runners offer to wait for a check, while a new process takes their slot."""

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"}
CONFTEST = """
import pytest
@pytest.fixture(scope="session")
def own(): return 1
@pytest.fixture(scope="module")
def shared(): yield
"""
FIRST = "import subprocess, threading, time\nkept = []\ndef test_first({}): time.sleep(0.3); {}\n"


def offers(keeper):
    """Returns `can_wait` of the `want` before the first test's teardown, and of the one after it."""
    first, *_ = keeper.load(env=LOCAL)
    runner = keeper.fork(0, 2)
    assert not runner.until("want")["can_wait"]
    (token,) = runner.give(first)
    if not runner.until("want")["can_wait"]:
        return (False,)
    runner.channel.send("later", token=token)
    return True, runner.until("want")["can_wait"]


@pytest.mark.parametrize(
    ("fixture", "code", "expected"),
    [
        ("pytestconfig, shared", "pass", (True, True)),
        ("own", "pass", (False,)),
        ("", "kept.append(open(__file__))", (True, False)),
        ("", "threading.Thread(target=threading.Event().wait, daemon=True).start()", (True, False)),
        ("", "kept.append(subprocess.Popen(['true']))", (True, False)),
    ],
)
def test_spare_holds_nothing(suite, keeper, fixture, code, expected):
    suite(conftest=CONFTEST, test_a=FIRST.format(fixture, code), test_b="def test_b(): pass")
    assert offers(keeper) == expected


def test_spare_keeps_no_teardown_for_the_next_test(suite, keeper):
    suite(conftest=CONFTEST, test_a=FIRST.format("shared", "pass") + "def test_next(): pass")
    assert offers(keeper) == (False,)
