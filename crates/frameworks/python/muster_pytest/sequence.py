"""Whether a test ran behind those that the suite lists before it, and running it so.

A test may build on what others of its file have left, as it can with pytest itself, and may suffer from what those leave that
come later. Where runners share the tests, one that fails out of order says nothing yet: it runs once more, behind those of its
file that are listed before it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    import pytest


def file_of(test: pytest.Item) -> str:
    return test.nodeid.partition("::")[0]


class Sequence:
    """What one process has run, in order. `tests` are the listed tests by name."""

    def __init__(self, tests: dict[str, pytest.Item]) -> None:
        self.tests = tests
        self.positions: dict[str, list[str]] = {}
        self.names: list[str] = []
        # Files in which a failure was doubted. Each costs a new process, however many of its tests fail.
        self.doubted: set[str] = set()

    def add(self, name: str) -> None:
        self.names.append(name)

    def before(self, name: str) -> list[str]:
        """The tests of the same file that are listed before it."""
        if not self.positions:
            for known, test in self.tests.items():
                self.positions.setdefault(file_of(test), []).append(known)
        listed = self.positions[file_of(self.tests[name])]
        return listed[: listed.index(name)]

    def is_in_order(self) -> bool:
        """Whether the last test ran right behind those of its file, and behind none that is listed later."""
        name = self.names[-1]
        before = self.before(name)
        if self.names[-1 - len(before) : -1] != before:
            return False
        earlier = set(self.names[:-1])
        for known in self.tests:
            earlier.discard(known)
            if known == name:
                return not earlier
        return True

    def is_doubtful(self) -> bool:
        """Whether a failure of the last test may come of the order."""
        file = file_of(self.tests[self.names[-1]])
        if file not in self.doubted and len(self.doubted) < limits.DOUBTED_FILES_MAX and not self.is_in_order():
            self.doubted.add(file)
        return file in self.doubted
