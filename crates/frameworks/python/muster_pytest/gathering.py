"""Whether the suite's own hooks gather something while tests run, and use it when the session ends.

Several processes would each gather a part. What is gathered from reports alone is whole in the template, which is given
all of them at the end.
"""

from __future__ import annotations

import dis
import os
from collections.abc import Iterable, Iterator
from types import CodeType, FunctionType, ModuleType

import pytest

from muster_pytest import environment, state
from muster_pytest.state import CONTAINERS

ENDS = ("pytest_sessionfinish", "pytest_terminal_summary", "pytest_unconfigure")
AT_EXIT = "<atexit>"
# The template calls these with all that happened in the runners.
REPLAYED = (
    "pytest_runtest_logreport",
    "pytest_runtest_logstart",
    "pytest_runtest_logfinish",
    "pytest_warning_recorded",
    "pytest_report_teststatus",
)
# Hooks of these names run before any test.
BEFORE = ("pytest_addoption", "pytest_addhooks", "pytest_config", "pytest_sessionstart", "pytest_collect", "pytest_itemcollected")
CHANGES = frozenset(("append", "appendleft", "add", "extend", "insert", "pop", "remove", "setdefault", "update"))
# What a process knows of workers it does not expect from the others.
AWARE = frozenset(("workerinput", "workeroutput", "PYTEST_XDIST_WORKER", "is_xdist_worker", "is_xdist_controller"))


def reason(session: pytest.Session) -> str:
    """What is gathered, in one line; empty if nothing is."""
    for plugin in session.config.pluginmanager.get_plugins():
        own = own_hooks(plugin, ENDS)
        end = unwrap(getattr(plugin, own[0])) if own else None
        if end is not None:
            name = Functions(plugin, end.__globals__).gathered(session)
            if name:
                return f"{own[0]} in {os.path.basename(end.__code__.co_filename)} uses {name}, which is filled while tests run"
    muster = session.config.pluginmanager.get_plugin("muster")
    for end in map(unwrap, filter(is_own, muster.watch.exits if muster is not None else ())):
        if end is not None and (file := os.path.basename(end.__code__.co_filename)) == "conftest.py":
            functions = Functions(None, end.__globals__)
            functions.functions[AT_EXIT] = end.__code__
            if name := functions.gathered(session):
                return f"an exit handler in {file} uses {name}, which is filled while tests run"
    return ""


def own_hooks(plugin: object, names: Iterable[str]) -> list[str]:
    """Those of these hooks that the suite itself has there."""
    return [name for name in names if is_own(getattr(plugin, name, None))]


def unwrap(function: object) -> FunctionType | None:
    """The function that somebody wrote; None if there is none."""
    for name in ("__func__", "_get_wrapped_function", "__pytest_wrapped__", "__wrapped__"):
        inner = getattr(function, name, None)
        if name == "_get_wrapped_function" and inner is not None:
            inner = inner()
        if inner is not None:
            return unwrap(getattr(inner, "obj", inner))
    return function if isinstance(function, FunctionType) else None


def is_own(function: object) -> bool:
    """Whether it belongs to the suite, and knows nothing of workers."""
    plain = unwrap(function)
    if plain is None or environment.installed(plain.__code__.co_filename):
        return False
    return AWARE.isdisjoint(names_in(plain.__code__))


