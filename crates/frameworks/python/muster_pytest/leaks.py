"""Finds tests that leave a variable changed which a later test uses, also through helpers and fixtures.

In pytest the later test may fail because of that. In another process it would pass, and passes are not checked.
"""

from __future__ import annotations

import inspect
import os
import re
from collections import defaultdict
from types import ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from muster_pytest import changes, gathering, limits, state, stores
from muster_pytest.callees import Callees
from muster_pytest.changes import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from types import FunctionType

AROUND = ("setUp", "tearDown", "setup_method", "teardown_method", "setup_function", "teardown_function")
WORD = re.compile(r"\w+")
GENERATORS = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
NO_ARGUMENTS: frozenset[str] = frozenset()


class Variable(NamedTuple):
    # The id of an object, of a module's globals, or of the definition of a fixture.
    owner: int
    # Empty for all of a container.
    key: str


class Test(NamedTuple):
    item: pytest.Function
    # A `FunctionType`; mypy would take that for a method.
    function: Any
    file: str


Changed = dict[Variable, list[Kind]]


def identity(value: object) -> int:
    return id(vars(value) if type(value) is ModuleType else value)


def is_undone(kinds: list[Kind]) -> bool:
    return len(kinds) > 1 and (kinds[-1] is Kind.SET or kinds[-1] is not kinds[0])


def fixtures_of(test: Test) -> dict[str, Any]:
    return {name: definitions[-1] for name, definitions in test.item._fixtureinfo.name2fixturedefs.items()}


