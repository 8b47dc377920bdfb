"""The helper functions that a test calls by name. The code under test is left out: its caches would join all tests."""

from __future__ import annotations

import os
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable


class Callees:
    """Helpers are in a `conftest.py`, or in one of the `folders`, which have tests."""

    def __init__(self, folders: set[str]) -> None:
        self.folders = folders
        self.near: dict[str, bool] = {}
        self.direct: dict[FunctionType, list[FunctionType]] = {}

    def is_near(self, space: dict[str, object]) -> bool:
        file = space.get("__file__")
        if type(file) is not str:
            return False
        if file not in self.near:
            folder, name = os.path.split(file)
            self.near[file] = name == "conftest.py" or folder in self.folders
        return self.near[file]

    def called_by(self, function: FunctionType) -> list[FunctionType]:
        if function not in self.direct:
            space, names = function.__globals__, function.__code__.co_names
            values = [space[name] for name in names if name in space]
            modules = [vars(value) for value in values if type(value) is ModuleType and self.is_near(vars(value))]
            values += [module[name] for module in modules for name in names if name in module]
            self.direct[function] = [value for value in values if type(value) is FunctionType and self.is_near(value.__globals__)]
        return self.direct[function]

    def reached(self, functions: Iterable[FunctionType]) -> list[FunctionType]:
        """These functions, and then their helpers."""
        found = list(functions)
        for function in found:
            if len(found) >= limits.CALLEES_MAX:
                break
            found += [callee for callee in self.called_by(function) if callee not in found]
        return found
