"""Finds test files whose tests affect each other, through a variable or through a file with a fixed name.

A failure would be checked in order anyway. But such tests may also pass or be skipped by mistake, or damage each other's files.
"""

from __future__ import annotations

import dis
from collections import Counter, defaultdict
from itertools import takewhile
from types import CodeType, FunctionType
from typing import Any, NamedTuple

import pytest

from muster_pytest import (
    effects,
    fixed_files,
    gathering,
    leaks,
    limits,
    records,
    state,
    stores,
    surroundings,
)
from muster_pytest.callees import Callees
from muster_pytest.fixed_files import PRIVATE, is_private, overwritten_by

STORE_GLOBAL, STORE_ATTR, STORE_SUBSCR = (dis.opmap[name] for name in ("STORE_GLOBAL", "STORE_ATTR", "STORE_SUBSCR"))
FILLING = frozenset(("add", "append", "extend", "insert", "setdefault", "update"))
SETUPS = ("setUp", "setUpClass", "setup_method", "setup_class", "setup_function", "setup_module")
# Size of the bytecode up to which a test is disassembled, which is slow.
SHORT_TEST_BYTES = 600
LISTING, DELETING = frozenset(("glob", "rglob", "iterdir", "listdir", "scandir")), frozenset(("remove", "unlink"))
# Fixtures and parameters of pytest-steps and pytest-harvest, by which a test builds on the earlier ones of its file.
OF_FILE = frozenset(("________step_name_", "test_step", "steps_data", "module_results_dct", "module_results_df"))
# pytest-xprocess has one server of each name for all processes.
OF_MACHINE = frozenset(("xprocess",))


def is_of_snapshottest(value: object) -> bool:
    """It writes new snapshots without being asked, and rewrites one file for each test file."""
    return str(getattr(value, "__module__", "")).partition(".")[0] == "snapshottest"


def sets_attribute_of_pytest(function: FunctionType) -> bool:
    steps = list(dis.get_instructions(function)) if len(function.__code__.co_code) <= SHORT_TEST_BYTES else []
    return any(step.opname == "STORE_ATTR" and steps[at - 1].argval == "pytest" for at, step in enumerate(steps))


def empties_directory(fixture: FunctionType) -> bool:
    """Whether a fixture begins by emptying a directory. That one is not new, so another process would empty it again."""
    code = fixture.__code__
    if set(code.co_varnames[: code.co_argcount]) - {"self", "cls", "request", "pytestconfig"} or is_private(fixture):
        return False
    called = (function for function, _ in Callees(set()).named_by(fixture).functions)
    removing = {"rmtree", *(each.__name__ for each in called if "rmtree" in each.__code__.co_names and not is_private(each))}
    if (removing | DELETING).isdisjoint(code.co_names):
        return False
    setup = takewhile(lambda step: step.opname != "YIELD_VALUE", dis.get_instructions(code))
    names = {step.argval for step in setup if step.opcode in dis.hasname}
    return not removing.isdisjoint(names) or not (LISTING.isdisjoint(names) or DELETING.isdisjoint(names))


class Fixture(NamedTuple):
    # It gives an empty container to several tests.
    is_empty: bool
    # It gathers something, and checks or writes that at the end of the module.
    is_checked: bool
    # It empties a directory for several tests.
    clears: bool
    # Files with fixed names.
    written: set[str]
    # Its function, if it may skip a test.
    skipping: list[FunctionType]


