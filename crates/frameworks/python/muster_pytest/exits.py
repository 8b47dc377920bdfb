"""The exit handlers that a forked runner takes over from the template.

Most belong to the template alone: they may stop a server that other runners still need. But only the runner knows what its tests have made.
"""

from __future__ import annotations

import ast
import atexit
import contextlib
import logging
import os
import re
import sys
import weakref
from types import FunctionType, MethodType
from typing import TYPE_CHECKING, Any

from muster_pytest import records, state, tracers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

# Weak references.
LOG_HANDLERS: list[Any] = vars(logging)["_handlerList"]
COLLECTIONS = (*state.CONTAINERS, weakref.WeakSet, weakref.WeakKeyDictionary, weakref.WeakValueDictionary)
# Code that is empty or false while the variable in it is unset.
CONTENT = re.compile(r"(?:(?:list|tuple|set|sorted|reversed)\()*([\w.]+?)(?:\.(?:keys|values|items|copy)\(\)|\[:\]| is not None)?\)*")
# Code that is true then.
LACK = re.compile(r"not ([\w.]+)|([\w.]+) is None")
RESET = re.compile(r"([\w.]+)(?:\.clear\(\)| = None)")


def take_over(handlers: Iterable[Callable[..., object]]) -> None:
    """Call right after the fork, with the handlers that were registered while the suite was loaded."""
    finalize: Any = weakref.finalize
    for finalizer in list(getattr(finalize, "_registry", ())):
        finalizer.atexit = False
    atexit._clear()
    finalize._registered_with_atexit = False
    # They run in reverse order.
    for coverage in filter(tracers.has_file_for_each_process, tracers.coverages()):
        atexit.register(coverage.save)
    atexit.register(end_logs, [*LOG_HANDLERS], os.getpid())
    if "multiprocessing.util" in sys.modules:
        # It skips the finalizers of other processes.
        atexit.register(sys.modules["multiprocessing.util"]._run_finalizers)
    for handler in handlers:
        if is_empty_stack(handler):
            atexit.register(handler)
        elif unset := unset_variables(handler):
            atexit.register(run_for_tests, handler, unset)


def end_logs(inherited: list[Any], pid: int) -> None:
    """The template closes its own handlers, and writes the records that they had at the fork."""
    known = set(map(id, inherited))
    logging.shutdown([reference for reference in LOG_HANDLERS if id(reference) not in known])
    for handler in (reference() for reference in reversed(inherited)):
        if handler is not None and getattr(handler, "flushOnClose", True):
            if type(buffer := vars(handler).get("buffer")) is list:
                buffer[:] = [record for record in buffer if getattr(record, "process", None) in (pid, None)]
            # Its stream may be closed. Python ignores the same errors.
            with contextlib.suppress(OSError, ValueError):
                handler.flush()


def is_empty_stack(handler: object) -> bool:
    is_close = type(handler) is MethodType and handler.__func__ is contextlib.ExitStack.close
    return is_close and is_unset(state.fields_of(getattr(handler, "__self__", None)).get("_exit_callbacks"))


def is_unset(value: object) -> bool:
    """Runs no code of the suite."""
    return value is None or (id(type(value)) in map(id, COLLECTIONS) and not value)


def unset_variables(handler: Any) -> set[str]:
    """The globals and own attributes that a handler without arguments names, and that are None or empty now."""
    is_method = type(handler) is MethodType
    function = handler.__func__ if is_method else handler
    if type(function) is not FunctionType or getattr(function.__code__, "co_argcount", None) != int(is_method):
        return set()
    spaces = {"": function.__globals__, "self.": state.fields_of(handler.__self__) if is_method else {}}
    names = getattr(function.__code__, "co_names", ())
    return {owner + name for owner, space in spaces.items() for name in names if name in space and is_unset(space[name])}


def run_for_tests(handler: Callable[..., object], unset: set[str]) -> None:
    """Runs a handler that had nothing to do at the fork, if tests have given it something."""
    if unset <= unset_variables(handler):
        return
    definitions = (node for node in records.nodes_of(handler) if isinstance(node, ast.FunctionDef) and node.name == handler.__name__)
    if (definition := next(definitions, None)) and is_idle(definition.body, unset):
        handler()


def is_idle(body: list[ast.stmt], unset: set[str]) -> bool:
    """Whether these statements do nothing while the variables are unset."""

    def has(pattern: re.Pattern[str], node: ast.AST) -> bool:
        found = pattern.fullmatch(ast.unparse(node))
        return found is not None and not unset.isdisjoint(found.groups())

    for node in body:
        if isinstance(node, ast.If) and has(LACK, node.test) and ast.unparse(node.body[0]) == "return":
            return True
        if isinstance(node, (ast.For, ast.While, ast.If)):
            does_nothing = has(CONTENT, node.iter if isinstance(node, ast.For) else node.test) and not node.orelse
        else:
            is_text = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
            does_nothing = is_text or isinstance(node, ast.Global) or has(RESET, node)
        if not does_nothing:
            return False
    return True
