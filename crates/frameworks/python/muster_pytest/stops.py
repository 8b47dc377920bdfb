"""Tests that stop their session out of pytest's order, as with `pytest.exit()`. They may only lack an earlier test.

Such a test is handed over, and checked when the earlier ones have ended. That runner then goes on with the later tests, which
probably need the same. Until then, runners hand later tests over too, because the stop may guard against them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest.scoreboard import DOUBTED, STOPPED

if TYPE_CHECKING:
    from muster_pytest.checks import Entry


class Stops:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.checks, self.sequence = runner, runner.checks, runner.checks.sequence

    def postpone(self, entry: Entry, item: pytest.Item, message: str, seconds: float) -> bool:
        """Keeps the stop of the last test for its check. False if it counts now."""
        runner, sequence = self.runner, self.sequence
        if entry.get("in_order") or runner.is_whole or self.checks.had_data or not sequence.only_worker or sequence.is_in_order():
            sequence.board.is_stopped[0] = 1
        if sequence.board.is_stopped[0]:
            # The run is ending, and a check would repeat tests behind its end.
            return False
        reports = runner.reports
        if not any(report.failed for report in reports):
            # pytest makes no report of an exit.
            reports = [*reports, pytest.TestReport(item.nodeid, item.location, {}, "failed", message, "call")]
        self.checks.record({"outcome": "failed", "doubtful": True}, reports, seconds, collided=False)
        if not sequence.board.doubted[sequence.last]:
            return False
        sequence.add_sample(entry["item"])
        sequence.board.doubted[sequence.last], sequence.board.has_stops[0] = DOUBTED | STOPPED, 1
        return True

    def accept(self, entry: Entry) -> bool:
        """Makes the entry a check if its test has stopped a session. False if the test is handed over."""
        board, has_others = self.sequence.board, self.runner.has_others
        if not board.has_stops[0] or entry.get("in_order") or self.runner.is_whole:
            return True
        position = self.sequence.positions[entry["item"]]
        if has_others and (DOUBTED | STOPPED) in bytes(board.doubted[:position]):
            return False
        if board.doubted[position] & STOPPED:
            is_early = has_others and not (entry.get("leads") or board.have_ended_before(position))
            if is_early or self.needs_new_process(entry["item"]):
                return False
            entry.update(in_order=True, catches_up=True)
        return True

    def needs_new_process(self, name: str) -> bool:
        """In a long suite, a new process would repeat less than this one has run."""
        sequence = self.sequence
        if not sequence.ran:
            return False
        if sequence.highest > sequence.positions[name] or (sequence.has_torn_down and not self.runner.session._setupstate.stack):
            return True
        return not sequence.is_in_order() and sequence.can_repeat_all(name)