class Coupled:
    """`alone` has the files that stay in one process each, `joined` those that share one. So do the files of each of `sets`."""

    def __init__(self, files: dict[pytest.Item, str]) -> None:
        self.alone: set[str] = set()
        self.joined: set[str] = set()
        self.shared: list[fixed_files.Shared] = []
        self.empty: dict[int, set[str]] = {}
        self.fixtures: dict[int, Fixture] = {}
        self.setups: dict[int, set[str]] = {}
        self.attributes: dict[int, dict[str, int]] = {}
        # By the id of an empty container: the classes or modules whose tests name it, with their files.
        self.users: dict[int, dict[int, str]] = defaultdict(dict)
        self.filled: set[int] = set()
        self.stores = stores.Stores()
        self.tests: list[tuple[pytest.Function, FunctionType, str]] = []
        writers: dict[str, Counter[str]] = defaultdict(Counter)
        known: dict[int, set[str]] = {}
        for item, file in files.items():
            # All parameters of a function share this object.
            info = getattr(item, "_fixtureinfo", None)
            if info is not None and isinstance(item, pytest.Function):
                if id(info) not in known:
                    known[id(info)] = self.look_at(item, info, file)
                for name in known[id(info)]:
                    writers[name][file] += 1
        for tests in writers.values():
            if sum(tests.values()) > 1:
                (self.alone if len(tests) == 1 else self.joined).update(tests)
        for users in map(self.users.__getitem__, self.filled):
            if len(users) > 1:
                (self.alone if len(set(users.values())) == 1 else self.joined).update(users.values())
        for names in self.stores.coupled():
            (self.alone if len(names) == 1 else self.joined).update(names)
        likely = self.likely(Counter(files.values()))
        self.alone.update(*likely)
        self.sets = [names for names in likely if len(names) > 1]

    def likely(self, sizes: Counter[str]) -> list[set[str]]:
        """Sets of files that may affect each other. Large sets are left out, so that a wrong guess costs little."""
        # Large files are not even read: that would delay the first test.
        items = [test for test in self.tests if sizes[test[2]] <= limits.FILE_TESTS_MAX]
        callees = Callees({str(path.parent) for path in {file: item.path for item, _, file in items}.values()})
        tests = surroundings.describe(items, callees)
        of_small_files = [test for test in tests if sizes[test.file] <= limits.LEAK_TESTS_MAX]
        leaking = [*leaks.Leaks(of_small_files, callees).coupled(), *effects.coupled(of_small_files, callees)]
        shared = fixed_files.shared(tests, callees)
        self.shared = [each for each in shared if sum(map(sizes.__getitem__, each.test_files())) <= limits.FILE_TESTS_MAX]
        small = [names for names in leaking if sum(map(sizes.__getitem__, names)) <= limits.LEAK_TESTS_MAX]
        return small + [each.test_files() for each in self.shared]

    def look_at(self, item: pytest.Function, info: Any, file: str) -> set[str]:
        """Notes whether the test shares a variable. Returns the fixed files that it or its fixtures write."""
        owner = getattr(item.parent, "obj", None)
        function = gathering.function_of(item)
        if id(owner) not in self.setups:
            setups = filter(None, (gathering.unwrap(getattr(owner, name, None)) for name in SETUPS))
            self.setups[id(owner)] = set().union(*(overwritten_by(setup, item) for setup in setups))
            if isinstance(owner, type) and any(map(is_of_snapshottest, owner.__mro__)):
                self.alone.add(file)
        names = self.setups[id(owner)]
        if function is not None:
            if self.uses_variable(function):
                self.alone.add(file)
            self.note_attributes(item, function, file)
            self.note_globals(function, file)
            self.stores.note(function, file)
            self.tests.append((item, function, file))
            names = names | overwritten_by(function, item)
        if not OF_FILE.isdisjoint(info.names_closure):
            self.alone.add(file)
        if not OF_MACHINE.isdisjoint(info.names_closure):
            self.joined.add(file)
        for name, definitions in info.name2fixturedefs.items():
            fixture = self.of_fixture(definitions[-1], item)
            if name == "snapshot" and any(is_of_snapshottest(definition.func) for definition in definitions):
                self.alone.add(file)
            for skipping in fixture.skipping:
                self.stores.note(skipping, file)
            if fixture.is_checked or fixture.clears or (fixture.is_empty and name in info.argnames):
                (self.alone if definitions[-1].scope == "module" else self.joined).add(file)
            names = names | fixture.written
        return set() if names and any(map(PRIVATE.search, info.argnames)) else names

    def note_attributes(self, item: pytest.Function, function: FunctionType, file: str) -> None:
        """A class stays in one process, but it may share a container with others through a base or an outer class."""
        if id(item.parent) not in self.attributes:
            classes = (node.obj for node in item.listchain() if isinstance(node, pytest.Class) and isinstance(node.obj, type))
            spaces = (dict(vars(base)) for kind in classes for base in reversed(kind.__mro__[:-1]))
            self.attributes[id(item.parent)] = {name: id(space[name]) for space in spaces for name in state.empty_names(space)}
        self.note_containers(self.attributes[id(item.parent)], function.__code__, id(item.parent), file)

    def note_globals(self, function: FunctionType, file: str) -> None:
        """Several files may import the same container, or its module."""
        space = function.__globals__
        if id(space) not in self.attributes:
            spaces = [*(vars(value) for value in space.values() if state.is_own_module(value)), space]
            self.attributes[id(space)] = {name: id(each[name]) for each in spaces for name in self.empty_in(each)}
        self.note_containers(self.attributes[id(space)], function.__code__, id(space), file)

    def note_containers(self, empty: dict[str, int], code: CodeType, user: int, file: str) -> None:
        for name in empty.keys() & code.co_names if empty else ():
            self.users[empty[name]][user] = file
            if not FILLING.isdisjoint(code.co_names) or STORE_SUBSCR in code.co_code[::2]:
                self.filled.add(empty[name])

    def empty_in(self, space: dict[str, object]) -> set[str]:
        if id(space) not in self.empty:
            self.empty[id(space)] = state.empty_names(space)
        return self.empty[id(space)]

    def of_fixture(self, definition: pytest.FixtureDef[object], item: pytest.Function) -> Fixture:
        if id(definition) not in self.fixtures:
            function = gathering.unwrap(definition.func) if gathering.is_own(definition.func) else None
            is_shared = definition.scope not in ("function", "class")
            self.fixtures[id(definition)] = Fixture(
                is_empty=function is not None and is_shared and records.gives_empty(function),
                clears=function is not None and is_shared and empties_directory(function),
                skipping=[function] if function is not None and not stores.SKIPS.isdisjoint(function.__code__.co_names) else [],
                is_checked=function is not None and definition.scope == "module" and bool(records.used_after(function)),
                written=overwritten_by(function, item) if function is not None else set(),
            )
        return self.fixtures[id(definition)]

    def uses_variable(self, function: FunctionType) -> bool:
        space, code = function.__globals__, function.__code__
        operations = code.co_code[::2]
        if STORE_GLOBAL in operations or not self.empty_in(space).isdisjoint(code.co_names):
            return True
        # Some suites use the module `pytest` as their store, as in `pytest.token = ...`.
        return STORE_ATTR in operations and "pytest" in code.co_names and sets_attribute_of_pytest(function)
