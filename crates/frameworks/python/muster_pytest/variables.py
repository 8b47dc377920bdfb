"""The variables that tests change and use, also through the functions that they call."""

from __future__ import annotations

import os
import sys
from collections import defaultdict
from types import ModuleType
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import changes, gathering, limits, paths, state, stores
from muster_pytest.changes import Kind
from muster_pytest.late_imports import IMPORT, Imported, root_of
from muster_pytest.singletons import Singleton

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from types import FunctionType

    from muster_pytest.callees import Callees
    from muster_pytest.surroundings import Around

NO_ARGUMENTS: frozenset[str] = frozenset()


class Variable(NamedTuple):
    # The id of an object, of a module's globals, or of the definition of a fixture.
    owner: int
    # Empty for all of an object.
    key: str


Changed = dict[Variable, list[Kind]]


def identity(value: object) -> int:
    return id(vars(value) if type(value) is ModuleType else value)


class Writes:
    def __init__(self, callees: Callees) -> None:
        self.callees = callees
        self.changes: dict[tuple[FunctionType, frozenset[str]], list[changes.Change]] = {}
        self.setters: dict[tuple[FunctionType, int], list[tuple[Variable, Kind]]] = {}
        # By the id of a container in an object of an installed package, as in `app.dependency_overrides`: the id of that object.
        self.holders: dict[int, int] = {}
        self.handlers: dict[FunctionType, list[tuple[Variable, Kind]]] = {}
        # What handlers of requests change. It is the application's data, so a test that adds to it may also count it.
        self.data: set[Variable] = set()

    def of(self, functions: list[FunctionType], around: Around) -> Changed:
        """Takes functions with their helpers behind them."""
        found: Changed = {}
        for function in reversed(functions):
            for variable, kind in self.of_function(function, around):
                if kind is Kind.RESET:
                    for part in (each for each in found if each.owner == variable.owner and each.key):
                        found[part].append(kind)
                found.setdefault(variable, []).append(kind)
        return found

    def of_function(self, function: FunctionType, around: Around) -> Iterator[tuple[Variable, Kind]]:
        named, shared = self.callees.named_by(function), around.shared
        for callee, bound in named.functions:
            if callee in named.handlers:
                yield from self.of_handler(callee)
                continue
            if (callee, id(bound)) not in self.setters:
                self.setters[callee, id(bound)] = self.of_setter(callee, bound)
            yield from self.setters[callee, id(bound)]
        arguments = around.lasting & stores.arguments_of(function.__code__) if around.lasting else NO_ARGUMENTS
        if (function, arguments) not in self.changes:
            self.changes[function, arguments] = changes.of(function, arguments, named.objects)
        for change in self.changes[function, arguments]:
            path, key, kind = change
            if not (path and path[0] in arguments) or type(path[0]) is Imported:
                yield from self.of_global(function, change)
            elif path[0] in around.aliases:
                yield from self.of_object(around.aliases[path[0]], change)
            # For a database of the session, a method such as `add` says little.
            elif paths.CALL not in path and (key or shared[path[0]].scope == "module" or kind is Kind.SET):
                yield Variable(id(shared[path[0]]), key), kind

    def of_handler(self, handler: FunctionType) -> list[tuple[Variable, Kind]]:
        """Also what the functions change that it calls, whatever they return."""
        if handler not in self.handlers:
            called = [(handler, None), *self.callees.named_by(handler).functions]
            found = [change for function, bound in called for change in self.of_setter(function, bound, is_procedure=True)]
            # A second change would seem to undo the first.
            self.handlers[handler] = list(dict(reversed(found)).items())
            self.data.update(variable for variable, _ in found)
        return self.handlers[handler]

    def of_setter(self, function: FunctionType, bound: object, is_procedure: bool = False) -> list[tuple[Variable, Kind]]:
        """Other code under test is left out: its caches would join all tests."""
        code, is_helper = function.__code__, self.callees.is_near(function)
        is_procedure = is_procedure or changes.is_procedure(code)
        if (is_helper and bound is None) or not (is_procedure or changes.adds_to_container(code)):
            return []
        itself = code.co_varnames[:1] if bound is not None else ()
        # A new object has only the containers of its class in common with others.
        is_new = itself == ("self",) and issubclass(type(bound), type)
        found = []
        for change in changes.of(function, frozenset(itself), self.callees.named_by(function).objects):
            if change.key and not is_procedure:
                continue
            if itself and change.path[:1] == itself:
                name = (*change.path, change.key)[1]
                is_common = len(change.path) > 1 and issubclass(type(self.callees.members_of(bound).get(name)), state.CONTAINERS)
                if paths.CALL not in change.path and (is_common or not is_new):
                    found.append((Variable(id(bound), name), change.kind))
            elif not is_helper:
                found += self.of_global(function, change)
        return found

    def of_global(self, function: FunctionType, change: changes.Change) -> Iterable[tuple[Variable, Kind]]:
        if not change.path:
            return [(Variable(id(function.__globals__), change.key), change.kind)]
        root = root_of(function, change.path[0])
        return self.of_object(sys.modules.get(change.path[0]) if root is None and change.kind is Kind.PATCH else root, change)

    def of_object(self, root: object, change: changes.Change) -> Iterator[tuple[Variable, Kind]]:
        """Nothing if the path leads nowhere, or a method such as `add` is not that of a container. Runs no code of the suite."""
        path, key, kind = change
        *outer, owner = self.callees.follow(root, path[1:])
        if type(owner) is Singleton:
            names = path[len(outer) + 1 :]
            if paths.CALL not in names:
                yield Variable(id(owner), (*names, key)[0]), kind
        elif kind is Kind.RELOAD:
            if type(owner) is ModuleType:
                yield Variable(identity(owner), ""), Kind.SET
        elif issubclass(type(owner), state.CONTAINERS):
            if outer and state.fields_of(outer[-1]) and not self.callees.members_of(outer[-1]):
                self.holders[id(owner)] = id(outer[-1])
            yield Variable(id(owner), key), kind
        elif owner is not None and key:
            yield Variable(identity(owner), key), kind
            if kind is Kind.SET and issubclass(type(replaced := state.fields_of(owner).get(key)), state.CONTAINERS):
                yield Variable(id(replaced), ""), Kind.RESET


