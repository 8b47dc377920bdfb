"""The suite's own setups, teardowns and fixtures of a test."""

from __future__ import annotations

import dis
import inspect
import re
from typing import TYPE_CHECKING, NamedTuple

import pytest

if TYPE_CHECKING:
    from types import FunctionType

    from muster_pytest.callees import Callees

FOR_EACH = ("setUp", "asyncSetUp", "setup_method", "setup_function", "tearDown", "asyncTearDown", "teardown_method", "teardown_function")
FOR_ALL: tuple[str, ...] = ("setUpClass", "setup_class", "setUpModule", "setup_module")
FOR_ALL += ("tearDownClass", "teardown_class", "tearDownModule", "teardown_module")
CLEANUPS = frozenset(("addfinalizer", "addCleanup", "addAsyncCleanup", "addClassCleanup", "addModuleCleanup"))
GENERATORS = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
YIELD = bytes([dis.opmap["YIELD_VALUE"]])
# A teardown has at least one of these operations.
ACTIONS = frozenset(code for name, code in dis.opmap.items() if re.match("LOAD_(GLOBAL|FAST|DEREF)|STORE_|WITH_", name))


def may_clean_up(function: FunctionType) -> bool:
    code = function.__code__
    if "teardown" in code.co_name.lower() or not CLEANUPS.isdisjoint(code.co_names):
        return True
    return not ACTIONS.isdisjoint(code.co_code[::2].partition(YIELD)[2])


class Around:
    """Tests of one class or module with the same fixtures share this."""

    def __init__(self, item: pytest.Function, callees: Callees) -> None:
        info = item._fixtureinfo
        fixtures = {name: definitions[-1] for name, definitions in info.name2fixturedefs.items()}
        self.shared = {name: fixture for name, fixture in fixtures.items() if fixture.scope not in ("function", "class")}
        # The values of other fixtures that outlive a test, such as a global.
        self.aliases: dict[str, object] = {}
        # Fixtures that the test asks for, and that have no teardown. They count as a part of the test.
        self.preparing: list[FunctionType] = []
        # What else runs for each test. It probably resets what it changes.
        self.for_each: list[FunctionType] = []
        # What runs once for several tests.
        self.for_all: list[FunctionType] = []
        for name, fixture in fixtures.items():
            function = callees.function_of(fixture.func)
            if function is None or not callees.is_near(function):
                continue
            if name in info.argnames and name not in self.shared and (value := callees.result_of(function)) is not None:
                self.aliases[name] = value
            if fixture.scope != "function":
                self.for_all.append(function)
            elif name in info.argnames and not function.__code__.co_flags & GENERATORS and not may_clean_up(function):
                self.preparing.append(function)
            else:
                self.for_each.append(function)
        for node in filter(None, (item.getparent(pytest.Class), item.getparent(pytest.Module))):
            members = callees.members_of(node.obj)
            for functions, names in ((self.for_each, FOR_EACH), (self.for_all, FOR_ALL)):
                functions.extend(filter(None, (callees.function_of(members[name]) for name in names if name in members)))
        self.lasting = frozenset((*self.shared, *self.aliases))
        self.functions = [*self.preparing, *self.for_each, *self.for_all]


class Test(NamedTuple):
    item: pytest.Function
    # With its helpers behind it.
    functions: list[FunctionType]
    file: str
    around: Around


def describe(items: list[tuple[pytest.Function, FunctionType, str]], callees: Callees) -> list[Test]:
    """Takes tests with their functions and files."""
    known: dict[object, Around] = {}
    tests = []
    for item, function, file in items:
        key = id(item.parent), item._fixtureinfo.argnames, tuple(item._fixtureinfo.names_closure)
        if key not in known:
            known[key] = Around(item, callees)
        tests.append(Test(item, callees.reached([function]), file, known[key]))
    return tests