class Leaks:
    """Takes one test of each function, in the listed order."""

    def __init__(self, tests: list[Test]) -> None:
        self.tests = tests
        self.callees = Callees({str(path.parent) for path in {test.item.path for test in tests}})
        self.changes: dict[tuple[FunctionType, frozenset[str]], list[changes.Change]] = {}
        self.mentions: dict[FunctionType, tuple[set[str], set[int]]] = {}
        self.plain: dict[int, list[FunctionType]] = {}

    def coupled(self) -> Iterator[set[str]]:
        """Sets of files that must share a process."""
        # By owner and key: the first test of each file that has left the variable changed.
        left: dict[int, dict[str, dict[str, Test]]] = defaultdict(lambda: defaultdict(dict))
        across: dict[Variable, set[str]] = defaultdict(set)
        for test in self.tests:
            own = self.changed_by(test, [test.function, *self.preparing(test)])
            used = list(self.used_by(test, left)) if left else []
            reset = self.changed_by(test, self.surrounding(test)) if own or used else {}
            for variable in used:
                whole, writers = variable._replace(key=""), left[variable.owner][variable.key]
                if variable in reset or whole in reset or any(own.get(each, [None])[0] is Kind.SET for each in (variable, whole)):
                    continue
                if test.file in writers and not is_same_class(writers[test.file], test):
                    yield {test.file}
                # Many files add to a counter or a log, and do not care what it holds.
                if variable not in own and len(across[variable]) <= limits.LEAK_FILES_MAX:
                    across[variable].update(writers, [test.file])
            for variable, kinds in own.items():
                if not (is_undone(kinds) or variable in reset or variable._replace(key="") in reset):
                    left[variable.owner][variable.key].setdefault(test.file, test)
        yield from (files for files in across.values() if 1 < len(files) <= limits.LEAK_FILES_MAX)

    def function_of(self, fixture: Any) -> list[FunctionType]:
        """Empty unless the fixture is the suite's own, and runs for each test."""
        if id(fixture) not in self.plain:
            function = gathering.unwrap(fixture.func) if fixture.scope == "function" else None
            self.plain[id(fixture)] = [function] if function and self.callees.is_near(function.__globals__) else []
        return self.plain[id(fixture)]

    def preparing(self, test: Test) -> list[FunctionType]:
        """The fixtures that a test asks for, and that have no teardown."""
        info = test.item._fixtureinfo
        asked = (each for name in info.argnames for last in info.name2fixturedefs.get(name, ())[-1:] for each in self.function_of(last))
        return [each for each in asked if not (each.__code__.co_flags & GENERATORS or "addfinalizer" in each.__code__.co_names)]

    def surrounding(self, test: Test) -> list[FunctionType]:
        """Its other fixtures. They probably reset what they change."""
        owner, preparing = getattr(test.item.parent, "obj", None), self.preparing(test)
        fixtures = [each for fixture in fixtures_of(test).values() for each in self.function_of(fixture) if each not in preparing]
        return [*fixtures, *filter(None, (gathering.unwrap(getattr(owner, name, None)) for name in AROUND))]

    def changed_by(self, test: Test, functions: list[FunctionType]) -> Changed:
        shared = {name: fixture for name, fixture in fixtures_of(test).items() if fixture.scope not in ("function", "class")}
        found: Changed = defaultdict(list)
        # Fixtures run before the test.
        for function in reversed(self.callees.reached(functions)):
            arguments = frozenset(shared.keys() & stores.arguments_of(function.__code__)) if shared else NO_ARGUMENTS
            if (function, arguments) not in self.changes:
                self.changes[function, arguments] = changes.of(function, arguments)
            for path, key, kind in self.changes[function, arguments]:
                if path and path[0] in arguments:
                    # For a database of the session, a method such as `add` says little.
                    owner = id(shared[path[0]]) if key or shared[path[0]].scope == "module" or kind is Kind.SET else 0
                else:
                    owner = global_owner(function, path, key)
                if owner:
                    found[Variable(owner, key)].append(kind)
        return dict(found)

    def used_by(self, test: Test, left: dict[int, dict[str, dict[str, Test]]]) -> Iterator[Variable]:
        fixtures = fixtures_of(test).values()
        functions = self.callees.reached([test.function, *(each for fixture in fixtures for each in self.function_of(fixture))])
        for function in functions:
            if function not in self.mentions:
                self.mentions[function] = mentions(stores.words_of(function.__code__), function.__globals__)
        found = [*map(self.mentions.__getitem__, functions)]
        found += [mentions(set(WORD.findall(text)), test.function.__globals__) for text in conditions(test.item)]
        of_fixtures = left.keys() & map(id, fixtures)
        for words, owners in found:
            for owner in (left.keys() & owners) | of_fixtures:
                yield from (Variable(owner, key) for key in left[owner].keys() & words)


def is_same_class(one: Test, other: Test) -> bool:
    """A class stays in one process anyway."""
    return one.item.parent is other.item.parent and isinstance(one.item.parent, pytest.Class)


def global_owner(function: FunctionType, path: tuple[str, ...], key: str) -> int:
    """0 if the path leads nowhere, or a method such as `add` is not that of a container. Runs no code of the suite."""
    if not path:
        return id(function.__globals__)
    owner = function.__globals__.get(path[0])
    for name in path[1:]:
        owner = inspect.getattr_static(owner, name, None)
    return identity(owner) if owner is not None and (key or issubclass(type(owner), state.CONTAINERS)) else 0


def mentions(words: set[str], space: dict[str, object]) -> tuple[set[str], set[int]]:
    """The keys and the owners that code with these words may use."""
    values = [space[word] for word in space.keys() & words]
    inner = [vars(value) for value in values if type(value) in state.SPACES]
    values += [each[word] for each in inner for word in each.keys() & words]
    if "getenv" in words:
        values.append(os.environ)
    return words | {""}, {id(space), *map(identity, values)}


def conditions(item: pytest.Item) -> Iterable[str]:
    """Conditions in a string are evaluated just before the test."""
    marks = (mark for mark in item.iter_markers() if mark.name in ("skipif", "xfail"))
    return (text for mark in marks for text in (*mark.args, mark.kwargs.get("condition")) if type(text) is str)
