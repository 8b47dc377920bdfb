"""Reads from the bytecode of a function which variables it changes, in globals and in its arguments."""

from __future__ import annotations

import dis
import enum
import re
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import paths, state, stores
from muster_pytest.late_imports import IMPORT
from muster_pytest.singletons import Singleton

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
    # Of a whole module.
    RELOAD = enum.auto()
    # The object is dropped, with all that was done to it.
    RESET = enum.auto()


class Change(NamedTuple):
    # To the changed object; empty for the function's module.
    path: paths.Path
    # The attribute or fixed key; empty if the whole container changes.
    key: str
    kind: Kind


ADDING = frozenset(("add", "append", "extend", "insert"))
LOOKUPS = frozenset(("get", "KeyError", "pop", "remove", "discard"))
METHODS = {"clear": Kind.SET}
METHODS |= dict.fromkeys((*ADDING, "setdefault", "update"), Kind.ADD)
METHODS |= dict.fromkeys(("discard", "pop", "remove"), Kind.REMOVE)
OF_ATTRIBUTE = {"STORE_ATTR": Kind.SET, "DELETE_ATTR": Kind.REMOVE}
OF_ITEM = {"STORE_SUBSCR": Kind.SET, "DELETE_SUBSCR": Kind.REMOVE, "DUP_TOP_TWO": Kind.ADD}
STORE_GLOBAL = dis.opmap["STORE_GLOBAL"]
WRITES = frozenset(dis.opmap[name] for name in ("STORE_ATTR", "DELETE_ATTR", "STORE_SUBSCR", "DELETE_SUBSCR"))
STOPS = frozenset(("stop", "stopall"))
WITH, RETURN, CONSTANT, CONTAINS = (dis.opmap[name] for name in ("WITH_EXCEPT_START", "RETURN_VALUE", "LOAD_CONST", "CONTAINS_OP"))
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


def adds_to_container(code: CodeType) -> bool:
    """Whether it may, and looks nothing up first, as it would in a cache."""
    operations = code.co_code[::2]
    adds = stores.STORE_SUBSCR in operations or not ADDING.isdisjoint(code.co_names)
    return adds and code.co_name != "__init__" and CONTAINS not in operations and LOOKUPS.isdisjoint(code.co_names)


def sets_environment(code: CodeType) -> bool:
    return "setenv" in code.co_names or ("patch" in code.co_names and "environ" in code.co_names)


def of(function: FunctionType, arguments: frozenset[str], named: list[object]) -> list[Change]:
    """Changes of globals, of imports and of these arguments. `named` has the objects that the function names."""
    code, names_singleton = function.__code__, any(type(each) is Singleton for each in named)
    if not may_change(code, arguments, named, names_singleton):
        return []
    steps, patches = paths.steps_of(code), starts_patches(code)
    uses = {use.start: use for use in paths.uses(steps, arguments)}
    found: list[Change] = []
    for at, step in enumerate(steps):
        if step.opcode == STORE_GLOBAL:
            is_sum = steps[at - 1].opname.startswith(("BINARY_OP", "INPLACE_"))
            found.append(Change((), step.argval, Kind.ADD if is_sum else Kind.SET))
        elif patches and step.opcode == CONSTANT and type(step.argval) is str and steps[at - 1].argval == "patch":
            *path, key = step.argval.split(".")
            found.append(Change(tuple(path), key, Kind.PATCH))
        elif at in uses:
            found += behind(uses[at].path, steps, uses[at].end, kind_of_call(steps[at - 1], patches))
            if names_singleton and sets_environment(code):
                found += made_with_environment(uses[at].path, found)
    return found


def made_with_environment(path: paths.Path, earlier: list[Change]) -> Iterator[Change]:
    """A singleton keeps what it has read from the environment. A test that begins by emptying a cache will fill it again."""
    if "cache_clear" in path:
        if all(change.path != earlier[-1].path for change in earlier[:-1]):
            yield earlier[-1]._replace(kind=Kind.ADD)
    elif paths.CALL in path:
        yield Change(path[: path.index(paths.CALL) + 1], "", Kind.ADD)


