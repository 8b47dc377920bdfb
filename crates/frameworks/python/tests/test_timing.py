"""Failures that may come from a busy machine are checked while nothing else runs."""

import pytest

HEAD = """\
import asyncio, subprocess, threading, time, pytest
from time import perf_counter

def measure():
    return perf_counter() - perf_counter()

async def fail():
    raise AssertionError

def test_0():
"""


def first_result(suite, keeper, body, slots):
    suite(test_a=f"{HEAD}    {body}\n")
    names = keeper.load()
    return keeper.fork(0, slots).run(*names)[0]


@pytest.mark.parametrize(
    ("body", "is_checked"),
    [
        ("began = time.monotonic(); assert time.monotonic() < began", True),
        ("assert measure() > 1", True),
        ("time.sleep(0); pytest.fail('not yet')", True),
        ("assert threading.Event().wait(0)", True),
        ("raise subprocess.TimeoutExpired('make', 1)", True),
        ("raise ValueError from TimeoutError()", True),
        ("pytest.fail('Timeout (>1.0s) from pytest-timeout')", True),
        ("assert 1 == 2", False),
        ("time.sleep(0); 1 / 0", False),
        ("asyncio.run(fail())", False),
    ],
)
def test_failure_about_time_is_checked_alone(suite, keeper, body, is_checked):
    result = first_result(suite, keeper, body, slots=2)
    assert (result["outcome"], result.get("doubtful", False), result.get("collided", False)) == ("failed", is_checked, is_checked)


def test_one_slot_has_the_machine_to_itself(suite, keeper):
    assert "doubtful" not in first_result(suite, keeper, "assert measure() > 1", slots=1)


def test_many_timeouts_are_not_all_checked(suite, keeper):
    for number in range(12):
        suite(**{f"test_{number:02}": "def test_0(): raise TimeoutError"})
    names = keeper.load()
    results = keeper.fork(0, 2).run(*names)
    assert [result.get("doubtful", False) for result in results] == [True] * 10 + [False] * 2
