"""The functions and objects of the project that a function names. Runs no code of the suite."""

from __future__ import annotations

import dis
import os
import sys
from types import CodeType, FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import environment, gathering, limits, state

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

IMPORT = dis.opmap["IMPORT_NAME"]
# A metaclass cannot intercept these.
bases_of, space_of = vars(type)["__mro__"].__get__, vars(type)["__dict__"].__get__
# By id, because comparing types may run code of the suite.
FUNCTIONS = frozenset(map(id, (FunctionType, staticmethod, classmethod, property)))


class Named(NamedTuple):
    # Each with the class or global object that its first argument is, or None.
    functions: list[tuple[FunctionType, object]]
    objects: list[object]


def names_of(code: CodeType) -> tuple[str, ...]:
    """Also those in its comprehensions and inner functions."""
    names = code.co_names
    for constant in code.co_consts:
        if type(constant) is CodeType:
            names = tuple(dict.fromkeys(names + names_of(constant)))
    return names


class Callees:
    """Helpers are in a `conftest.py`, or in one of the `folders`, which have tests. The rest of the project is the code under test."""

    def __init__(self, folders: set[str]) -> None:
        self.folders = folders
        self.near: dict[str, bool] = {}
        self.named: dict[FunctionType, Named] = {}
        # Both by the id of an object.
        self.members: dict[int, Mapping[str, object]] = {}
        self.plain: dict[int, FunctionType | None] = {}

    def is_near(self, function: FunctionType) -> bool:
        file = function.__globals__.get("__file__")
        if type(file) is not str:
            return False
        if file not in self.near:
            folder, name = os.path.split(file)
            self.near[file] = name == "conftest.py" or folder in self.folders
        return self.near[file]

    def members_of(self, value: object) -> Mapping[str, object]:
        """Of a module, a class, or the class of an object. Empty if that is not the project's."""
        if id(value) not in self.members:
            members: Mapping[str, object] = {}
            if type(value) is ModuleType:
                members = vars(value) if state.is_own_module(value) else {}
            elif not issubclass(type(value), type):
                members = self.members_of(type(value))
            else:
                for space in map(space_of, bases_of(value)):
                    module = space.get("__module__")
                    if type(module) is str and type(sys.modules.get(module)) is ModuleType and self.members_of(sys.modules[module]):
                        members = {**space, **members}
            self.members[id(value)] = members
        return self.members[id(value)]

    def function_of(self, value: Any) -> FunctionType | None:
        if id(value) not in self.plain:
            function = gathering.unwrap(value.fget if type(value) is property else value)
            is_own = function is not None and (self.is_near(function) or not environment.installed(function.__code__.co_filename))
            self.plain[id(value)] = function if is_own else None
        return self.plain[id(value)]

    def named_by(self, function: FunctionType) -> Named:
        if function in self.named:
            return self.named[function]
        code, space = function.__code__, function.__globals__
        names, own_class = names_of(code), space.get(function.__qualname__.rpartition(".")[0])
        # Each value with the object in which it was found.
        found: list[tuple[object, object]] = [(space[name], None) for name in names if name in space]
        if IMPORT in code.co_code[::2]:
            found += [(sys.modules[name], None) for name in names if name in sys.modules]
        if own_class is not None:
            found.append((own_class, None))
        named = self.named[function] = Named([], [])
        seen = set()
        for value, owner in found:
            if id(type(value)) in FUNCTIONS:
                if plain := self.function_of(value):
                    is_bound = type(value) is classmethod or (type(value) is FunctionType and not issubclass(type(owner), state.SPACES))
                    named.functions.append((plain, owner if is_bound else None))
            elif id(value) not in seen:
                seen.add(id(value))
                named.objects.append(value)
                if members := self.members_of(value):
                    found += [(members[name], value) for name in names if name in members]
                    if "__init__" in members and value is not own_class and issubclass(type(value), type):
                        found.append((members["__init__"], None))
        return named

    def reached(self, functions: Iterable[FunctionType]) -> list[FunctionType]:
        """These functions, and then their helpers."""
        found = list(functions)
        for function in found:
            if len(found) >= limits.CALLEES_MAX:
                break
            for callee, _ in self.named_by(function).functions:
                if self.is_near(callee) and callee not in found:
                    found.append(callee)
        return found
