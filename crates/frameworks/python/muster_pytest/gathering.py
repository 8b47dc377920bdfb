"""Whether the suite's own hooks gather something while tests run, and use it when the session ends.

Several processes would each gather a part. What is gathered from reports alone is whole in the template, which is given
all of them at the end.
"""

from __future__ import annotations

import dis
import os
import sys
from collections.abc import Iterable, Iterator
from types import CodeType, FunctionType, MethodType, ModuleType

import pytest

from muster_pytest import environment, late_imports, singletons, state
from muster_pytest.state import CONTAINERS

ENDS = ("pytest_sessionfinish", "pytest_terminal_summary", "pytest_unconfigure")
WRAPPERS_MAX = 100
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
            name = Functions(plugin, end).gathered(session)
            if name:
                return f"{own[0]} in {os.path.basename(end.__code__.co_filename)} uses {name}, which is filled while tests run"
    muster = session.config.pluginmanager.get_plugin("muster")
    for end in map(unwrap, filter(is_own, muster.watch.exits if muster is not None else ())):
        if end is not None and (file := os.path.basename(end.__code__.co_filename)) == "conftest.py":
            functions = Functions(None, end)
            functions.functions[AT_EXIT] = end.__code__
            if name := functions.gathered(session):
                return f"an exit handler in {file} uses {name}, which is filled while tests run"
    return ""


def own_hooks(plugin: object, names: Iterable[str]) -> list[str]:
    """Those of these hooks that the suite itself has there."""
    return [name for name in names if is_own(getattr(plugin, name, None))]


def function_of(item: pytest.Item) -> FunctionType | None:
    """`item.obj` would create an instance of the test's class."""
    return unwrap(getattr(getattr(item.parent, "obj", None), item.originalname, None)) if hasattr(item, "originalname") else None


def unwrap(function: object) -> FunctionType | None:
    """The function that somebody wrote; None if there is none. Other objects are not touched: they may be mocks or proxies."""
    for _ in range(WRAPPERS_MAX):
        kind = type(function)
        if kind in (MethodType, staticmethod, classmethod):
            function = function.__func__  # type: ignore[attr-defined]
        elif str(kind.__module__).startswith("_pytest.") and hasattr(kind, "_get_wrapped_function"):
            function = function._get_wrapped_function()  # type: ignore[attr-defined]
        # On PyPy, methods of built-in types are functions without bytecode.
        elif type(function) is not FunctionType or type(function.__code__) is not CodeType:
            return None
        elif "__pytest_wrapped__" in vars(function):
            function = vars(function)["__pytest_wrapped__"].obj
        elif type(vars(function).get("__wrapped__")) is FunctionType:
            function = vars(function)["__wrapped__"]
        else:
            return function
    return None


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


def stored_in(code: CodeType) -> list[str]:
    """Global names and attributes that code gives a value."""
    return [step.argval for step in dis.get_instructions(code) if step.opname in ("STORE_GLOBAL", "STORE_ATTR")]


def read_in(code: CodeType) -> set[str]:
    """What code mentions, except for attributes that it only sets."""
    steps = [*dis.get_instructions(code)]
    used = {step.argval for step in steps if step.opname != "STORE_ATTR" and type(step.argval) is str}
    inner = (names_in(constant) for constant in code.co_consts if isinstance(constant, CodeType))
    return used.union(*inner, set(names_in(code)) - {step.argval for step in steps if step.opname == "STORE_ATTR"})


def reads_tests(code: CodeType) -> bool:
    """Whether code has `session.items`. Most other uses of that word are of dicts."""
    values = [step.argval for step in dis.get_instructions(code) if type(step.argval) is str]
    return any(values[at : at + 2] == ["session", "items"] for at in range(len(values)))


def changed_in(code: CodeType) -> Iterator[str]:
    """Names that code gives a value, or whose contents it may change."""
    steps = dis.get_instructions(code)
    changes = not CHANGES.isdisjoint(code.co_names) or any(step.opname in ("STORE_SUBSCR", "DELETE_SUBSCR") for step in steps)
    yield from stored_in(code)
    if changes:
        yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from changed_in(constant)


