"""How long each test of a run took on this machine. Runners share a mapped file, which outlives them and their template."""

from __future__ import annotations

import mmap
import os

from muster_pytest import limits

FLOAT_BYTES = 4
# Stays if the test ends its process.
RUNNING = -1.0


class Durations:
    def __init__(self, count: int) -> None:
        # By position in the listing; 0 for a test that has not begun.
        self.seconds = memoryview(bytearray(FLOAT_BYTES * count)).cast("f")

    def share(self, directory: str) -> int:
        """Returns the descriptor that stays open."""
        with open(os.path.join(directory, "durations"), "a+b") as file:
            # Otherwise a full disk would kill this process when it notes a duration.
            os.posix_fallocate(file.fileno(), 0, self.seconds.nbytes)
            # mmap takes the same free number, and does not tell it.
            descriptor = os.dup(file.fileno())
            os.close(descriptor)
            self.seconds = memoryview(mmap.mmap(file.fileno(), self.seconds.nbytes)).cast("f")
        return descriptor

    def note(self, position: int, seconds: float) -> None:
        self.seconds[position] = max(seconds, 1e-6)

    def begin(self, position: int) -> float:
        """Returns what was noted before."""
        before, self.seconds[position] = self.seconds[position], RUNNING
        return before

    def has_ended(self, position: int) -> bool:
        return self.seconds[position] > 0

    def may_crash(self, position: int) -> bool:
        return self.seconds[position] == RUNNING

    def is_quick_before(self, position: int, estimate: bool) -> bool:
        """Whether the earlier tests can run again in time. `estimate` counts those that have not ended at the average."""
        if position > limits.EARLIER_TESTS_MAX:
            return False
        known = [seconds for seconds in self.seconds[:position] if seconds > 0]
        return sum(known) * (position / len(known) if estimate and known else 1) <= limits.EARLIER_S
