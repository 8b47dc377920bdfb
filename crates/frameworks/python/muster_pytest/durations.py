"""How long the first tests of the listing took, in a mapped file that all runners of a suite share."""

from __future__ import annotations

import mmap
import os

from muster_pytest import limits

FLOAT_BYTES = 4


class Durations:
    def __init__(self, directory: str) -> None:
        size = FLOAT_BYTES * limits.EARLIER_TESTS_MAX
        with open(os.path.join(directory, "durations"), "a+b") as file:
            file.truncate(size)
            # By position in the listing; 0 for a test that has not ended.
            self.seconds = memoryview(mmap.mmap(file.fileno(), size)).cast("f")

    def note(self, position: int, seconds: float) -> None:
        if position < limits.EARLIER_TESTS_MAX:
            self.seconds[position] = max(seconds, 1e-6)

    def is_quick_before(self, position: int, estimate: bool) -> bool:
        """Whether the earlier tests can run again in time. `estimate` counts those that have not ended at the average."""
        if position > limits.EARLIER_TESTS_MAX:
            return False
        known = list(filter(None, self.seconds[:position]))
        return sum(known) * (position / len(known) if estimate and known else 1) <= limits.EARLIER_S
