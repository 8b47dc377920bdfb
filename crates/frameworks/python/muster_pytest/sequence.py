"""Whether a test ran behind those that the suite lists before it, and which of them are missing.

A test may build on what earlier ones have left, as it can with pytest itself, and may suffer from what later ones leave. So a
failure out of order says nothing yet. The test runs once more behind the earlier tests: all of them if that is quick, else those of
its file and a sample of the others.
"""

from __future__ import annotations

from bisect import bisect_left
from functools import cached_property
from typing import TYPE_CHECKING

from muster_pytest import limits
from muster_pytest.sample import Sample
from muster_pytest.scoreboard import Scoreboard

if TYPE_CHECKING:
    from collections.abc import Iterable

    import pytest


def file_of(name: str) -> str:
    return name.partition("::")[0]


class Sequence:
    """What one process has run. `tests` are the listed tests by name."""

    def __init__(self, tests: dict[str, pytest.Item], only_worker: bool, slots: int) -> None:
        self.names = list(tests)
        self.positions = {name: position for position, name in enumerate(tests)}
        self.only_worker = only_worker
        # The board has all earlier tests that have ended. On a cluster, only the process of a shared check is told of those.
        self.knows_earlier = only_worker
        self.board = Scoreboard(len(tests))
        self.sample = Sample(self.board)
        self.slots = slots
        # Files whose failures are too slow for a sample. Asking again for each would take quadratic time.
        self.unsampled: set[str] = set()
        self.highest = self.last = -1
        # Fixtures that pytest would have kept may be gone.
        self.has_torn_down = False
        # Files in the middle of which that has happened.
        self.interrupted: set[str] = set()
        self.ran: set[str] = set()
        self.ran_by_file: dict[str, int] = {}
        self.highest_by_file: dict[str, int] = {}
        # Tests that were killed from outside, once. Checks repeat them although they have not ended.
        self.killed: set[int] = set()
        # Files in which a failure was doubted, and whether their checks share one process.
        self.doubted: dict[str, bool] = {}

    @cached_property
    def files(self) -> dict[str, list[int]]:
        """The positions of each file's tests."""
        files: dict[str, list[int]] = {}
        for position, name in enumerate(self.names):
            files.setdefault(file_of(name), []).append(position)
        return files

    def add(self, name: str) -> None:
        """The test begins in this process."""
        self.last = self.positions[name]
        if name not in self.ran:
            self.ran.add(name)
            file = file_of(name)
            self.ran_by_file[file] = self.ran_by_file.get(file, 0) + 1
            self.highest_by_file[file] = max(self.highest_by_file.get(file, -1), self.last)
            self.highest = max(self.highest, self.last)

    def note_no_fixtures(self, name: str) -> None:
        """The test is about to begin, and nothing is set up."""
        if file_of(name) in self.ran_by_file:
            self.interrupted.add(file_of(name))

    def next_listed(self) -> str | None:
        return self.names[self.last + 1] if self.last + 1 < len(self.names) else None

    def ordered(self) -> str:
        """Whether all earlier tests of the `suite`, or of the `file`, have run here before the last one."""
        if self.has_torn_down or not 0 <= self.last == self.highest:
            return "no"
        if len(self.ran) > self.last:
            return "suite"
        return "file" if self.has_file_until(self.last) else "no"

    def has_file_until(self, position: int) -> bool:
        file = file_of(self.names[position])
        return file not in self.interrupted and self.ran_by_file[file] > bisect_left(self.files[file], position)

    def took(self, name: str, seconds: float) -> None:
        self.board.note(self.positions[name], seconds)

    def note_elsewhere(self, name: str, whole_group: int, wall_us: int | None) -> None:
        """A test has run on another worker. Without a duration, it has ended its process there."""
        position, board = self.positions[name], self.board
        if board.has_ended(position) or board.may_end_process(position):
            return
        # Whether it has left traces is not known.
        board.groups[position], board.traces[position] = whole_group, 1
        if wall_us is None:
            board.begin(position)
        else:
            board.note(position, wall_us / 1e6)

    def can_repeat_all(self, name: str, estimate: bool = False) -> bool:
        position = self.positions[name]
        # A worker that has seen no earlier test would take them for quick, and repeat a slow test in vain.
        can_tell = self.knows_earlier or (estimate and self.board.seconds[position] <= limits.EARLIER_S)
        return can_tell and self.board.is_quick_before(position, estimate)

    def plan_sample(self, name: str, start_s: float) -> bool:
        """Whether there is time to check the last test behind a sample."""
        file, end, groups = file_of(name), self.positions[name], self.board.groups
        if file in self.unsampled or end > limits.EARLIER_TESTS_MAX:
            return False
        if self.board.seconds_before(end)[1] > limits.SAMPLE_SLOT_S * self.slots:
            self.unsampled.add(file)
            return False
        needed = self.files[file][: bisect_left(self.files[file], end) + 1]
        needed += [position for position in range(end) if groups[position] == groups[end]] if groups[end] else []
        company = [position for position in map(self.positions.__getitem__, self.ran) if position < end]
        if not self.sample.reserve(needed, company, start_s):
            self.unsampled.add(file)
        return file not in self.unsampled

    def add_sample(self, name: str) -> None:
        """For a test that has ended its process, which could not plan its check."""
        self.board.planned[self.positions[name]] = self.knows_earlier and self.positions[name] <= limits.EARLIER_TESTS_MAX

    def is_sampled(self, name: str) -> bool:
        return self.knows_earlier and bool(self.board.planned[self.positions[name]])

    def lacks_company(self, name: str) -> bool:
        company = self.sample.company_before(self.positions[name])
        return self.is_sampled(name) and not self.ran.issuperset(map(self.names.__getitem__, company))

    def lacks_any(self, name: str) -> bool:
        """Whether the widest check would repeat a test that has not run here."""
        return not self.ran.issuperset(self.repeated(0, name, wide=True))

    def missing_before(self, name: str, other_files: Iterable[str] = (), wide: bool = False, only_file: bool = False) -> list[str]:
        """The tests to run between the last one and this one."""
        return self.repeated(self.highest + 1, name, other_files, wide, only_file)

    def repeated(self, begin: int, name: str, other_files: Iterable[str] = (), wide: bool = False, only_file: bool = False) -> list[str]:
        """The tests from this position on that a check repeats before the named one."""
        end = self.positions[name]
        missing: set[int] = set()
        for file in (file_of(name), *other_files):
            positions = self.files.get(file, [])
            missing.update(positions[bisect_left(positions, begin) : bisect_left(positions, end)])
        if not only_file and self.can_repeat_all(name):
            # The others are not part of this run.
            missing.update(filter(self.board.has_ended, range(begin, end)))
            missing.update(position for position in self.killed if begin <= position < end)
        elif not only_file and self.is_sampled(name) and len(missing) < end - begin:
            chosen = [*self.sample.before(end, {positions[0] for positions in self.files.values()})]
            chosen += self.sample.company_before(end) if wide else ()
            missing.update(position for position in chosen if position >= begin)
        return [self.names[at] for at in sorted(missing) if at in self.killed or not self.board.may_end_process(at)]

    def missing_of_group(self, name: str, group: int) -> set[int]:
        """The positions of the earlier tests of a whole group that have run in other processes."""
        members = self.board.members(group, self.positions[name]) if group else ()
        return {position for position in members if self.names[position] not in self.ran}

    def is_in_order(self) -> bool:
        """Whether the last test ran behind all earlier tests, and no others."""
        return self.last == self.highest < len(self.ran) and file_of(self.names[self.last]) not in self.interrupted

    def has_just_begun_later(self) -> bool:
        """Whether this is the first test of this process, while another process here has the first tests of the suite."""
        return self.only_worker and len(self.ran) == 1 and not self.is_in_order()

    def had_right_tests(self, name: str, start_s: float) -> bool:
        """Whether a check of the last test would repeat no tests but those that ran before it."""
        if self.is_in_order():
            return True
        has_file = self.last == self.highest and self.has_file_until(self.last)
        return has_file and not (self.can_repeat_all(name, estimate=True) or self.plan_sample(name, start_s))

    def doubt(self, name: str, is_known: bool, collided: bool, start_s: float) -> dict[str, bool]:
        """Fields for the result of the last test, if its failure may come of the order or of a collision with another runner.

        `is_known`: an earlier run has checked it. `start_s`: how long a new process takes to start."""
        file, position, collided = file_of(name), self.positions[name], collided and not is_known
        if self.is_in_order() and not collided and file not in self.doubted:
            return {}
        # Also in a suite that seems quick so far.
        is_sampled = not is_known and self.plan_sample(name, start_s)
        if collided:
            # Only the shared check has the machine to itself.
            self.doubted[file] = True
        if file not in self.doubted:
            repeats_all = not is_known and self.can_repeat_all(name, estimate=True)
            highest = self.highest_by_file[file] if is_known else self.highest
            if position == highest and self.has_file_until(position) and not repeats_all:
                return {"doubtful": True, "shares_check": True} if is_sampled else {}
            self.doubted[file] = repeats_all or is_sampled or len(self.doubted) >= limits.DOUBTED_FILES_MAX
        return {"doubtful": True, "shares_check": self.doubted[file] or is_sampled, "collided": collided}


class AnySequence(Sequence):
    """For tests that do not depend on each other. Only collisions are checked."""

    def is_in_order(self) -> bool:
        return True

    def can_repeat_all(self, name: str, estimate: bool = False) -> bool:
        return False

    def lacks_any(self, name: str) -> bool:
        return False

    def doubt(self, name: str, is_known: bool, collided: bool, start_s: float) -> dict[str, bool]:
        return {"doubtful": True, "shares_check": True, "collided": True} if collided and not is_known else {}