def kind_of_call(callee: dis.Instruction, patches: bool) -> Kind | None:
    """For a function that takes an object and the name of its attribute, or that reloads a module."""
    if (callee.opname, callee.argval) == ("LOAD_GLOBAL", "setattr"):
        return Kind.SET
    if callee.argval == "reload":
        return Kind.RELOAD
    return Kind.PATCH if patches and callee.argval == "object" else None


def may_change(code: CodeType, arguments: frozenset[str], named: list[object], names_singleton: bool) -> bool:
    """Disassembling is slow, and few functions need it."""
    operations, names = code.co_code[::2], code.co_names
    if STORE_GLOBAL in operations or starts_patches(code) or ("setattr" in names and "monkeypatch" not in code.co_varnames):
        return True
    if "reload" in names or ("asyncio" in names and "run" in names):
        return True
    if names_singleton and ("cache_clear" in names or sets_environment(code)):
        return True
    if METHODS.keys().isdisjoint(names) and not any(map(operations.__contains__, WRITES)):
        return False
    if arguments or names_singleton or "environ" in names or stores.STORE.search(operations.translate(None, stores.FILLERS)):
        return True
    if any(issubclass(type(value), state.CONTAINERS) for value in named):
        return True
    spaces = [space for value in named if (space := vars(value) if type(value) in state.SPACES else state.fields_of(value))]
    if IMPORT in operations and any(name in space for name in stored_attributes(code) for space in spaces):
        return True
    return any(issubclass(type(space[name]), state.CONTAINERS) for space in spaces for name in names if name in space)


def stored_attributes(code: CodeType) -> set[str]:
    """Quick, but wrong for the names after the 256th."""
    return {code.co_names[index] for operation, index in zip(code.co_code[::2], code.co_code[1::2]) if operation == stores.STORE_ATTR}


def behind(path: paths.Path, steps: list[dis.Instruction], at: int, call: Kind | None) -> Iterator[Change]:
    """The change that the steps from `at` on make to an object that was just loaded."""
    first, second = steps[at], steps[min(at + 1, len(steps) - 1)]
    key = first.argval if first.opname == "LOAD_CONST" and type(first.argval) is str else ""
    # The key may be a path itself, as in `overrides[db.connect] = fake`.
    third = steps[paths.extended((), steps, at).end] if first.opname.startswith("LOAD_") else first
    method = path[:-1] if path[-1] == paths.CALL else path
    if call is Kind.RELOAD or (call and key):
        yield Change(path, key, call)
    elif path[-2:] == ("environ", "update"):
        yield from (Change(path[:-1], name, Kind.SET) for name in upper_case_texts(steps, at))
    elif path == ("asyncio", "run"):
        # It leaves no current loop, so that this function fails.
        yield Change(path[:1], "get_event_loop", Kind.ADD)
    elif "cache_clear" in path:
        yield Change((*path[: path.index("cache_clear")], paths.CALL), "", Kind.RESET)
    elif len(method) > 1 and method[-1] in METHODS and first.opname not in OF_ATTRIBUTE:
        yield Change(method[:-1], key if method[-1] in ("pop", "setdefault") else "", METHODS[method[-1]])
    elif first.opname in OF_ATTRIBUTE:
        yield Change(path, first.argval, OF_ATTRIBUTE[first.opname])
    elif first.opname in ("COPY", "DUP_TOP") and second.opname == "LOAD_ATTR":
        yield Change(path, second.argval, Kind.ADD)
    elif first.opname.startswith("LOAD_") and (third.opname in OF_ITEM or (third.opname, third.arg) == ("COPY", 2)):
        kind = OF_ITEM.get(third.opname, Kind.ADD)
        yield Change(path, key, Kind.ADD if kind is Kind.SET and not key else kind)


def upper_case_texts(steps: list[dis.Instruction], at: int) -> Iterator[str]:
    """In the rest of a statement that is a call."""
    while at < len(steps) and steps[at].opname != "POP_TOP":
        value, at = steps[at].argval, at + 1
        yield from (text for text in (value if type(value) is tuple else (value,)) if type(text) is str and text.isupper())
