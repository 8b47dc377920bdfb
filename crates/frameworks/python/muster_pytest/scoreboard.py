"""How long each test of a run took on this machine, and what else checks need to know of it.

Runners share a mapped file, which outlives them and their template.
"""

from __future__ import annotations

import mmap
import os
import sys
from typing import TYPE_CHECKING, Any

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable

# Of all columns.
TEST_BYTES = 27
# Stays if the test ends its process.
RUNNING = -1.0
# In place of a keeper: the test has begun again without having ended. It may be what kills its keepers.
TWICE = 1
# Flags of a failure that waits for its check. Only a busy machine is in doubt; the tests before it were the right ones; it is a skip.
DOUBTED, ONLY_TIMED, IN_ORDER, SKIPPED = 1, 2, 4, 8
# It has stopped its session.
STOPPED = 16
# What a retry repeats: the earlier tests of its group, or those of the shared fixture whose teardown has failed.
OF_GROUP, OF_FIXTURE = 1, 2
# It has used a database or data file, so it is not repeated for the rest of its group.
HAD_DATA = 4
# Tests replace these.
_getpid, _kill = os.getpid, os.kill


def is_alive(pid: int) -> bool:
    try:
        _kill(pid, 0)
    except OSError:
        return False
    return True


class Scoreboard:
    def __init__(self, count: int) -> None:
        self.count, self.size = count, TEST_BYTES * count + 7
        # A number for the keeper of this process.
        self.keeper = TWICE
        # From this position on, the earlier tests are too many or too slow to repeat.
        self.slow_from = limits.EARLIER_TESTS_MAX + 1
        self.divide(memoryview(bytearray(self.size)))

    def divide(self, memory: memoryview) -> None:
        """Each column has a value for each position in the listing. Flags share no byte, because several processes write them."""
        count = self.count
        # 0 for a test that has not begun.
        self.seconds = memory[: 4 * count].cast("f")
        # The number of its group if that stays whole, else 0.
        self.groups = memory[4 * count : 8 * count].cast("I")
        # It has left traces; a check with a sample must run it; it ran before such a failure in the same process.
        self.traces, self.planned, self.company = (memory[at * count : (at + 1) * count] for at in range(8, 11))
        # Its failure waits for a check. A keeper that is killed forgets this.
        self.doubted = memory[11 * count : 12 * count]
        # A runner has handed it to another one.
        self.refused = memory[12 * count : 13 * count]
        # Its failure counts for -x or --maxfail.
        self.failed = memory[13 * count : 14 * count]
        # Which earlier tests its retry needs.
        self.retries = memory[14 * count : 15 * count]
        # A checksum of its last failure that has counted.
        self.counted = memory[15 * count : 19 * count].cast("I")
        # The keeper under which it began last.
        self.keepers = memory[19 * count : 23 * count].cast("I")
        # The process that repeats it, or has died of that. Several slots may repeat a test at once, so its duration stays.
        self.repeaters = memory[23 * count : 27 * count].cast("i")
        # One value: the time for which retries have repeated their groups.
        self.retries_s = memory[-7:-3].cast("f")
        # Flags for the run: there is such a failure; a test has stopped its session out of order; a stop has counted.
        self.has_failures, self.has_stops, self.is_stopped = memory[-3:-2], memory[-2:-1], memory[-1:]

    def share(self, directory: str, keeper: int) -> int:
        """Returns the descriptor that stays open."""
        self.keeper = keeper
        with open(os.path.join(directory, "durations"), "a+b") as file:
            # Otherwise a full disk would kill this process when it notes a duration.
            os.posix_fallocate(file.fileno(), 0, self.size)
            # mmap takes the same free number, and does not tell it.
            descriptor = os.dup(file.fileno())
            os.close(descriptor)
            self.divide(memoryview(mmap.mmap(file.fileno(), self.size)))
        return descriptor

    def note(self, position: int, seconds: float) -> None:
        self.seconds[position] = max(seconds, 1e-6)

    def begin(self, position: int) -> None:
        self.keepers[position] = TWICE if self.is_unfinished(position) else self.keeper
        self.seconds[position], self.repeaters[position] = RUNNING, 0

    def begin_repeat(self, position: int) -> None:
        """A repeated test does not become a part of the run."""
        self.keepers[position] = TWICE if self.is_unfinished(position) else self.keeper
        self.repeaters[position] = _getpid()

    def end_repeat(self, position: int) -> None:
        self.keepers[position] = self.repeaters[position] = 0

    def note_failure(self, position: int) -> None:
        self.failed[position] = self.has_failures[0] = 1

    def failures_before(self, position: int) -> int:
        return bytes(self.failed[:position]).count(1) if self.has_failures[0] else 0

    def has_ended(self, position: int) -> bool:
        return self.seconds[position] > 0

    def is_running(self, position: int) -> bool:
        """Also true if it has ended its process."""
        return self.seconds[position] == RUNNING

    def is_unfinished(self, position: int) -> bool:
        """Whether it has begun and not ended. A repetition counts only once its process is gone."""
        pid = self.repeaters[position]
        return not is_alive(pid) if pid else self.is_running(position)

    def may_end_process(self, position: int) -> bool:
        """False for a test that was only killed with an earlier keeper or its worker, once."""
        return self.is_unfinished(position) and self.keepers[position] in (self.keeper, TWICE)

    def have_ended_before(self, position: int) -> bool:
        return min(self.seconds[:position], default=1) > 0

    def has_begun_after(self, position: int) -> bool:
        later = self.seconds[position + 1 :].tobytes()
        return later != bytes(len(later))

    def begun_before(self, position: int) -> int:
        return position - self.seconds[:position].tolist().count(0)

    def running_before(self, position: int) -> int:
        return sum(map(self.is_running, range(position)))

    def members(self, group: int, end: int) -> list[int]:
        """The positions before `end` at which a test of this group has begun."""
        first = self.groups[:end].tobytes().find(group.to_bytes(4, sys.byteorder))
        return [position for position in range(first // 4 if first >= 0 else end, end) if self.groups[position] == group]

    def estimate(self, positions: Iterable[int]) -> float:
        """How long these tests take. Those that have not ended count at the average of the others."""
        noted = [self.seconds[position] for position in positions]
        known = [seconds for seconds in noted if seconds > 0]
        return sum(known) * len(noted) / len(known) if known else 0

    def is_quick_before(self, position: int, estimate: bool) -> bool:
        """Whether the earlier tests can run again in time. `estimate` counts those that have not ended at the average."""
        if position >= self.slow_from:
            return False
        ended_s, all_s = self.seconds_before(position)
        if ended_s > limits.EARLIER_S:
            self.slow_from = position
        return (all_s if estimate else ended_s) <= limits.EARLIER_S

    def seconds_before(self, position: int) -> tuple[float, float]:
        """The time of the earlier tests that have ended, and the estimate for all of them. Each failure asks, so this has no loop."""
        noted: Any = self.seconds[:position].tolist()
        running = noted.count(RUNNING)
        ended, ended_s = position - running - noted.count(0.0), sum(noted) - running * RUNNING
        return (ended_s, ended_s * position / ended) if ended else (0, 0)

    def doubts(self, end: int | None = None) -> int:
        """The number of failures that wait for a check, of all or before this position."""
        doubted = bytes(self.doubted[:end])
        return len(doubted) - doubted.count(0)
