"""Tells when pytest's order has kept one slot busy for long while the others were idle."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from muster_pytest import limits
from muster_pytest.outcome import first_line

if TYPE_CHECKING:
    from collections.abc import Callable

# Groups from this number on are muster's own choice. Those below come from --group-by.
WHOLE_GROUP_MIN = 1 << 31


class Times:
    """One for each runner."""

    def __init__(self) -> None:
        self.tests_s = self.longest_s = self.repeated_s = 0.0
        # The seconds and the first test of each group that stays whole.
        self.groups: dict[int, tuple[float, str]] = {}
        # Parts of `tests_s`: the setups of session fixtures by name, and waiting for another slot to begin one.
        self.setups_s: dict[str, float] = {}
        self.waited_s = 0.0
        # The same for the test in flight. They count only if it gets a result.
        self.pending: dict[str, tuple[float, float]] = {}

    def note(self, name: str, group: int, seconds: float) -> None:
        self.tests_s, self.longest_s = self.tests_s + seconds, max(self.longest_s, seconds)
        for fixture, (setup_s, waited_s) in self.pending.items():
            self.setups_s[fixture], self.waited_s = setup_s, self.waited_s + waited_s
        if group >= WHOLE_GROUP_MIN:
            before_s, first = self.groups.get(group, (0.0, name))
            self.groups[group] = before_s + seconds, first

    def summary(self) -> dict[str, object]:
        return {**vars(self), "groups": max(self.groups.values(), default=(0.0, ""))}


def tell(runners: list[dict[str, Any]], slots: int, can_divide: Callable[[str], bool]) -> None:
    """Takes the summaries of all runners. `can_divide` says whether --independent would divide the group of a test."""
    if not runners:
        return
    best_s = max(sum(each["tests_s"] for each in runners) / slots, *(each["longest_s"] for each in runners))
    least_s = max(limits.BOTTLENECK_S, best_s * limits.BOTTLENECK_SHARE)
    group_s, first = max(each["groups"] for each in runners)
    repeated_s = max(each["repeated_s"] for each in runners)
    if group_s - best_s >= least_s and can_divide(first):
        cause = f"the group of {first_line(first)} took {group_s:.0f} s in one process"
    elif repeated_s >= least_s:
        cause = f"checking failures in pytest's order took {repeated_s:.0f} s"
    else:
        return
    sys.stderr.write(f"muster: {cause}.\n        If no test depends on another, --independent is faster.\n")
