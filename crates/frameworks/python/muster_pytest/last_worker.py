"""Suites in which the last worker to end stops what all have shared, such as a server.

One more process would find it stopped, or be counted as another worker and stop it too early.
"""

from __future__ import annotations

import ast
import inspect
import os
import re
from typing import TYPE_CHECKING

from muster_pytest import environment, gathering, guards, records

if TYPE_CHECKING:
    from types import FunctionType

    import pytest

WORDS = "leaves its work to the last worker"
COUNTING = re.compile(r"worker_?count", re.IGNORECASE)
LOCKING = re.compile(r"(?<![A-Za-z])(f?lock|LOCK)|FileLock")
# By these a fixture finds what other workers have made.
SHARING = frozenset(("getbasetemp", "testrun_uid", "PYTEST_XDIST_TESTRUNUID", "FileLock", "flock"))


def reason(session: pytest.Session, wants_workers: bool) -> str:
    """Why the suite needs one process; empty if it does not. On a cluster, no process knows whether more tests will come."""
    is_local = getattr(getattr(session.config.pluginmanager.get_plugin("muster"), "context", None), "only_worker", True)
    name = "" if wants_workers and is_local else of_hooks(session.config) or of_fixtures(session.items)
    return name and f"{name} {WORDS}" + (". For a parallel run, add -- -n auto" if is_local else "")


def of_hooks(config: pytest.Config) -> str:
    for name in gathering.ENDS:
        for function in filter(None, (gathering.unwrap(hook.function) for hook in getattr(config.hook, name).get_hookimpls())):
            code = function.__code__
            names = () if environment.installed(code.co_filename) else filter(str.isidentifier, gathering.names_in(code))
            if any(map(COUNTING.search, names)):
                return f"{name} in {os.path.basename(code.co_filename)}"
    return ""


def of_fixtures(items: list[pytest.Item]) -> str:
    for _, definition in records.fixtures(items):
        function = gathering.unwrap(definition.func) if definition.scope == "session" else None
        if function is not None and (is_of_plugin(definition.func) or meets_others(function)):
            return f"the fixture {definition.argname}"
    return ""


def is_of_plugin(function: object) -> bool:
    return "pytest_shared_session_scope" in getattr(getattr(function, "__code__", None), "co_filename", "")


def meets_others(function: FunctionType) -> bool:
    """Whether its teardown counts workers, or takes a lock that they share."""
    code = function.__code__
    if not inspect.isgeneratorfunction(function) or environment.installed(code.co_filename):
        return False
    names = {*gathering.names_in(code), *code.co_varnames}
    is_sharing = not SHARING.isdisjoint(names)
    if not (is_sharing or any(map(COUNTING.search, names))):
        return False
    nodes = records.nodes_of(function)
    # A fixture may have an earlier `yield` for a run without workers.
    pause = max((node.lineno for node in nodes if isinstance(node, ast.Yield)), default=0)
    words = [word_of(node) for node in nodes if getattr(node, "lineno", 0) > pause]
    return any(COUNTING.search(word) or (is_sharing and LOCKING.search(word)) for word in words)


def word_of(node: ast.AST) -> str:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else guards.name_of(node)
