"""Calls `__del__` of the objects that tests have left alive. Python would when it frees them at its exit, which a runner skips.

Objects that a runner has inherited belong to the template: their finalizers could stop a server that other runners still need.
"""

from __future__ import annotations

import gc
import sys
import traceback
from itertools import compress, islice
from types import FunctionType, ModuleType
from typing import Any

from muster_pytest import limits, state
from muster_pytest.heap import Heap

# Tests may replace these.
_referents, _modules = gc.get_referents, sys.modules
# Finalizers of the standard library that save data. Its others only warn, or `closing` does their work.
SAVING = ("shelve", "dbm.dumb")
# By id, because comparing types may run code of the suite. Through the first two, any object reaches all others.
SHARED = frozenset(map(id, (FunctionType, ModuleType)))
SIZED = frozenset(map(id, (tuple, *state.CONTAINERS)))


def has_finalizer(value: object) -> bool:
    return issubclass(type(value), type) and type(state.space_of(value).get("__del__")) is FunctionType


def held_by(holder: object, others: set[int]) -> int:
    """How many of these objects the holder refers to, directly or through its attributes and containers."""
    near: list[Any] = [holder]
    seen = {id(holder)}
    for each in islice(near, limits.FINALIZER_OBJECTS_MAX):
        is_large = id(type(each)) in SIZED and len(each) > limits.FINALIZER_OBJECTS_MAX
        if not (is_large or id(type(each)) in SHARED or issubclass(type(each), type)):
            new = {id(part): part for part in _referents(each) if id(part) not in seen}
            seen.update(new)
            near += new.values()
    return len(seen & others)


class Finalizers:
    """Knows the classes in the project's own modules. Most have no finalizer, and then no pass over all objects is needed."""

    def __init__(self) -> None:
        self.modules: set[str] = set()
        # Only ids: a test may expect that an object ends when its last name is deleted.
        self.classes: set[int] = set()
        self.inherited: set[int] = set()

    def alive(self) -> list[Any]:
        for name in _modules.copy().keys() - self.modules:
            self.modules.add(name)
            module = _modules.get(name)
            if state.is_own_module(module) or (name in SAVING and type(module) is ModuleType):
                defined = (value for value in vars(module).copy().values() if has_finalizer(value))
                self.classes.update(id(kind) for kind in defined if state.space_of(kind).get("__module__") == name)
        if not self.classes:
            return []
        heap = Heap.now()
        # `issubclass` would ask metaclasses of the suite.
        kinds = dict(zip(map(id, heap.types), heap.types))
        wanted = {key for key, kind in kinds.items() if any(map(self.is_known, state.bases_of(kind)))}
        return [*compress(heap.objects, map(wanted.__contains__, map(id, heap.types)))]

    def is_known(self, kind: type) -> bool:
        # Another class may have the id of one that was freed.
        return id(kind) in self.classes and has_finalizer(kind)

    def leave_to_template(self) -> None:
        """Call before a fork."""
        self.inherited = set(map(id, self.alive()))

    def run(self) -> None:
        """An object ends before its parts, as in Python. An error is shown, and fails nothing."""
        own = [each for each in self.alive() if id(each) not in self.inherited]
        ids = set(map(id, own))
        for each in sorted(own, key=lambda each: -held_by(each, ids)):
            try:
                type(each).__del__(each)
            except BaseException:  # noqa: BLE001 - Python ignores the same errors.
                sys.stderr.write(f"Exception ignored in {type(each).__qualname__}.__del__:\n{traceback.format_exc()}")
