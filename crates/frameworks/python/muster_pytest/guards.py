"""Suites that do otherwise with workers: they refuse them, skip tests in them, or prepare as many as `-n` says."""

from __future__ import annotations

import ast
import os
import re
import warnings
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest

from muster_pytest import environment

# By these, code finds out whether there are workers.
OF_WORKER = ("PYTEST_XDIST_", "workerinput", "worker_id", "xdist_worker", "under_xdist", "UNDER_XDIST")
SIGNS = (*OF_WORKER, "numprocesses", "option.dist", "option, 'dist'", "getoption('dist'")
STOPS = frozenset(("exit", "fail", "skip", "skipTest", "xfail"))
CONDITIONAL = frozenset(("skipif", "skipIf", "skipUnless", "xfail"))
# Other messages are about something that a worker lacks, such as its database.
ABOUT_WORKERS = r"xdist|parallel|\bserial(ly)?\b|sequential|(one|single)[- ]process|(?<![\w-])-n(\b|0)"


def reason(session: pytest.Session, wants_workers: bool) -> str:
    """The first such place, in a line for people; empty if there is none."""
    own = own_plugins(session.config)
    tests = set() if wants_workers else {str(item.path) for item in session.items}
    for file in sorted(own | tests):
        nodes = nodes_of(file) if file.endswith(".py") else []
        name = os.path.relpath(file, session.config.rootpath) if nodes else ""
        if file in own and (line := first_use(nodes, counted, ("numprocesses",))):
            return f"{name}:{line} counts workers before muster has any; to run in parallel, prepare each in pytest_configure_node"
        if not wants_workers and (line := first_use(nodes, condition_of, SIGNS)):
            return f"{name}:{line} skips or stops tests in parallel runs; to run in parallel anyway, add -- -n auto"
    return ""


def own_plugins(config: pytest.Config) -> set[str]:
    files = (vars(plugin).get("__file__") for plugin in config.pluginmanager.get_plugins() if type(plugin) is ModuleType)
    return {file for file in files if file and not environment.installed(file)}


def counts_workers(config: pytest.Config) -> bool:
    return any(first_use(nodes_of(file), counted, ("numprocesses",)) for file in own_plugins(config) if file.endswith(".py"))


def nodes_of(file: str) -> list[ast.AST]:
    """Empty for a file that knows nothing of workers."""
    try:
        source = Path(file).read_bytes()
        text = source.decode("latin-1").replace('"', "'")
        if not (has_sign(text, SIGNS) and re.search(f"numprocesses|{ABOUT_WORKERS}", text, re.IGNORECASE)):
            return []
        with warnings.catch_warnings():
            # Python has warned of this file when it was imported.
            warnings.simplefilter("ignore")
            return [*ast.walk(ast.parse(source))]
    except (OSError, SyntaxError, ValueError, RecursionError):
        # A collector may make tests of any file, even one that is gone.
        return []


def has_sign(text: str, signs: tuple[str, ...]) -> bool:
    return any(sign in text for sign in signs)


def first_use(nodes: list[ast.AST], select: Callable[[ast.AST], ast.expr | None], signs: tuple[str, ...]) -> int:
    """The line of the first selected expression that depends on a sign; 0 if there is none."""
    found = [each for each in map(select, nodes) if each is not None]
    aliases = {name for node in nodes for name in aliases_of(node, signs)} if found else set()
    uses = (each for each in found if has_sign(ast.unparse(each), signs) or not aliases.isdisjoint(map(name_of, ast.walk(each))))
    return min((each.lineno for each in uses), default=0)


def counted(node: ast.AST) -> ast.expr | None:
    return node if isinstance(node, ast.Call) and name_of(node.func) == "range" else None


def condition_of(node: ast.AST) -> ast.expr | None:
    """The condition under which this code skips or stops, if its message speaks of workers."""
    if isinstance(node, ast.If) and any(stops(statement) and is_about_workers(statement) for statement in node.body):
        return node.test
    if isinstance(node, ast.Assert) and node.msg is not None and is_about_workers(node.msg):
        return node.test
    if isinstance(node, ast.Call) and name_of(node.func) in CONDITIONAL and node.args and is_about_workers(node):
        return node.args[0]
    if isinstance(node, ast.FunctionDef) and any(map(skips_for_workers, ast.walk(node))):
        # The skip may be far from its condition, as in a loop over all tests.
        tests = [each.test for each in ast.walk(node) if isinstance(each, ast.If)]
        return ast.copy_location(ast.Tuple(tests, ast.Load()), tests[0]) if tests else None
    return None


def skips_for_workers(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and name_of(node.func) == "skip" and is_about_workers(node)


def stops(statement: ast.stmt) -> bool:
    if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call):
        return name_of(statement.value.func) in STOPS
    return isinstance(statement, ast.Raise)


def is_about_workers(node: ast.AST) -> bool:
    texts = (each.value for each in ast.walk(node) if isinstance(each, ast.Constant) and isinstance(each.value, str))
    return bool(re.search(ABOUT_WORKERS, " ".join(texts), re.IGNORECASE))


def aliases_of(node: ast.AST, signs: tuple[str, ...]) -> list[str]:
    """Names of a variable or a function whose value depends on a sign."""
    if isinstance(node, ast.Assign) and has_sign(ast.unparse(node.value), signs):
        return [*filter(None, map(name_of, node.targets))]
    if isinstance(node, ast.FunctionDef) and isinstance(node.body[-1], ast.Return) and has_sign(ast.unparse(node.body[-1]), signs):
        return [node.name]
    return []


def name_of(node: ast.AST) -> str:
    return node.id if isinstance(node, ast.Name) else node.attr if isinstance(node, ast.Attribute) else ""