def names_in(code: CodeType) -> Iterator[str]:
    """Names and texts that code mentions, with those of the functions that it makes."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from names_in(constant)
        elif isinstance(constant, str):
            yield constant


def changed_in(code: CodeType) -> Iterator[str]:
    """Names that code gives a value, or whose contents it may change."""
    steps = list(dis.get_instructions(code))
    changes = not CHANGES.isdisjoint(code.co_names) or any(step.opname in ("STORE_SUBSCR", "DELETE_SUBSCR") for step in steps)
    for step in steps:
        if step.opname in ("STORE_GLOBAL", "STORE_ATTR"):
            yield str(step.argval)
    if changes:
        yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from changed_in(constant)


class Functions:
    """Those of the suite beside one of its ends, and what they mention."""

    def __init__(self, plugin: object, space: dict[str, object]) -> None:
        self.plugin = plugin
        self.space = space
        self.functions: dict[str, CodeType] = {}
        methods = {} if isinstance(plugin, ModuleType) else vars(type(plugin))
        for name, value in {**space, **methods}.items():
            plain = unwrap(value)
            if plain is not None and plain.__globals__ is space:
                self.functions[name] = plain.__code__

    def reached(self, roots: Iterable[str]) -> set[str]:
        """These functions and those that they call."""
        found: set[str] = set()
        waiting = [name for name in roots if name in self.functions]
        while waiting:
            name = waiting.pop()
            if name not in found:
                found.add(name)
                waiting += [other for other in names_in(self.functions[name]) if other in self.functions]
        return found

    def gathered(self, session: pytest.Session) -> str:
        """The name of what tests fill and an end uses."""
        at_end = self.reached((*ENDS, AT_EXIT))
        known = self.reached(name for name in self.functions if name in REPLAYED or name.startswith(BEFORE))
        during = self.reached(self.functions.keys() - at_end - known)
        changed = {name for function in during for name in changed_in(self.functions[function])}
        noted = {name for function in known for name in names_in(self.functions[function])}
        mentioned = {name for function in at_end for name in names_in(self.functions[function])}
        for name in sorted(mentioned):
            value = self.value(name, session)
            if name in changed and isinstance(value, (int, str, *CONTAINERS)):
                return name
            if name in self.space and name not in noted and state.is_blank(value):
                # Nothing here fills it: tests do.
                return name
            if name not in noted and name not in self.functions and (inner := blank_behind(value, mentioned)):
                return inner
        return self.kept_with_tests(during, mentioned)

    def kept_with_tests(self, during: set[str], mentioned: set[str]) -> str:
        """The attribute that hooks give to each test, and that an end reads from the session's tests."""
        for code in (self.functions[function] for function in sorted(during) if "items" in mentioned):
            given = [step.argval for step in dis.get_instructions(code) if step.opname == "STORE_ATTR"]
            given += [text for text in code.co_consts if isinstance(text, str) and text.isidentifier() and "setattr" in code.co_names]
            given += [name for name in ("stash", "user_properties") if name in code.co_names]
            for name in sorted(mentioned):
                if name.startswith(tuple(given)):
                    return f"item.{name}"
        return ""

    def value(self, name: str, session: pytest.Session) -> object:
        """What a name stands for, here or as an attribute of what hooks are given."""
        if name in self.space:
            value = self.space[name]
            if isinstance(value, pytest.StashKey):
                return next((at.stash[value] for at in (session.config, session) if value in at.stash), None)
            return value
        for owner in (self.plugin, session.config, session):
            if not isinstance(owner, ModuleType) and name in getattr(owner, "__dict__", {}) and not of_pytest(owner, name):
                return vars(owner)[name]
        return None if isinstance(self.plugin, ModuleType) else vars(type(self.plugin)).get(name)


def blank_behind(value: object, mentioned: set[str]) -> str:
    """The name of a blank object that an end reaches through another module of the suite, or through a function of one."""
    if type(value) is FunctionType and is_own(value):
        spaces = [(value.__globals__, set(value.__code__.co_names))]
    elif state.is_own_module(value):
        functions = (vars(value).get(name) for name in mentioned)
        called = [function for function in functions if type(function) is FunctionType and is_own(function)]
        spaces = [(vars(value), mentioned), *((function.__globals__, set(function.__code__.co_names)) for function in called)]
    else:
        return ""
    return next((name for space, names in spaces for name in sorted(names) if state.is_blank(space.get(name))), "")


def of_pytest(owner: object, name: str) -> bool:
    """Whether pytest itself gives its session or configuration this attribute."""
    if name == "args":
        return True
    classes = (kind for kind in type(owner).__mro__ if kind.__module__.startswith("_pytest."))
    makers = (vars(kind).get("__init__") for kind in classes)
    return any(name in maker.__code__.co_names for maker in makers if isinstance(maker, FunctionType))