class Reads:
    """Looks only for the given variables. Few functions use one, so the others must cost little."""

    def __init__(self, callees: Callees, variables: Iterable[Variable], holders: dict[int, int]) -> None:
        self.callees = callees
        self.owned: dict[int, list[Variable]] = defaultdict(list)
        # The code of installed packages is not read, so each use of such an object counts for the variables in it.
        self.held: dict[int, set[Variable]] = defaultdict(set)
        for variable in variables:
            self.owned[variable.owner].append(variable)
            if variable.owner in holders:
                self.held[holders[variable.owner]].add(variable)
        modules = (module for module in sys.modules.copy().values() if type(module) is ModuleType)
        self.owned.update({id(module): self.owned[id(vars(module))] for module in modules if id(vars(module)) in self.owned})
        self.ways: dict[int, list[tuple[str, Variable]]] = {}
        # By the number of calls that are followed.
        self.known: list[dict[FunctionType, set[Variable]]] = [{} for _ in range(limits.CALL_DEPTH_MAX + 1)]

    def of(self, function: FunctionType, depth: int) -> set[Variable]:
        found = self.known[depth].get(function)
        if found is None:
            named = self.callees.named_by(function)
            if depth:
                found = self.of(function, 0).copy()
                for callee, bound in named.functions:
                    found |= self.of(callee, depth - 1)
                    if id(bound) in self.owned:
                        found |= self.among([bound], gathering.names_in(callee.__code__))
            else:
                code = function.__code__
                environ = [os.environ] if "getenv" in code.co_names else []
                modules = [sys.modules] if id(sys.modules) in self.owned and IMPORT in code.co_code[::2] else []
                found = self.among([function.__globals__, *named.objects, *environ, *modules], gathering.names_in(code))
                found |= self.held_by(function)
            self.known[depth][function] = found
        return found

    def held_by(self, function: FunctionType) -> set[Variable]:
        """The variables in the objects that a function names, and in their attributes, as a test client has its application."""
        objects = self.callees.named_by(function).objects if self.held else []
        inner = (field for value in objects for field in state.fields_of(value).values())
        return {variable for value in (*objects, *inner) for variable in self.held.get(id(value), ())}

    def among(self, values: Iterable[object], words: Iterable[str]) -> set[Variable]:
        """What code with these words may use of the values, and of their members."""
        ways = []
        for value in values:
            if id(value) not in self.ways:
                self.ways[id(value)] = self.ways_from(value)
            ways += self.ways[id(value)]
        if not ways:
            return set()
        known = {"", *words}
        return {variable for member, variable in ways if member in known and variable.key in known}

    def ways_from(self, value: object) -> list[tuple[str, Variable]]:
        """The variables of an object, and those of its members with the member's name."""
        members = [("", value)]
        if type(value) in state.SPACES and not self.owned.keys().isdisjoint(map(id, vars(value).values())):
            members += vars(value).items()
        if value is os:
            members.append(("getenv", os.environ))
        return [(name, variable) for name, member in members for variable in self.owned.get(id(member), ())]
