"""Finds tests that leave a variable changed which a later test uses.

In pytest the later test may fail because of that. In another process it would pass, and passes are not checked.
"""

from __future__ import annotations

import re
import sys
from collections import defaultdict
from typing import TYPE_CHECKING

import pytest

from muster_pytest import gathering, limits
from muster_pytest.changes import STOPS, Kind
from muster_pytest.surroundings import may_clean_up
from muster_pytest.variables import Reads, Variable, Writes

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from muster_pytest.callees import Callees
    from muster_pytest.surroundings import Around, Test
    from muster_pytest.variables import Changed

WORD = re.compile(r"\w+")
OVERWRITES = (Kind.SET, Kind.RESET)
# pytest sets these for each test, unless it captures nothing.
STREAMS = frozenset(Variable(id(vars(sys)), name) for name in ("stdin", "stdout", "stderr"))


def is_undone(kinds: list[Kind]) -> bool:
    first, last = kinds[0], kinds[-1]
    is_filled_anew = first in OVERWRITES and last is Kind.ADD
    return last is Kind.RESET or (len(kinds) > 1 and (last is Kind.SET or last is not first) and not is_filled_anew)


def covers(changed: Changed, variable: Variable) -> bool:
    return variable in changed or (variable.owner, "") in changed


class Setup:
    """What the functions around a test change."""

    def __init__(self, around: Around, writes: Writes) -> None:
        functions, reached = [*around.for_each, *around.for_all], writes.callees.reached
        self.stops_patches = any(not STOPS.isdisjoint(each.__code__.co_names) for each in functions)
        self.changed = writes.of(reached(functions), around)
        self.reset = writes.of(reached(around.for_each), around) if self.changed else {}
        cleaned = writes.of(reached(filter(may_clean_up, functions)), around) if self.changed else {}
        self.left = [variable for variable in self.left_of(self.changed, cleaned) if variable not in STREAMS]
        self.preparing, self.reading = reached(around.preparing), reached([*around.preparing, *around.for_each])

    def left_of(self, changed: Changed, reset: Changed) -> list[Variable]:
        lasting = (each for each, kinds in changed.items() if not (is_undone(kinds) or (self.stops_patches and Kind.PATCH in kinds)))
        return [each for each in lasting if not covers(reset, each)]


class Leaks:
    """Takes one test of each function, in the listed order."""

    def __init__(self, tests: list[Test], callees: Callees) -> None:
        self.tests, self.callees = tests, callees
        writes = Writes(callees)
        self.holders, self.data = writes.holders, writes.data
        self.setups = {around: Setup(around, writes) for around in {test.around for test in tests}}
        self.changed = [writes.of(test.functions + self.setups[test.around].preparing, test.around) for test in tests]
        # By variable and file: the first test that has left it changed, and the first whose setup has.
        self.left: dict[Variable, dict[str, Test]] = defaultdict(dict)
        self.set_up: dict[Variable, dict[str, Test]] = defaultdict(dict)
        # The files of each variable: all, and those that name it themselves. The latter count if all are too many.
        self.files: dict[tuple[Variable, bool], set[str]] = defaultdict(set)
        self.whole: set[str] = set()
        # The last file that may have put a leaked variable back. Without it, a later test could fail that passes in pytest.
        self.resetting: dict[Variable, str] = {}

    def coupled(self) -> Iterator[set[str]]:
        """Sets of files that must share a process."""
        setups = [self.setups[test.around] for test in self.tests]
        left = [setup.left_of(own, setup.reset) if own else [] for setup, own in zip(setups, self.changed)]
        reads = Reads(self.callees, set().union(*left, *(setup.left for setup in self.setups.values())), self.holders)
        for test, setup, own, leaves in zip(self.tests, setups, self.changed, left):
            if self.left or self.set_up:
                for variable, is_direct in self.used_by(test, reads).items():
                    is_overwritten = any(own.get(each, [None])[0] in OVERWRITES for each in (variable, variable._replace(key="")))
                    if not (is_overwritten or covers(setup.reset, variable)):
                        self.note_use(test, variable, is_direct, is_writer=variable in own and variable not in self.data)
                touched = (each for each in (*own, *setup.changed) if each in self.left or each in self.set_up)
                self.resetting.update(dict.fromkeys(touched, test.file))
            for writers, variables in ((self.left, leaves), (self.set_up, setup.left)):
                for variable in variables:
                    writers[variable].setdefault(test.file, test)
        yield from ({file} for file in self.whole)
        yield from (files for files in self.files.values() if 1 < len(files) <= limits.LEAK_FILES_MAX)

    def note_use(self, test: Test, variable: Variable, is_direct: bool, is_writer: bool) -> None:
        by_tests = self.left.get(variable, {})
        by_setups = {} if covers(self.setups[test.around].changed, variable) else self.set_up.get(variable, {})
        for writers, directly in ((by_tests, False), (by_setups, False), (by_tests if is_direct else {}, True)):
            if test.file in writers and not is_same_class(writers[test.file], test):
                self.whole.add(test.file)
            # Many files add to a counter or a log, and do not care what it holds.
            if writers and not is_writer and len(self.files[variable, directly]) <= limits.LEAK_FILES_MAX:
                self.files[variable, directly].update(writers, [test.file, self.resetting.get(variable, test.file)])

    def used_by(self, test: Test, reads: Reads) -> dict[Variable, bool]:
        """False for a variable that only the code under test names."""
        direct: set[Variable] = set()
        indirect: set[Variable] = set()
        fixtures, space = [*test.around.shared.values(), *test.around.aliases.values()], test.functions[0].__globals__
        has_fixture = not reads.owned.keys().isdisjoint(map(id, fixtures))
        for function in test.functions + self.setups[test.around].reading:
            if found := reads.of(function, limits.CALL_DEPTH_MAX):
                indirect |= found
                direct |= reads.of(function, 0)
            if has_fixture:
                direct |= reads.among(fixtures, gathering.names_in(function.__code__))
        for function in test.around.for_all:
            indirect |= reads.held_by(function)
        for words in map(WORD.findall, conditions(test.item)):
            direct |= reads.among([space, *map(space.get, words)], words)
        return dict.fromkeys(indirect - STREAMS, False) | dict.fromkeys(direct, True)


def is_same_class(one: Test, other: Test) -> bool:
    """A class stays in one process anyway."""
    return one.item.parent is other.item.parent and isinstance(one.item.parent, pytest.Class)


def conditions(item: pytest.Item) -> Iterable[str]:
    """Conditions in a string are evaluated just before the test."""
    marks = (mark for node in item.listchain() for mark in node.own_markers if mark.name in ("skipif", "xfail"))
    return (text for mark in marks for text in (*mark.args, mark.kwargs.get("condition")) if type(text) is str)
