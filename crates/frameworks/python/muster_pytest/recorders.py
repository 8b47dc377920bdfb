"""Hooks of the suite that write each report down, or send it somewhere.

The template gets all reports once. If the runners called such a hook too, every test would be recorded twice.
"""

from __future__ import annotations

import dis
import io
import os
from pathlib import PosixPath
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import TYPE_CHECKING

import pytest

from muster_pytest import fixed_files, gathering, records, stores

if TYPE_CHECKING:
    from pluggy import HookImpl

# Not the hooks for the start and end of a test: what they do is often needed at that moment.
HOOKS = ("pytest_runtest_logreport", "pytest_warning_recorded")
RECORDING = (records.WRITING | {"post", "put", "send", "sendall", "urlopen", "execute"}) - {"print", "dumps"}
# With these a hook changes a result or the rest of the run, which it can do only in a runner.
STEERING = frozenset(("outcome", "longrepr", "wasxfail", "shouldstop", "shouldfail"))
# With these a hook may change a report, or what later tests find.
LEAVING = frozenset(("setattr", "force_result", "funcargs", "instance", "execute"))
# Packages that keep nothing of a test.
STATELESS = frozenset(("csv", "datetime", "httpx", "json", "os", "pathlib", "re", "requests", "sqlite3", "time", "urllib"))


def is_stateless(name: str) -> bool:
    # pytest adds its own modules to code whose assertions it rewrites.
    return name.partition(".")[0] in STATELESS or name in ("builtins", "_pytest.assertion.rewrite")


def is_same_in_template(value: object) -> bool:
    """False for anything that a test may have filled, such as a browser for screenshots."""
    kind = type(value)
    if kind is ModuleType:
        return is_stateless(vars(value)["__name__"])
    if kind in (type, FunctionType, BuiltinFunctionType):
        return is_stateless(str(value.__module__))
    return kind in (str, int, float, bool, PosixPath, io.TextIOWrapper)


def only_records(hook: HookImpl, name: str) -> bool:
    """False if in doubt: a test that is recorded twice is better than a record that is lost."""
    function = gathering.unwrap(hook.function)
    if function is None or not gathering.is_own(function) or hook.hookwrapper or getattr(hook, "wrapper", False):
        return False
    functions = gathering.Functions(hook.plugin, function)
    own = [functions.functions[each] for each in functions.reached([name])]
    others = [functions.functions[each] for each in functions.during_tests()]
    used, used_by_others = ({word for code in codes for word in gathering.names_in(code)} for codes in (own, others))
    stored, stored_by_others = ({word for code in codes for word in gathering.stored_in(code)} for codes in (own, others))
    if not used & RECORDING or used & stored_by_others or stored & (used_by_others | STEERING) or "exit" in used:
        return False
    values = {**functions.space, **vars(type(hook.plugin)), **getattr(hook.plugin, "__dict__", {})}
    imported = (step.argval for code in own for step in dis.get_instructions(code) if step.opname == "IMPORT_NAME")
    named = (used & values.keys()) - functions.functions.keys()
    return all(map(is_stateless, imported)) and all(is_same_in_template(values[word]) for word in named)


def records_new_reports(hook: HookImpl) -> bool:
    """Whether a wrapper of `pytest_runtest_makereport` writes something down, and leaves nothing for fixtures or later tests."""
    function = gathering.unwrap(hook.function)
    if function is None or not gathering.is_own(function) or not (hook.hookwrapper or getattr(hook, "wrapper", False)):
        return False
    functions = gathering.Functions(hook.plugin, function)
    codes = [functions.functions[each] for each in functions.reached([function.__name__])]
    used = {word for code in codes for word in gathering.names_in(code)}
    return bool(used & RECORDING) and used.isdisjoint(LEAVING) and not any(any(gathering.changed_in(code)) for code in codes)


def file_names(function: FunctionType | None) -> set[str]:
    return {os.path.basename(text) for text in stores.texts_of(function) if fixed_files.FILE_NAME.fullmatch(text)} if function else set()


def is_read_by_tests(hook: HookImpl, items: list[pytest.Item]) -> bool:
    """Whether a test, or a fixture for one test, names a file that the hook names."""
    names = file_names(gathering.unwrap(hook.function))
    tests = [item for item in items if names and isinstance(item, pytest.Function)]
    fixtures = {each[-1] for test in tests for each in test._fixtureinfo.name2fixturedefs.values()}
    functions = {*map(gathering.function_of, tests), *(gathering.unwrap(each.func) for each in fixtures if each.scope == "function")}
    return any(names & file_names(function) for function in functions)


def leave_to_template(session: pytest.Session) -> None:
    """Call in a runner."""
    for name in HOOKS:
        for hook in getattr(session.config.hook, name).get_hookimpls():
            if only_records(hook, name) and not is_read_by_tests(hook, session.items):
                hook.function = lambda *_: None
