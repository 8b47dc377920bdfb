"""Notices tests that have prepared something in their process, which later tests may need."""

from __future__ import annotations

import os
import sys
from _thread import _count as _threads
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import chain, islice
from typing import Any

from muster_pytest import limits, singletons, state

# A variable of a module or class.
Global = tuple[Mapping[str, object], str]
# Tests may bind these names to something else.
_modules, _environ, _path = sys.modules, os.environ, sys.path
# By id, because comparing types may run code of the suite.
PLAIN = frozenset(map(id, (type(None), bool, defaultdict, *state.CONTAINERS)))


def is_unset(value: Any) -> bool:
    if id(type(value)) in PLAIN:
        return not value
    return singletons.is_cached(value) and not value.cache_info().currsize


@cache
def unset_globals() -> list[Global]:
    """A template looks once for all its runners. Each of them would copy the pages of every module."""
    spaces = [vars(module) for module in _modules.copy().values() if state.is_own_module(module)]
    unset = ((space, name) for space in spaces for name, value in space.copy().items() if is_unset(value) and str(name)[:2] != "__")
    return list(islice(chain(unset, *map(unset_in_classes, spaces)), limits.TRACED_GLOBALS_MAX))


def unset_in_classes(module: dict[str, object]) -> Iterator[Global]:
    """Only private attributes, such as `_instance`. Most others are settings."""
    for space in (state.space_of(value) for value in module.copy().values() if issubclass(type(value), type)):
        if type(home := space.get("__module__")) is str and home == module.get("__name__"):
            private = (name for name in list(space) if type(name) is str and name[:1] == "_" and name[:2] != "__")
            yield from ((space, name) for name in private if is_unset(space[name]))


class Traces:
    def __init__(self) -> None:
        # Globals of the project that no test has set yet. Holding their values would keep objects of tests alive.
        self.unset: list[Global] = []
        # The names of those that the last test has set.
        self.filled: list[str] = []
        self.begin(0)

    def watch_globals(self) -> None:
        self.unset = unset_globals()

    def counts(self, setups_s: float) -> tuple[float, ...]:
        return setups_s, len(_environ), len(_path), _threads(), len(self.unset)

    def begin(self, setups_s: float) -> None:
        """Call before a test. `setups_s` grows with each session fixture."""
        self.before, self.modules = self.counts(setups_s), len(_modules)

    def are_left(self, setups_s: float, has_failed: bool) -> bool:
        self.filled = [name for space, name in self.unset if not is_unset(space.get(name))]
        if self.filled:
            self.unset = [each for each in self.unset if is_unset(each[0].get(each[1]))]
        # pytest imports modules to show a failure.
        return self.counts(setups_s) != self.before or (len(_modules) != self.modules and not has_failed)
