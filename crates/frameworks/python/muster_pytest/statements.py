"""Finds the statements of a traceback. pytest parses each of its files again for every failure, which can take most of a red run."""

from __future__ import annotations

import ast
from typing import TYPE_CHECKING, Any

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Callable

    # The tree of a file, and the first and the last line of a statement.
    Found = tuple[ast.AST, int, int]

# Fields of a node that can contain statements.
BLOCKS = frozenset(("body", "handlers", "cases", "orelse", "finalbody"))


def remembered(original: Callable[..., Found]) -> Callable[..., Found]:
    """Wraps pytest's `getstatementrange_ast`. Files are known by their text, so a changed one is parsed again."""
    files: dict[str, tuple[ast.AST, dict[int, Found]]] = {}

    def getstatementrange_ast(lineno: int, source: Any, *arguments: object, **named: object) -> Found:
        text = str(source)
        if text not in files:
            found = original(lineno, source)
            if sum(map(len, files)) + len(text) > limits.TRACEBACK_SOURCE_CHARS_MAX:
                files.clear()
            files[text] = (strip(found[0]), {lineno: found})
            return found
        tree, lines = files[text]
        if lineno not in lines:
            lines[lineno] = original(lineno, source, astnode=tree)
        return lines[lineno]

    return getstatementrange_ast


def strip(tree: ast.AST) -> ast.AST:
    """Removes the expressions, which are most of a tree. pytest only looks at the lines of statements and decorators."""
    nodes = [tree]
    for node in nodes:
        for field in node._fields:
            if field in BLOCKS:
                nodes += getattr(node, field)
            elif field != "decorator_list":
                setattr(node, field, None)
    return tree
