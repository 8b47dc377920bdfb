"""Guesses from the code of tests how they use a database: whether their setups reset it, and which other tests need it too."""

from __future__ import annotations

import enum
import re
import sys
from traceback import walk_stack
from types import ModuleType
from typing import TYPE_CHECKING

import pytest

from muster_pytest import gathering, limits
from muster_pytest.callees import Callees
from muster_pytest.surroundings import FOR_ALL, FOR_EACH

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from types import FunctionType

# A plain `clear` or `flush` is left out: those are mostly for FastAPI's overrides and SQLAlchemy's session.
RESETTING = re.compile(
    r"drop|delete|truncate|flush_?(db|all)|roll_?back|reset|clear_|clean|wipe|purge|remove|unlink|rmtree|recreate|restore|downgrade",
    re.IGNORECASE,
)


class Reset(enum.Enum):
    NEVER = enum.auto()
    ONCE = enum.auto()
    # For each test, class or file.
    OFTEN = enum.auto()


def one_for_each_function(tests: Iterable[object]) -> Iterable[pytest.Function]:
    return {id(test._fixtureinfo): test for test in tests if isinstance(test, pytest.Function)}.values()


class DataUsers:
    def __init__(self, tests: Iterable[object]) -> None:
        files = {getattr(test, "path", None) for test in tests}
        self.callees = Callees({str(file.parent) for file in files if file is not None})

    def reset_by(self, item: pytest.Item) -> Reset:
        found = {is_once for function, is_once in self.setups_of(item) if self.resets(function)}
        return Reset.OFTEN if False in found else Reset.ONCE if found else Reset.NEVER

    def setups_of(self, item: pytest.Item) -> Iterator[tuple[FunctionType, bool]]:
        """Its fixtures, setups and teardowns, and whether each runs once for many files. pytest's own know no database."""
        for definitions in getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {}).values():
            for fixture in definitions:
                function = gathering.unwrap(fixture.func)
                if function is not None and not str(function.__module__).startswith("_pytest."):
                    yield function, fixture.scope in ("session", "package")
        for node in filter(None, (item.getparent(pytest.Class), item.getparent(pytest.Module))):
            members = self.callees.members_of(vars(node).get("_obj"))
            functions = (self.callees.function_of(members[name]) for name in FOR_EACH + FOR_ALL if name in members)
            yield from ((function, False) for function in functions if function is not None)

    def resets(self, setup: FunctionType) -> bool:
        """Of the code under test, only the first call is read, without inner functions: those may be routes that delete."""
        helpers = self.callees.reached([setup])
        words = [word for helper in helpers for word in gathering.names_in(helper.__code__) if word != helper.__doc__]
        for called in {function for helper in helpers for function, _ in self.callees.named_by(helper).functions}:
            code = called.__code__
            words += [word for word in (*code.co_names, *code.co_consts) if type(word) is str and word != called.__doc__]
        return any(map(RESETTING.search, words))

    def has_similar(self, item: pytest.Item, candidates: Iterable[object], without_data: Iterable[object]) -> bool:
        """Whether one of the candidates shares something with the test that is connecting, which none `without_data` has used."""
        signs = self.used_by(item) | {frame.f_code for frame, _ in walk_stack(sys._getframe())}
        for other in one_for_each_function(without_data):
            signs -= self.reached_by(other)
        return any(not signs.isdisjoint(self.reached_by(other)) for other in one_for_each_function(candidates))

    def reached_by(self, item: pytest.Item) -> set[object]:
        """What it uses, and the code that those functions call."""
        reached, function = self.used_by(item), gathering.function_of(item)
        functions = set(self.callees.reached([function] if function else []))
        for _ in range(limits.CALL_DEPTH_MAX):
            functions = {called for each in functions for called, _ in self.callees.named_by(each).functions}
            reached.update(each.__code__ for each in functions)
        return reached

    def used_by(self, item: pytest.Item) -> set[object]:
        """The names of the suite's fixtures, the project's functions, and the classes of global objects such as a client."""
        callees, function = self.callees, gathering.function_of(item)
        used: set[object] = {setup.__name__ for setup, _ in self.setups_of(item) if callees.function_of(setup)}
        for named in map(callees.named_by, callees.reached([function] if function else [])):
            kinds = (type(each) for each in named.objects if not issubclass(type(each), (type, ModuleType)))
            used.update(id(kind) for kind in kinds if kind.__module__ != "builtins")
            used.update(called.__code__ for called, _ in named.functions)
        return used
