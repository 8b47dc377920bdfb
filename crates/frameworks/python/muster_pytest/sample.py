"""Chooses the tests of earlier files that a check repeats, where all of them would take too long.

A failure behind the sample is final. A pass is not, because the sample may lack the test that has caused the failure. So a second,
wider check adds the company: the tests that ran before the failure in its process.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import compress
from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable

    from muster_pytest.scoreboard import Scoreboard


class Sample:
    """All arguments and results are positions in the listing."""

    def __init__(self, board: Scoreboard) -> None:
        self.board = board

    def reserve(self, needed: list[int], company: list[int], start_s: float) -> bool:
        """Plans a check that must run the `needed` tests, in a process that takes `start_s` to start. False if that is too slow."""
        shared = self.board
        planned = {*compress(range(len(shared.planned)), shared.planned), *needed}
        if start_s + shared.estimate(planned) > limits.SAMPLE_FILES_S or shared.estimate(company) > limits.SAMPLE_SLOT_S:
            return False
        for flags, positions in ((shared.planned, needed), (shared.company, company)):
            for position in positions:
                flags[position] = 1
        return True

    def before(self, end: int, firsts: set[int]) -> Iterable[int]:
        """The quickest of the tests with traces, of the `firsts` of their files, and of the rest. No whole group is divided."""
        shared = self.board
        units: dict[int, list[int]] = defaultdict(list)
        for position in filter(shared.has_ended, range(end)):
            units[-shared.groups[position] or position].append(position)
        if shared.groups[end]:
            yield from units.pop(-shared.groups[end], ())
        timed = sorted((shared.estimate(unit), unit) for unit in units.values())
        traced = set(compress(range(end), shared.traces))
        for wanted, left_s in ((traced, limits.SAMPLE_TRACES_S), (firsts, limits.SAMPLE_OTHERS_S), (range(end), limits.SAMPLE_OTHERS_S)):
            rest = []
            for seconds, unit in timed:
                if seconds <= left_s and any(position in wanted for position in unit):
                    left_s -= seconds
                    yield from unit
                else:
                    rest.append((seconds, unit))
            timed = rest

    def company_before(self, end: int) -> Iterable[int]:
        return compress(range(end), self.board.company)
