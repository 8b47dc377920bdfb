"""Finds tests that leave something changed which is no variable of the project: a library's setting, a module's first import, a cache.

As with `leaks`, a later test may fail in pytest because of that, and would pass in another process.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from functools import cache
from importlib.machinery import PathFinder
from typing import TYPE_CHECKING

from muster_pytest import changes, environment, limits, paths, settings, state, stores
from muster_pytest.late_imports import IMPORT, Imported, paths_of
from muster_pytest.leaks import is_same_class

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType, FunctionType

    from muster_pytest.callees import Callees
    from muster_pytest.surroundings import Test

PATCHES = frozenset(("patch", "setattr", "setenv", "setitem"))


def coupled(tests: list[Test], callees: Callees) -> Iterator[set[str]]:
    """Sets of files that must share a process. Takes one test of each function, in the listed order."""
    kinds: list[FirstImports | Caches | settings.Setting] = [FirstImports(), Caches(callees), *settings.used_by(tests, callees)]
    for kind in kinds:
        # By effect: the first and the latest test that has left it.
        writers: dict[object, tuple[Test, Test]] = {}
        files: dict[object, set[str]] = defaultdict(set)
        for test in tests:
            for effect in writers.keys() & kind.used_by(test) if writers else ():
                if others := [writer.file for writer in writers[effect] if not is_same_class(writer, test)]:
                    files[effect].update(others, [test.file])
            for effect in kind.left_by(test):
                writers[effect] = writers.get(effect, (test,))[0], test
        yield from (names for names in files.values() if len(names) <= limits.LEAK_FILES_MAX)


def has_name(functions: list[FunctionType], name: str) -> bool:
    return any(name in function.__code__.co_names for function in functions)


class FirstImports:
    """A module that only tests import keeps the environment of its first import, and what a test stores in it."""

    def left_by(self, test: Test) -> set[str]:
        codes = [function.__code__ for function in test.functions + test.around.preparing]
        importing = [code for code in codes if IMPORT in code.co_code[::2]]
        is_changed = importing and (any(map(prepares_import, codes)) or any(map(stores_in_import, importing)))
        return set().union(*map(new_modules, importing)) if is_changed else set()

    def used_by(self, test: Test) -> set[str]:
        functions = test.functions + test.around.functions
        if has_name(functions, "reload") or has_name(functions, "modules"):
            return set()
        return set().union(*(new_modules(each.__code__) for each in functions if IMPORT in each.__code__.co_code[::2]))


def prepares_import(code: CodeType) -> bool:
    names = set(code.co_names)
    changes_path = "syspath_prepend" in names or ({"sys", "path"} <= names and not names.isdisjoint(("insert", "append")))
    return changes_path or changes.sets_environment(code) or ("environ" in names and stores.STORE_SUBSCR in code.co_code[::2])


def stores_in_import(code: CodeType) -> bool:
    if not (changes.WRITES.intersection(code.co_code[::2]) and new_modules(code)):
        return False
    steps = paths.steps_of(code)
    uses = (use for use in paths.uses(steps, ()) if type(use.path[0]) is Imported and paths.CALL not in use.path)
    return any(any(changes.behind(use.path, steps, use.end, None)) for use in uses)


def new_modules(code: CodeType) -> set[str]:
    """The modules of the project that code imports by their full names, and that are not loaded yet."""
    steps = paths.steps_of(code)
    names = {step.argval for at, step in enumerate(steps) if step.opcode == IMPORT and not steps[at - 2].argval}
    for package, *members in paths_of(steps).values():
        if members and state.is_own_module(loaded := sys.modules.get(package)) and members[0] not in vars(loaded):
            names.add(f"{package}.{members[0]}")
    return {name for name in names if name not in sys.modules and may_be_own(name.partition(".")[0])}


@cache
def may_be_own(name: str) -> bool:
    """Also true for a module that is not found, because a test may add to `sys.path`."""
    if name in sys.modules:
        return state.is_own_module(sys.modules[name])
    origin = getattr(PathFinder.find_spec(name), "origin", None)
    return name not in sys.builtin_module_names and not (origin and environment.installed(origin))


class Caches:
    """A function with `functools.cache` keeps what a mock has returned."""

    def __init__(self, callees: Callees) -> None:
        self.callees = callees

    def left_by(self, test: Test) -> set[FunctionType]:
        cached = self.used_by(test)
        functions = test.functions + test.around.preparing
        # The decorators of `mock` set this attribute.
        patches = cached and (hasattr(test.item.obj, "patchings") or any(has_name(functions, name) for name in PATCHES))
        return cached if patches else set()

    def used_by(self, test: Test) -> set[FunctionType]:
        called = (callee for function in test.functions for callee, _ in self.callees.named_by(function).functions)
        cached = self.callees.cached.intersection(called) if self.callees.cached else set()
        return cached if cached and not has_name(test.functions + test.around.for_each, "cache_clear") else set()
