"""Shortens the check of a failure that had the right tests before it, and is in doubt only because other slots ran beside it.

Most such failures are true. So the check first repeats only the test's file, and the same failure there is final.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import limits, outcome, reordered
from muster_pytest.scoreboard import IN_ORDER
from muster_pytest.sequence import file_of

if TYPE_CHECKING:
    import pytest

    from muster_pytest.sequence import Sequence


class Failure(NamedTuple):
    place: tuple[object, ...]
    message: str


def failure_in(reports: list[pytest.TestReport]) -> Failure | None:
    for report in (report for report in reports if report.failed):
        path, line, message = outcome.crash(report)
        return Failure((report.when, path, line), reordered.VARYING.sub("", outcome.first_line(message)))
    return None


class Alone:
    """One for each runner."""

    def __init__(self, sequence: Sequence) -> None:
        self.sequence = sequence
        # Of such failures in this process: how many came again, their files, and whether one did not.
        self.repeated = 0
        self.files: set[str] = set()
        self.is_refuted = False

    @cached_property
    def last_out_of_order(self) -> int:
        """The position of the last failure or crash whose check needs earlier files. Those of this process were known before it began."""
        board = self.sequence.board
        return max((at for at, flags in enumerate(board.doubted) if (flags and not flags & IN_ORDER) or board.is_running(at)), default=-1)

    def is_first_check(self, entry: dict[str, Any]) -> bool:
        is_other = entry.get("wide") or entry.get("catches_up") or entry.get("confirms") or not entry.get("in_order")
        return not is_other and bool(self.sequence.board.doubted[self.sequence.positions[entry["item"]]] & IN_ORDER)

    def needs_only_file(self, entry: dict[str, Any]) -> bool:
        """A process cannot go back for the earlier files that a later check needs."""
        can_stay_in_order = self.is_refuted and len(self.sequence.ran) > self.sequence.highest
        return self.is_first_check(entry) and not can_stay_in_order and self.sequence.positions[entry["item"]] > self.last_out_of_order

    def postpones(self, entry: dict[str, Any]) -> bool:
        """After one collision, more are likely. Each pass would need the earlier files anyway."""
        return self.is_refuted and self.needs_only_file(entry) and self.sequence.lacks_any(entry["item"])

    def note(self, name: str, before: Failure | None, now: Failure | None) -> None:
        """Goes by the place, because messages often have random parts."""
        is_same = before is not None and now is not None and before.place == now.place
        self.repeated += is_same
        self.is_refuted |= not is_same
        self.files.add(file_of(name))

    def spares(self, entry: dict[str, Any]) -> bool:
        """Whether the first failure counts without a check. Otherwise all failures of a broken commit would run in one slot."""
        is_broken = self.repeated >= limits.REPEATED_FAILURES_MAX and not self.is_refuted
        return is_broken and file_of(entry["item"]) in self.files and self.is_first_check(entry)
