"""Recognises failures that may come from a busy machine. Plain pytest would have had it to itself."""

from __future__ import annotations

from traceback import walk_tb
from types import FunctionType
from typing import TYPE_CHECKING

import pytest

from muster_pytest import elsewhere, environment, limits

if TYPE_CHECKING:
    from types import FrameType

MARK = "_muster_timed"
# Parts of the names of errors, as in subprocess, requests, trio and Hypothesis.
LATE = ("Timeout", "TimedOut", "TooSlow", "DeadlineExceeded")
CLOCKS = ("time", "monotonic", "perf_counter", "process_time")
NAMES = frozenset((*CLOCKS, *(f"{clock}_ns" for clock in CLOCKS), "default_timer", "timeit", "sleep", "wait", "is_alive"))


def note(call: pytest.CallInfo, report: pytest.TestReport) -> None:
    """Called for each exception of a test."""
    if call.excinfo is None or not 0 <= call.duration <= limits.TIMED_S:
        return
    error = call.excinfo.value
    if any(map(is_late, elsewhere.causes(error))) or (is_assertion(error) and is_measured(error)):
        setattr(report, MARK, True)


def is_noted(reports: list[pytest.TestReport]) -> bool:
    """Also takes the marks away, so that plugins do not store them."""
    return True in [report.__dict__.pop(MARK, False) for report in reports]


def is_late(error: BaseException) -> bool:
    if isinstance(error, pytest.fail.Exception):
        # pytest-timeout has no error of its own.
        return str(error.msg).startswith("Timeout")
    return any(part in kind.__name__ for kind in type(error).__mro__ for part in LATE)


def is_assertion(error: BaseException) -> bool:
    return isinstance(error, (AssertionError, pytest.fail.Exception))


def is_measured(error: BaseException) -> bool:
    frames = (frame for frame, _ in walk_tb(error.__traceback__))
    return any(names_a_clock(frame) for frame in frames if is_of_project(frame.f_code.co_filename))


def names_a_clock(frame: FrameType) -> bool:
    """Also looks at the project's functions that the frame names, because a helper may have returned a duration."""
    named = (frame.f_globals.get(name) for name in frame.f_code.co_names)
    helpers = (each.__code__ for each in named if type(each) is FunctionType)
    codes = [frame.f_code, *(code for code in helpers if is_of_project(code.co_filename))]
    return any(not NAMES.isdisjoint(code.co_names) for code in codes)


def is_of_project(filename: str) -> bool:
    """Calls nothing of `os`, which the failed test may still have replaced."""
    return "-packages/" not in filename and not filename.startswith(("<", *environment.FOREIGN))
