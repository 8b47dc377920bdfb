"""The functions and objects of the project that a function names. Runs no code of the suite."""

from __future__ import annotations

import inspect
import os
import sys
from types import CodeType, FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import environment, gathering, limits, paths, singletons, state
from muster_pytest.late_imports import IMPORT, packages_of, resolved, root_of
from muster_pytest.routes import Routes
from muster_pytest.singletons import Singleton

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# By id, because comparing types may run code of the suite.
FUNCTIONS = frozenset(map(id, (FunctionType, staticmethod, classmethod, property, singletons.CACHED)))


class Named(NamedTuple):
    # Each with the class or global object that its first argument is, or None.
    functions: list[tuple[FunctionType, object]]
    objects: list[object]
    # The handlers of its requests that may change something. They are among the functions, too.
    handlers: list[FunctionType]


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
        # All three by the id of an object.
        self.members: dict[int, Mapping[str, object]] = {}
        self.plain: dict[int, FunctionType | None] = {}
        self.singletons: dict[int, Singleton | None] = {}
        self.results: dict[FunctionType, object] = {}
        # The functions with a cache that were met so far.
        self.cached: set[FunctionType] = set()
        self.routes = Routes()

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
            elif type(value) is Singleton:
                members = self.members_of(value.kind)
            elif not issubclass(type(value), type):
                members = self.members_of(type(value))
            else:
                for space in map(state.space_of, state.bases_of(value)):
                    module = space.get("__module__")
                    if type(module) is str and type(sys.modules.get(module)) is ModuleType and self.members_of(sys.modules[module]):
                        members = {**space, **members}
            self.members[id(value)] = members
        return self.members[id(value)]

    def function_of(self, value: Any) -> FunctionType | None:
        if id(value) not in self.plain:
            inner = value.__wrapped__ if singletons.is_cached(value) else value
            function = gathering.unwrap(inner.fget if type(inner) is property else inner)
            is_own = function is not None and (self.is_near(function) or not environment.installed(function.__code__.co_filename))
            self.plain[id(value)] = function if is_own else None
            if function is not None and inner is not value:
                self.cached.add(function)
        return self.plain[id(value)]

    def singleton_of(self, value: object, owner: object) -> Singleton | None:
        """What a call of the value without arguments gives, if that is always the same object. The value was found in `owner`."""
        if id(value) not in self.singletons:
            self.singletons[id(value)] = self.find_singleton(value, owner)
        return self.singletons[id(value)]

    def find_singleton(self, value: object, owner: object) -> Singleton | None:
        if issubclass(type(value), type):
            new = self.function_of(self.members_of(value).get("__new__"))
            call = self.function_of(self.members_of(type(value)).get("__call__"))
            is_one = (new and singletons.keeps_instance(new.__code__)) or (call and singletons.keeps_instances(call.__code__))
            return Singleton(value) if is_one else None
        getter = self.function_of(value) if id(type(value)) in FUNCTIONS else None
        if getter is None:
            return None
        code = getter.__code__
        if type(value) is classmethod:
            return Singleton(owner) if code.co_argcount == 1 and singletons.keeps_instance(code) else None
        if not (singletons.returns_global(code) or (singletons.is_cached(value) and not code.co_argcount)):
            return None
        named = map(getter.__globals__.get, code.co_names)
        return Singleton(next((each for each in named if type(each) is not ModuleType and self.members_of(each)), None))

    def follow(self, value: object, path: paths.Path) -> list[object]:
        """The value, and each object along a path that goes on from it. Ends with None where it leads nowhere, or with a singleton."""
        found = [value]
        for name in path:
            if found[-1] is None or type(found[-1]) is Singleton:
                break
            owner = found[-2] if len(found) > 1 else None
            if name == paths.CALL:
                found.append(self.singleton_of(found[-1], owner))
            else:
                found.append(resolved(name, inspect.getattr_static(found[-1], name, None)))
        return found

    def result_of(self, function: FunctionType) -> object:
        """The global object or the singleton that a function gives; None if there is none."""
        if function not in self.results:
            path = paths.result_of(function.__code__)
            self.results[function] = self.follow(root_of(function, path[0]), path[1:])[-1] if path else None
        return self.results[function]

    def changes_class(self, method: FunctionType, owner: object) -> bool:
        """Whether a method may reach a container of its class through `self`, because `__init__` makes no other."""
        members = self.members_of(owner)
        names = [name for name in method.__code__.co_names if issubclass(type(members.get(name)), state.CONTAINERS)]
        init = self.function_of(members.get("__init__")) if names else None
        return bool(names) and (init is None or not set(init.__code__.co_names).issuperset(names))

    def named_by(self, function: FunctionType) -> Named:
        if function in self.named:
            return self.named[function]
        code, space = function.__code__, function.__globals__
        names, own_class = names_of(code), space.get(function.__qualname__.rpartition(".")[0])
        # Each value with the object in which it was found.
        found: list[tuple[object, object]] = [(resolved(name, space[name]), None) for name in names if name in space]
        if IMPORT in code.co_code[::2]:
            found += [(sys.modules[name], None) for name in (*names, *packages_of(function)) if name in sys.modules]
        if own_class is not None:
            found.append((own_class, None))
        named = self.named[function] = Named([], [], [])
        for route in self.routes.requested_by(code) if self.is_near(function) else ():
            if handler := self.function_of(route.handler):
                named.functions.append((handler, None))
                if route.methods != {"get"} and handler not in named.handlers and not self.is_near(handler):
                    named.handlers.append(handler)
        seen = set()
        for value, owner in found:
            if id(type(value)) in FUNCTIONS:
                if plain := self.function_of(value):
                    named.functions.append((plain, owner if self.is_bound(value, owner) else None))
                    if singleton := self.singleton_of(value, owner):
                        found.append((singleton, None))
            elif id(value) not in seen:
                seen.add(id(value))
                named.objects.append(value)
                if members := self.members_of(value):
                    found += [(resolved(name, members[name]), value) for name in names if name in members]
                    if value is not own_class and issubclass(type(value), type):
                        found += [(each, None) for each in (members.get("__init__"), self.singleton_of(value, None)) if each is not None]
        return named

    def is_bound(self, value: object, owner: object) -> bool:
        """Whether the first argument of a function that was found in `owner` outlives the call."""
        if type(value) is not FunctionType:
            return type(value) is classmethod
        return self.changes_class(value, owner) if issubclass(type(owner), type) else not issubclass(type(owner), ModuleType)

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
