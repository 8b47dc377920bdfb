"""Groups of which this process lacks earlier tests, as after a kill or in a rerun.

A test may skip itself without them, as with pytest-dependency. That would hide its failure.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from _pytest.skipping import evaluate_skip_marks

if TYPE_CHECKING:
    import pytest

    from muster_pytest.sequence import Sequence


class Gaps:
    """One for each runner. Only groups that stay whole count, so an undisturbed run has no gaps."""

    def __init__(self, sequence: Sequence, tests: dict[str, pytest.Item]) -> None:
        self.sequence, self.tests = sequence, tests
        self.groups: set[int] = set()
        # Groups whose tests in other processes were looked for. Doing that for each skip would take quadratic time.
        self.searched: set[int] = set()

    def note_start(self, group: int) -> None:
        """Call when the sequence has its new last test."""
        sequence, last = self.sequence, self.sequence.last
        if not group or last == 0 or sequence.names[last - 1] in sequence.ran:
            return
        before, item = self.tests[sequence.names[last - 1]], self.tests[sequence.names[last]]
        is_sibling = getattr(before, "parent", None) is item.parent and not item.get_closest_marker("xdist_group")
        if is_sibling or sequence.board.groups[last - 1] == group:
            self.groups.add(group)

    def may_explain_skip(self, item: pytest.Item) -> bool:
        """Whether the last test may have skipped itself for lack of an earlier one."""
        sequence = self.sequence
        group = sequence.board.groups[sequence.last]
        if not group or evaluate_skip_marks(item):
            return False
        if group not in self.searched:
            self.searched.add(group)
            if any(sequence.names[position] not in sequence.ran for position in sequence.board.members(group, sequence.last)):
                self.groups.add(group)
        return group in self.groups
