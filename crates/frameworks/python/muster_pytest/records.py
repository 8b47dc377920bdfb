"""Fixtures that gather what tests give them, and write it down or check it when the last test is over.

With one such fixture in each process, each would write a part, and the last one over the others.
"""

from __future__ import annotations

import ast
import inspect
import textwrap
import tokenize
import warnings
from typing import TYPE_CHECKING, Any

from muster_pytest import gathering, state

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import FunctionType

    import pytest

CONTAINERS = frozenset(("list", "dict", "set", "Counter", "defaultdict", "deque", "OrderedDict", "SimpleNamespace"))
# Size of the bytecode of a fixture that does little more than create a container. Reading sources is slow.
SIMPLE_FIXTURE_BYTES = 120
# What code calls that writes something down; other code after the tests mostly cleans up.
WRITING = frozenset(
    ("dump", "dumps", "open", "print", "save", "to_csv", "write", "write_bytes", "write_line", "write_text", "writelines")
    + ("writerow", "writerows")
)
# pytest rewrites `assert` to code that names `AssertionError`.
USING = WRITING | {"AssertionError", "fail"}


def fixtures(items: list[pytest.Item]) -> Iterator[tuple[pytest.Item, pytest.FixtureDef[Any]]]:
    """Each fixture of the suite once, with the first test that uses it."""
    seen: set[int] = set()
    for item in items:
        info = getattr(item, "_fixtureinfo", None)
        if info is None or id(info) in seen:
            continue
        seen.add(id(info))
        for definitions in info.name2fixturedefs.values():
            for definition in definitions:
                if id(definition) not in seen:
                    seen.add(id(definition))
                    yield item, definition


def reason(items: list[pytest.Item]) -> str:
    """The fixture of the session that does so, in one line; empty if there is none."""
    for _, definition in fixtures(items):
        if definition.scope in ("session", "package") and gathering.is_own(definition.func):
            function = gathering.unwrap(definition.func)
            if function is not None and "testsfailed" in function.__code__.co_names:
                return f"the fixture {definition.argname} uses the number of failures when the last test is over"
            name = used_after(function)
            if name:
                return f"the fixture {definition.argname} uses {name} when the last test is over"
    return ""


def used_after(function: object) -> str:
    """The container that is empty at first, and is written down or checked behind the `yield`."""
    if not inspect.isgeneratorfunction(function) or USING.isdisjoint(function.__code__.co_names):
        return ""
    nodes = nodes_of(function)
    pauses = [(node.lineno, node.col_offset) for node in nodes if isinstance(node, (ast.Yield, ast.YieldFrom))]
    after = [node for node in nodes if (getattr(node, "lineno", 0), getattr(node, "col_offset", 0)) > min(pauses, default=(0, 0))]
    if USING.isdisjoint(called(node) for node in after) and not any(isinstance(node, ast.Assert) for node in after):
        return ""
    used = {node.id for node in after if isinstance(node, ast.Name)}
    empty = (*map(made_empty, nodes), *state.empty_names(function.__globals__))
    return next((name for name in empty if name in used), "")


def gives_empty(function: FunctionType) -> bool:
    """Whether a fixture gives tests an empty container to fill. One that it walks through itself is a list of things to clean up."""
    nodes = nodes_of(function) if len(function.__code__.co_code) <= SIMPLE_FIXTURE_BYTES else []
    if any(isinstance(node, (ast.For, ast.While)) for node in nodes):
        return False
    empty = set(map(made_empty, nodes))
    given = (node.value for node in nodes if isinstance(node, (ast.Return, ast.Yield)))
    return any(is_empty(value) or getattr(value, "id", None) in empty for value in given)


def nodes_of(function: Callable[..., object]) -> list[ast.AST]:
    """Empty if the source is not available."""
    try:
        with warnings.catch_warnings():
            # pytest has already shown those about the syntax.
            warnings.simplefilter("ignore")
            return list(ast.walk(ast.parse(textwrap.dedent(inspect.getsource(function)))))
    except (OSError, SyntaxError, ValueError, tokenize.TokenError):
        return []


def is_empty(value: ast.expr | None) -> bool:
    if isinstance(value, ast.Call):
        return called(value) in CONTAINERS and not value.keywords and (called(value) == "defaultdict" or not value.args)
    return isinstance(value, (ast.List, ast.Set)) and not value.elts or isinstance(value, ast.Dict) and not value.keys


def called(node: ast.AST) -> str:
    function = getattr(node, "func", None)
    return getattr(function, "attr", None) or getattr(function, "id", "")


def made_empty(node: ast.AST) -> str:
    """The name to which a statement gives an empty container."""
    target: ast.expr
    value: ast.expr | None
    if isinstance(node, ast.Assign):
        target, value = node.targets[0], node.value
    elif isinstance(node, ast.AnnAssign):
        target, value = node.target, node.value
    else:
        return ""
    return target.id if isinstance(target, ast.Name) and is_empty(value) else ""
