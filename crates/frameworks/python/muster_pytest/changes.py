"""Reads from the bytecode of a function which variables it changes, in globals and in its arguments."""

from __future__ import annotations

import dis
import enum
import re
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import state, stores

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType, FunctionType


class Kind(enum.Enum):
    # The earlier value no longer matters.
    SET = enum.auto()
    ADD = enum.auto()
    REMOVE = enum.auto()
    # By `mock.patch(...).start()`.
    PATCH = enum.auto()


class Change(NamedTuple):
    # The names from the global or argument to the changed object; empty for the function's module.
    path: tuple[str, ...]
    # The attribute or fixed key; empty if the whole container changes.
    key: str
    kind: Kind


METHODS = {"clear": Kind.SET}
METHODS |= dict.fromkeys(("add", "append", "extend", "insert", "setdefault", "update"), Kind.ADD)
METHODS |= dict.fromkeys(("discard", "pop", "remove"), Kind.REMOVE)
OF_ATTRIBUTE = {"STORE_ATTR": Kind.SET, "DELETE_ATTR": Kind.REMOVE}
OF_ITEM = {"STORE_SUBSCR": Kind.SET, "DELETE_SUBSCR": Kind.REMOVE, "DUP_TOP_TWO": Kind.ADD}
STORE_GLOBAL = dis.opmap["STORE_GLOBAL"]
WRITES = frozenset(dis.opmap[name] for name in ("STORE_ATTR", "DELETE_ATTR", "STORE_SUBSCR", "DELETE_SUBSCR"))
ROOTS = ("LOAD_GLOBAL", "LOAD_FAST", "LOAD_DEREF", "STORE_FAST_LOAD_FAST")
STOPS = frozenset(("stop", "stopall"))
WITH, RETURN, CONSTANT = (dis.opmap[name] for name in ("WITH_EXCEPT_START", "RETURN_VALUE", "LOAD_CONST"))
# Python 3.14 has its own operation for small numbers, and 3.15 for None.
CONSTANTS = bytes(dis.opmap.get(name, CONSTANT) for name in ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_COMMON_CONSTANT"))
RETURNS_VALUE = re.compile(b"[^%b]%b" % (re.escape(CONSTANTS), re.escape(bytes([RETURN]))))


def is_procedure(code: CodeType) -> bool:
    """Whether it is called only for its effect: it returns nothing but a constant, and makes no object."""
    return code.co_name != "__init__" and not RETURNS_VALUE.search(code.co_code[::2])


def starts_patches(code: CodeType) -> bool:
    names = code.co_names
    is_unstopped = "start" in names and "patch" in names and STOPS.isdisjoint(names)
    # Otherwise `start` is probably that of a thread.
    return is_unstopped and WITH not in code.co_code[::2] and "mocker" not in code.co_varnames


def of(function: FunctionType, arguments: frozenset[str]) -> list[Change]:
    """Changes of globals, and of these arguments."""
    if not may_change(function, arguments):
        return []
    steps = [step for step in stores.steps_of(function.__code__) if step.opname != "PUSH_NULL"]
    patches, found = starts_patches(function.__code__), []
    for at, step in enumerate(steps):
        if step.opcode == STORE_GLOBAL:
            is_sum = steps[at - 1].opname.startswith(("BINARY_OP", "INPLACE_"))
            found.append(Change((), step.argval, Kind.ADD if is_sum else Kind.SET))
        elif patches and step.opcode == CONSTANT and type(step.argval) is str and steps[at - 1].argval == "patch":
            *path, key = step.argval.split(".")
            found.append(Change(tuple(path), key, Kind.PATCH))
        elif step.opname.startswith(ROOTS):
            # From Python 3.13 on, one step may name two variables.
            root = step.argval[-1] if type(step.argval) is tuple else step.argval
            if step.opname == "LOAD_GLOBAL" or root in arguments:
                found += behind(root, steps, at + 1, kind_of_call(steps[at - 1], patches))
    return found


def kind_of_call(callee: dis.Instruction, patches: bool) -> Kind | None:
    """For a function that takes an object and the name of its attribute."""
    if (callee.opname, callee.argval) == ("LOAD_GLOBAL", "setattr"):
        return Kind.SET
    return Kind.PATCH if patches and callee.argval == "object" else None


def may_change(function: FunctionType, arguments: frozenset[str]) -> bool:
    """Disassembling is slow, and few functions need it."""
    code = function.__code__
    operations = code.co_code[::2]
    if STORE_GLOBAL in operations or starts_patches(code) or ("setattr" in code.co_names and "monkeypatch" not in code.co_varnames):
        return True
    if METHODS.keys().isdisjoint(code.co_names) and not any(map(operations.__contains__, WRITES)):
        return False
    if arguments or "environ" in code.co_names or stores.STORE.search(operations.translate(None, stores.FILLERS)):
        return True
    values = [*map(function.__globals__.get, code.co_names)]
    values += [vars(value).get(name) for value in values if type(value) in state.SPACES for name in code.co_names]
    return any(issubclass(type(value), state.CONTAINERS) for value in values)


def behind(root: str, steps: list[dis.Instruction], at: int, call: Kind | None) -> Iterator[Change]:
    """The change that the steps from `at` on make to a variable that was just loaded."""
    path: tuple[str, ...] = (root,)
    while steps[at].opname in ("LOAD_ATTR", "LOAD_METHOD"):
        path, at = (*path, steps[at].argval), at + 1
    first, second = steps[at], steps[min(at + 1, len(steps) - 1)]
    key = first.argval if first.opname == "LOAD_CONST" and type(first.argval) is str else ""
    if call and key:
        yield Change(path, key, call)
    elif path[-2:] == ("environ", "update"):
        yield from (Change(path[:-1], name, Kind.SET) for name in upper_case_texts(steps, at))
    elif first.opname in OF_ATTRIBUTE:
        yield Change(path, first.argval, OF_ATTRIBUTE[first.opname])
    elif first.opname in ("COPY", "DUP_TOP") and second.opname == "LOAD_ATTR":
        yield Change(path, second.argval, Kind.ADD)
    elif first.opname.startswith("LOAD_") and (second.opname in OF_ITEM or (second.opname, second.arg) == ("COPY", 2)):
        kind = OF_ITEM.get(second.opname, Kind.ADD)
        yield Change(path, key, Kind.ADD if kind is Kind.SET and not key else kind)
    elif len(path) > 1 and path[-1] in METHODS:
        yield Change(path[:-1], key if path[-1] in ("pop", "setdefault") else "", METHODS[path[-1]])


def upper_case_texts(steps: list[dis.Instruction], at: int) -> Iterator[str]:
    """In the rest of a statement that is a call."""
    while at < len(steps) and steps[at].opname != "POP_TOP":
        value, at = steps[at].argval, at + 1
        yield from (text for text in (value if type(value) is tuple else (value,)) if type(text) is str and text.isupper())
