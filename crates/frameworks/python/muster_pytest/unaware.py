"""Finds an installed plugin that watches tests run and sums that up at the end, but knows nothing of workers.

Each process would sum up its own part, and the template, which has run no test, would do so last.
"""

from __future__ import annotations

import os
import re
import shlex
import sys
from typing import TYPE_CHECKING, Any

from muster_pytest import environment, gathering, journal

if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import FunctionType

    import pytest

# Only runners call these. The template gets the reports of tests, so hooks for those do not count.
PHASES = ("protocol", "setup", "call", "teardown", "makereport")
WATCHING = ("pytest_pyfunc_call", "pytest_fixture_setup", *(f"pytest_runtest_{name}" for name in PHASES))
SUMMING_UP = ("pytest_sessionfinish", "pytest_terminal_summary")
WORKERS = re.compile(rb"(worker|slave)(in|out)put|xdist|XDIST")
# `ci_lines` takes care of the last one.
KNOWN = (*journal.INCURIOUS, "teamcity.")
ROLE_TESTS = frozenset(("is_xdist_controller", "is_xdist_master", "is_xdist_worker"))
SWITCHING_OFF = ("--no-", "--disable-")


def reason(session: pytest.Session) -> str:
    """Empty if there is no such plugin. One that has options counts only if the user has given one: it may just be installed."""
    config = session.config
    watching = {package_of(function) for _, function in implementations(config, WATCHING)}
    for plugin, end in implementations(config, SUMMING_UP):
        package = package_of(end)
        if package not in watching or mentions_workers(package):
            continue
        if offered := options_of(config, package):
            name = next((word for word in given(config) if word in offered and not word.startswith(SWITCHING_OFF)), "")
        else:
            name = package if gathering.Functions(plugin, end).gathered(session) else ""
        if name:
            return f"{name} sums up what one process has seen. If it works with pytest-xdist, add -- -n auto"
    return ""


def needs_xdist(config: pytest.Config) -> str:
    """Without pytest-xdist, a plugin may replace its functions by constants. Then each process begins a report of its own."""
    for _, function in implementations(config, ("pytest_configure", "pytest_sessionstart")):
        for name in ROLE_TESTS.intersection(function.__code__.co_names):
            code = getattr(function.__globals__.get(name), "__code__", None)
            if code is not None and not code.co_names:
                return f"{package_of(function)} cannot tell workers apart. For a parallel run, install pytest-xdist"
    return ""


def leave_to_template(config: pytest.Config) -> None:
    """Call in a runner. Its terminal reporter has no results, so a plugin that sums up those would write an empty report."""
    for hook in (hook for name in gathering.ENDS for hook in getattr(config.hook, name).get_hookimpls()):
        end, is_wrapper = gathering.unwrap(hook.function), hook.hookwrapper or getattr(hook, "wrapper", False)
        if is_wrapper or end is None or "terminalreporter" not in end.__code__.co_consts or not is_unknown(end):
            continue
        watching = (package_of(function) for _, function in implementations(config, WATCHING))
        if package_of(end) not in watching and not mentions_workers(package_of(end)):
            hook.function = lambda *_, **__: None


def is_unknown(function: FunctionType) -> bool:
    return not str(function.__module__).startswith(KNOWN) and environment.installed(function.__code__.co_filename)


def implementations(config: pytest.Config, hooks: Iterable[str]) -> list[tuple[Any, FunctionType]]:
    """Those of installed plugins that muster does not know, each with its plugin."""
    found = ((hook.plugin, gathering.unwrap(hook.function)) for name in hooks for hook in getattr(config.hook, name).get_hookimpls())
    return [(plugin, each) for plugin, each in found if each is not None and is_unknown(each)]


def package_of(function: object) -> str:
    return str(getattr(function, "__module__", "")).partition(".")[0]


def mentions_workers(package: str) -> bool:
    return mentions(package, WORKERS)


def mentions(package: str, pattern: re.Pattern[bytes]) -> bool:
    modules = [module for name, module in sys.modules.copy().items() if name.partition(".")[0] == package]
    paths = [path for module in modules if type(path := getattr(module, "__dict__", {}).get("__file__")) is str and path.endswith(".py")]
    return any(pattern.search(source(path)) for path in paths)


def source(path: str) -> bytes:
    """Empty if it cannot be read: one process is then the safe choice."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def options_of(config: pytest.Config, package: str) -> set[str]:
    adding = (function for _, function in implementations(config, ["pytest_addoption"]) if package_of(function) == package)
    return {word for function in adding for word in gathering.names_in(function.__code__) if word.startswith("-")}


def given(config: pytest.Config) -> list[str]:
    words = (*config.getini("addopts"), *shlex.split(os.environ.get("PYTEST_ADDOPTS", "")), *config.invocation_params.args)
    return [str(word).partition("=")[0] for word in words]
