"""Keeps the failure of a test that passes its check only because a later test has changed one of its files.

The tests that name such a file run in order in one process. So the first attempt saw it as in pytest, and the check does not.
"""

from __future__ import annotations

import os
import stat
from importlib.util import source_hash
from typing import TYPE_CHECKING, NamedTuple

import pytest

from muster_pytest import limits, tree
from muster_pytest.fixed_files import is_same

if TYPE_CHECKING:
    from collections.abc import Sequence

    from muster_pytest.fixed_files import Shared

# Tests replace these.
_file, _open, _stat = open, os.open, os.stat
# The access time must show only what tests have read.
NO_ATIME = getattr(os, "O_NOATIME", 0)


class Input(NamedTuple):
    """A file as tests name it, and the positions of those tests in the listing."""

    path: str
    readers: frozenset[int]
    writers: frozenset[int]


KEY = pytest.StashKey[list[Input]]()
# The time of a file's last change, and its hash. That is empty if the file is too large or unreadable.
State = tuple[int, bytes]
# By absolute path.
States = dict[str, State]


def of(shared: list[Shared], tests: list[object]) -> list[Input]:
    """Takes the tests in the listed order."""
    positions: dict[int, list[int]] = {}
    for position, test in enumerate(tests if shared else ()):
        # All parameters of a function share this object.
        positions.setdefault(id(getattr(test, "_fixtureinfo", None)), []).append(position)
    return [
        Input(each.path, *(frozenset(at for test in users for at in positions[id(test.item._fixtureinfo)]) for users in each[1:]))
        for each in shared
    ]


def state_of(path: str) -> State:
    changed_ns = 0
    try:
        status = _stat(path)
        changed_ns = status.st_ctime_ns
        if not stat.S_ISREG(status.st_mode) or status.st_size > limits.INPUT_BYTES_MAX:
            return changed_ns, b""
        with _file(path, "rb", opener=lambda name, flags: _open(name, flags | NO_ATIME)) as file:
            return changed_ns, source_hash(file.read())
    except OSError:
        return changed_ns, b""


def is_equal(one: State | None, other: State | None) -> bool:
    return one == other or bool(one and other and one[1] and one[1] == other[1])


class Inputs:
    """One for each runner."""

    def __init__(self, config: pytest.Config) -> None:
        self.all, self.roots = config.stash.get(KEY, []), tree.roots_of(config)
        self.before_repeats: dict[str, States] = {}
        # Files of the checked test that later tests have changed, as they were before the check. None if they were deleted.
        self.changed: dict[str, State | None] = {}

    def at_risk(self, position: int) -> list[Input]:
        """The files that this test names, and that a later one changes."""
        return [each for each in self.all if (position in each.readers or position in each.writers) and max(each.writers) > position]

    def states(self, position: int) -> dict[str, States]:
        """Tests often join a name to a directory that only they know, so all files of that name count."""
        found: dict[str, States] = {each.path: {} for each in self.at_risk(position)}
        names = tuple(path.rpartition("/")[2] for path in found)
        for root in self.roots if found else ():
            for file in (file for file in tree.files_below(root) if file.endswith(names)):
                for path in (path for path in found if is_same(path, file)):
                    found[path][file] = state_of(file)
        return found

    def note_repeats(self, position: int) -> None:
        """Call before earlier tests are repeated for a check. What they change is as in pytest."""
        self.before_repeats = self.states(position) | self.before_repeats

    def watch(self, position: int, at_failure: dict[str, States], groups: Sequence[int]) -> None:
        """Call just before a check. `groups` is 0 for tests that have not run."""
        now, self.changed = self.states(position), {}
        for each in self.at_risk(position):
            # A writer in another process may have been the cause of the failure.
            if {groups[writer] for writer in each.writers} - {0} != {groups[position]}:
                continue
            first, last = at_failure.get(each.path, {}), now[each.path]
            # A writer may have failed before it could delete its own file.
            for file in last if position in each.writers else first | last:
                is_repeated = self.before_repeats.get(each.path, last).get(file) != last.get(file)
                if not (is_repeated or is_equal(first.get(file), last.get(file))):
                    self.changed[file] = last.get(file)

    def changed_later(self) -> str:
        """A file that a later test has changed and the check has not; empty if there is none."""
        file = min((file for file, state in self.changed.items() if state in (None, state_of(file))), default="")
        return min((file.removeprefix(root) for root in self.roots), key=len)
