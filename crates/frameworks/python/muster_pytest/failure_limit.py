"""Ends a run with -x or --maxfail without waiting for tests that pytest would never have begun.

A runner hands such a test back. If the test is already running, the keeper's signal interrupts it.
"""

from __future__ import annotations

from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import limits, urgent, wire

if TYPE_CHECKING:
    from types import FrameType

    from muster_pytest.checks import Result

# Functions of pytest and unittest. What an interrupted setup has started would never be torn down.
AROUND_BODY = frozenset(("pytest_fixture_setup", "_callSetUp", "_callTearDown", "doCleanups"))
PHASES = ("pytest_runtest_setup", "pytest_runtest_call", "pytest_runtest_teardown")


def may_interrupt(frame: FrameType | None, is_overdue: bool) -> bool:
    """True in the body of a test, and around it once that `is_overdue`. False in the middle of a message to or from the keeper."""
    names = set()
    while frame is not None:
        if frame.f_globals is vars(wire):
            return False
        names.add(frame.f_code.co_name)
        frame = frame.f_back
    if is_overdue:
        return not names.isdisjoint(PHASES)
    return "pytest_runtest_call" in names and not names & AROUND_BODY


class FailureLimit:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.sequence = runner, runner.checks.sequence
        self.most: int = runner.context.failures_max or 0
        self.position = 0
        self.is_listening = False
        self.insists_at = self.overdue_at = inf

    def is_before(self, name: str) -> bool:
        """Whether the run ends before this test. Call before each one."""
        if not self.most:
            return False
        self.position, self.overdue_at = self.sequence.positions[name], inf
        self.is_listening = self.is_listening or (self.runner.has_others and urgent.listen(self.interrupt))
        return self.is_reached()

    def is_reached(self) -> bool:
        """The last runner hands nothing back."""
        return bool(self.runner.has_others and 0 < self.most <= self.sequence.board.failures_before(self.position))

    def count(self, result: Result) -> None:
        """Ends the session once all runners together have enough failures."""
        if not self.most or result["outcome"] != "failed":
            return
        board, session = self.sequence.board, self.runner.session
        if "doubtful" in result:
            # Its check may wait for the running tests.
            result["interrupts"] = self.may_be_reached(board.count)
            return
        board.note_failure(self.position)
        if (failures := board.failures_before(board.count)) >= self.most:
            session.shouldfail = session.shouldfail or f"stopping after {failures} failures"
            result["interrupts"] = True

    def may_be_reached(self, position: int) -> bool:
        """Also counts the failures that wait for their check."""
        board = self.sequence.board
        return bool(board.failures_before(position) + board.doubts(position) >= self.most)

    def interrupt(self, _number: int, frame: FrameType | None) -> None:
        runner = self.runner
        if runner.item is None or not runner.has_others or runner.connection.is_foreign():
            return
        self.overdue_at = min(self.overdue_at, monotonic() + limits.LATER_SETUP_S)
        if not may_interrupt(frame, is_overdue=self.overdue_at < monotonic()):
            return
        if runner.gave_way:
            # Subtests catch the skip, and anyio goes on waiting for its task.
            if self.insists_at < monotonic():
                self.insists_at = inf
                raise KeyboardInterrupt
        # If a check passes, the test runs again, and must not find its own data then.
        elif self.is_reached() or (self.may_be_reached(self.position) and not runner.databases.has_lasting_data()):
            runner.gave_way, self.insists_at = True, monotonic() + limits.INTERRUPTED_S
            # The teardown gets its own time.
            self.overdue_at = inf
            # Plugins repeat a failure, and unittest calls no `tearDown` after a KeyboardInterrupt.
            pytest.skip("the run has ended at an earlier test")
