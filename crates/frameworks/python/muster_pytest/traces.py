"""Notices tests that have prepared something in their process, which later tests may need."""

from __future__ import annotations

import os
import sys
from collections import defaultdict
from functools import cache
from itertools import islice

from muster_pytest import limits, state

# Tests may bind these names to something else.
_modules, _environ, _path = sys.modules, os.environ, sys.path
# By id, because comparing types may run code of the suite.
PLAIN = frozenset(map(id, (type(None), bool, defaultdict, *state.CONTAINERS)))


def is_unset(value: object) -> bool:
    return id(type(value)) in PLAIN and not value


@cache
def unset_globals() -> list[tuple[dict[str, object], str]]:
    """A template looks once for all its runners. Each of them would copy the pages of every module."""
    spaces = map(vars, filter(state.is_own_module, _modules.copy().values()))
    unset = ((space, name) for space in spaces for name, value in space.copy().items() if is_unset(value) and str(name)[:2] != "__")
    return list(islice(unset, limits.TRACED_GLOBALS_MAX))


class Traces:
    def __init__(self) -> None:
        # Globals of the project that no test has set yet. Holding their values would keep objects of tests alive.
        self.unset: list[tuple[dict[str, object], str]] = []
        self.begin(0)

    def watch_globals(self) -> None:
        self.unset = unset_globals()

    def counts(self, setups_s: float) -> tuple[float, ...]:
        return setups_s, len(_environ), len(_path), len(self.unset)

    def begin(self, setups_s: float) -> None:
        """Call before a test. `setups_s` grows with each session fixture."""
        self.before, self.modules = self.counts(setups_s), len(_modules)

    def are_left(self, setups_s: float, has_failed: bool) -> bool:
        self.unset = [each for each in self.unset if is_unset(each[0].get(each[1]))]
        # pytest imports modules to show a failure.
        return self.counts(setups_s) != self.before or (len(_modules) != self.modules and not has_failed)
