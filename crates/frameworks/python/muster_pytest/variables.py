"""The variables that tests change and use, also through the functions that they call."""

from __future__ import annotations

import inspect
import os
import sys
from collections import defaultdict
from types import ModuleType
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import changes, gathering, limits, state, stores
from muster_pytest.changes import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from types import FunctionType

    import pytest

    from muster_pytest.callees import Callees

NO_ARGUMENTS: frozenset[str] = frozenset()


class Variable(NamedTuple):
    # The id of an object, of a module's globals, or of the definition of a fixture.
    owner: int
    # Empty for all of an object.
    key: str


Changed = dict[Variable, list[Kind]]


def identity(value: object) -> int:
    return id(vars(value) if type(value) is ModuleType else value)


def global_owner(function: FunctionType, change: changes.Change) -> int:
    """0 if the path leads nowhere, or a method such as `add` is not that of a container. Runs no code of the suite."""
    if not change.path:
        return id(function.__globals__)
    root, *names = change.path
    owner = function.__globals__.get(root, sys.modules.get(root) if change.kind is Kind.PATCH else None)
    for name in names:
        owner = inspect.getattr_static(owner, name, None)
    return identity(owner) if owner is not None and (change.key or issubclass(type(owner), state.CONTAINERS)) else 0


class Writes:
    def __init__(self, callees: Callees) -> None:
        self.callees = callees
        self.changes: dict[tuple[FunctionType, frozenset[str]], list[changes.Change]] = {}
        self.setters: dict[tuple[FunctionType, int], list[tuple[Variable, Kind]]] = {}

    def of(self, functions: list[FunctionType], shared: dict[str, pytest.FixtureDef[object]]) -> Changed:
        """Takes functions with their helpers behind them, and the fixtures whose values outlive a test."""
        found: Changed = {}
        for function in reversed(functions):
            for variable, kind in self.of_function(function, shared):
                found.setdefault(variable, []).append(kind)
        return found

    def of_function(self, function: FunctionType, shared: dict[str, pytest.FixtureDef[object]]) -> Iterator[tuple[Variable, Kind]]:
        for callee, bound in self.callees.named_by(function).functions:
            if (callee, id(bound)) not in self.setters:
                self.setters[callee, id(bound)] = self.of_setter(callee, bound)
            yield from self.setters[callee, id(bound)]
        arguments = frozenset(shared.keys() & stores.arguments_of(function.__code__)) if shared else NO_ARGUMENTS
        if (function, arguments) not in self.changes:
            self.changes[function, arguments] = changes.of(function, arguments)
        for change in self.changes[function, arguments]:
            path, key, kind = change
            if path and path[0] in arguments:
                # For a database of the session, a method such as `add` says little.
                owner = id(shared[path[0]]) if key or shared[path[0]].scope == "module" or kind is Kind.SET else 0
            else:
                owner = global_owner(function, change)
            if owner:
                yield Variable(owner, key), kind

    def of_setter(self, function: FunctionType, bound: object) -> list[tuple[Variable, Kind]]:
        """Other code under test is left out: its caches would join all tests."""
        code, is_helper = function.__code__, self.callees.is_near(function)
        if (is_helper and bound is None) or not changes.is_procedure(code):
            return []
        itself = code.co_varnames[:1] if bound is not None else ()
        found = []
        for change in changes.of(function, frozenset(itself)):
            if itself and change.path[:1] == itself:
                found.append((Variable(id(bound), (*change.path, change.key)[1]), change.kind))
            elif not is_helper and (owner := global_owner(function, change)):
                found.append((Variable(owner, change.key), change.kind))
        return found


class Reads:
    """Looks only for the given variables. Few functions use one, so the others must cost little."""

    def __init__(self, callees: Callees, variables: Iterable[Variable]) -> None:
        self.callees = callees
        self.owned: dict[int, list[Variable]] = defaultdict(list)
        for variable in variables:
            self.owned[variable.owner].append(variable)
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
                environ = [os.environ] if "getenv" in function.__code__.co_names else []
                found = self.among([function.__globals__, *named.objects, *environ], gathering.names_in(function.__code__))
            self.known[depth][function] = found
        return found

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