class Functions:
    """Those of the suite beside one of its ends, and what they mention."""

    def __init__(self, plugin: object, end: FunctionType) -> None:
        self.plugin, self.end = plugin, end
        self.space = space = end.__globals__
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

    def during_tests(self) -> set[str]:
        """The functions that only runners may call."""
        known = self.reached(name for name in self.functions if name in (*ENDS, AT_EXIT, *REPLAYED) or name.startswith(BEFORE))
        return self.reached(self.functions.keys() - known)

    def gathered(self, session: pytest.Session) -> str:
        """The name of what tests fill and an end uses."""
        at_end = self.reached((*ENDS, AT_EXIT))
        during = self.during_tests()
        changed = {name for function in during for name in changed_in(self.functions[function])}
        stored = {name for function in during for name in stored_in(self.functions[function])}
        noted = {name for function in self.reached(REPLAYED) for name in names_in(self.functions[function])}
        mentioned = {name for function in at_end for name in read_in(self.functions[function])}
        imported = {name: value for function in at_end for name, value in late_imports.values_in(self.functions[function], self.end)}
        for name in sorted(mentioned):
            value = imported[name] if name in imported else self.value(name, session)
            if name in changed and (issubclass(type(value), (int, str, *CONTAINERS)) or type(self.space.get(name)) is pytest.StashKey):
                return name
            if name in stored and value is None:
                return name
            if name not in noted and state.is_blank(value):
                # Reports do not fill it, so tests do.
                return name
            if name not in noted and name not in self.functions and (inner := blank_behind(value, mentioned)):
                return inner
        missing = {name for name in mentioned if not any(hasattr(type(at), name) or name in vars(at) for at in (session, session.config))}
        return self.kept_with_tests(during, mentioned) or min(given_to_session(session, missing), default="")

    def kept_with_tests(self, during: set[str], mentioned: set[str]) -> str:
        """The attribute that hooks give to each test, and that an end reads from the session's tests."""
        for code in (self.functions[function] for function in sorted(during) if "items" in mentioned):
            given = stored_in(code)
            given += [text for text in code.co_consts if isinstance(text, str) and text.isidentifier() and "setattr" in code.co_names]
            given += [name for name in ("stash", "user_properties") if name in code.co_names]
            for name in sorted(mentioned):
                if name.startswith(tuple(given)):
                    return f"item.{name}"
        # The fixture `record_property` fills them without a hook.
        ends = (self.functions[function] for function in self.reached(ENDS))
        return "item.user_properties" if "user_properties" in mentioned and any(map(reads_tests, ends)) else ""

    def value(self, name: str, session: pytest.Session) -> object:
        """What a name stands for, here or as an attribute of what hooks are given."""
        if name in self.space and name not in self.functions:
            value = self.space[name]
            if type(value) is pytest.StashKey:
                return next((at.stash[value] for at in (session.config, session) if value in at.stash), None)
            return value
        for owner in (self.plugin, session.config, session):
            if not isinstance(owner, ModuleType) and name in getattr(owner, "__dict__", {}) and not of_pytest(owner, name):
                return vars(owner)[name]
        if name in vars(pytest) and name not in pytest.__all__:
            return vars(pytest)[name]
        return None if isinstance(self.plugin, ModuleType) else vars(type(self.plugin)).get(name)


def blank_behind(value: object, mentioned: set[str]) -> str:
    """The name of a blank object that an end reaches through a class, another module or an imported function of the suite."""
    if gives_blank(value):
        return f"{getattr(value, '__name__', 'a function')}()"
    if type(value) is FunctionType and is_own(value):
        spaces = [(value.__globals__, set(value.__code__.co_names))]
    elif type(value) is type and state.is_own_module(sys.modules.get(value.__module__)):
        spaces = [(dict(vars(value)), mentioned)]
    elif state.is_own_module(value):
        if getter := min((name for name in mentioned if gives_blank(vars(value).get(name))), default=""):
            return f"{getter}()"
        functions = (vars(value).get(name) for name in mentioned)
        called = [function for function in functions if type(function) is FunctionType and is_own(function)]
        spaces = [(vars(value), mentioned), *((function.__globals__, set(function.__code__.co_names)) for function in called)]
    else:
        return ""
    return next((name for space, names in spaces for name in sorted(names) if state.is_blank(space.get(name))), "")


def gives_blank(value: object) -> bool:
    """Whether a function of the suite gives every caller the same object, which begins with an empty container."""
    is_cached = singletons.is_cached(value)
    getter = unwrap(vars(value).get("__wrapped__") if is_cached else value)
    if getter is None or not is_own(getter) or not (is_cached or singletons.returns_global(getter.__code__)):
        return False
    classes = [kind for kind in map(getter.__globals__.get, getter.__code__.co_names) if type(kind) is type]
    makers = [maker for kind in classes if (maker := unwrap(vars(kind).get("__init__"))) and is_own(maker)]
    return any(stores_empty(maker.__code__) for maker in makers)


def stores_empty(code: CodeType) -> bool:
    """Whether code has a statement like `self.rows = []`."""
    steps = [*dis.get_instructions(code)]
    built = (at for at, step in enumerate(steps) if step.opname in ("BUILD_LIST", "BUILD_MAP") and step.arg == 0)
    return any(step.opname == "STORE_ATTR" for at in built for step in steps[at + 2 : at + 3])


def given_to_session(session: pytest.Session, names: set[str]) -> Iterator[str]:
    """Those of these attributes that a fixture or hook of any `conftest.py` gives to the session or its configuration."""
    modules = (plugin for plugin in session.config.pluginmanager.get_plugins() if state.is_own_module(plugin))
    functions = (unwrap(value) for module in modules for name, value in vars(module).items() if name not in (*ENDS, *REPLAYED))
    for code in (function.__code__ for function in functions if function is not None and is_own(function)):
        if not names.isdisjoint(code.co_names) and not code.co_name.startswith(BEFORE):
            steps = [*dis.get_instructions(code)]
            stores = ((steps[at - 1].argval, step.argval) for at, step in enumerate(steps) if step.opname == "STORE_ATTR")
            yield from (name for owner, name in stores if name in names and owner in ("config", "pytestconfig", "session"))


def of_pytest(owner: object, name: str) -> bool:
    """Whether pytest itself gives its session or configuration this attribute."""
    if name == "args":
        return True
    classes = (kind for kind in type(owner).__mro__ if kind.__module__.startswith("_pytest."))
    makers = (vars(kind).get("__init__") for kind in classes)
    return any(name in maker.__code__.co_names for maker in makers if isinstance(maker, FunctionType))
