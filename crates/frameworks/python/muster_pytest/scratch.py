"""Recognises code that writes only into a temporary directory which a fixture, setup or decorator has made.

Names such as `pyproject.toml` are not shared there. Taking them for shared would put much of a suite into one process.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from functools import lru_cache
from types import FunctionType
from typing import TYPE_CHECKING, Any

from muster_pytest import callees, gathering, records, state

if TYPE_CHECKING:
    from collections.abc import Iterator

    import pytest

FIXTURES = frozenset(("tmp_path", "tmpdir", "tmp_path_factory", "tmpdir_factory", "pytester", "testdir"))
MAKERS = frozenset(("mkdtemp", "TemporaryDirectory"))
SETUPS = ("setUp", "asyncSetUp", "setup_method")
# Calls that change the path before the dot, all paths that they get, or the second.
OF_RECEIVER = frozenset(("write_text", "write_bytes", "touch"))
OF_ALL = frozenset(("unlink", "remove", "rmtree", "move", "rename"))
OF_SECOND = frozenset(("copy", "copy2", "copyfile"))
UNCLEAR = frozenset(("sqlite3", "FileHandler", "basicConfig"))
MODULES = frozenset(("os", "shutil", "io", "codecs", "gzip", "pathlib"))
OVERWRITING_MODES = frozenset(("w", "wb", "w+", "wt"))
WRITING_MODES = OVERWRITING_MODES | {"a", "ab", "a+", "r+", "r+b"}
# The root of a path that does not begin with an argument.
UNKNOWN = ""


def receiver_of(call: ast.Call) -> ast.expr | None:
    """The object of a method. None for a function, also for one such as `os.path.join`."""
    first = receiver = call.func.value if isinstance(call.func, ast.Attribute) else None
    while isinstance(first, ast.Attribute):
        first = first.value
    return None if getattr(first, "id", "") in MODULES else receiver


def changed_paths(call: ast.Call) -> list[ast.expr | None]:
    """None stands for a path that cannot be told."""
    name, receiver = records.called(call), receiver_of(call)
    first, second, *_ = *call.args, None, None
    if name in OF_RECEIVER:
        return [receiver]
    if name in OF_ALL:
        return [*filter(None, [receiver]), *call.args] or [None]
    if name in OF_SECOND:
        return [second] if call.args or call.keywords else []
    modes = [second, *(each.value for each in call.keywords if each.arg in ("mode", None))]
    if name == "open" and receiver and (first is None or is_writing(first) or (second is None and may_be_mode(first, receiver))):
        return [receiver] if first or any(modes) else []
    is_unclear = name == "open" and any(mode and not isinstance(mode, ast.Constant) for mode in modes)
    return [first] if is_unclear or any(map(is_writing, modes)) else []


def may_be_mode(argument: ast.expr, receiver: ast.expr) -> bool:
    """A path's `open` takes a mode, but that of a class such as `Image` takes a path."""
    return not isinstance(argument, ast.Constant) and not getattr(receiver, "id", "").istitle()


def is_writing(mode: ast.expr | None) -> bool:
    return isinstance(mode, ast.Constant) and mode.value in WRITING_MODES


def beginning(path: ast.expr | None) -> str:
    """The variable with which a path begins."""
    while not isinstance(path, ast.Name):
        if isinstance(path, ast.BinOp):
            path = path.left
        elif isinstance(path, (ast.Attribute, ast.Subscript, ast.FormattedValue, ast.Await)):
            path = path.value
        elif isinstance(path, ast.JoinedStr) and path.values:
            path = path.values[0]
        elif isinstance(path, ast.Call):
            is_conversion = records.called(path) in ("Path", "str", "join", "fspath")
            path = receiver_of(path) or (path.args[0] if is_conversion and path.args else path.func)
        else:
            return UNKNOWN
    return path.id


def assignments(nodes: list[ast.AST]) -> Iterator[tuple[ast.expr, ast.expr | None]]:
    for node in nodes:
        if isinstance(node, ast.Assign):
            yield from ((target, node.value) for target in node.targets)
        elif isinstance(node, (ast.AnnAssign, ast.NamedExpr)):
            yield node.target, node.value
        elif isinstance(node, ast.withitem) and node.optional_vars:
            yield node.optional_vars, node.context_expr
        elif isinstance(node, (ast.For, ast.comprehension)):
            yield node.target, node.iter


@lru_cache(maxsize=4096)
def roots_of(function: FunctionType) -> frozenset[tuple[str, bool]]:
    """The variables with which the paths begin that a function changes, and whether each is the whole path."""
    nodes = records.nodes_of(function)
    calls = [node for node in nodes if isinstance(node, ast.Call)]
    callables = {call.func for call in calls}
    # As in `addCleanup(os.remove, name)`.
    passed_on = {getattr(node, "attr", None) or getattr(node, "id", "") for node in nodes if node not in callables}
    if not nodes or passed_on & (OF_RECEIVER | OF_ALL) or not UNCLEAR.isdisjoint(function.__code__.co_names):
        return frozenset([(UNKNOWN, False)])
    values: dict[str, list[ast.expr | None]] = defaultdict(list)
    for target, value in assignments(nodes):
        for name in target.elts if isinstance(target, ast.Tuple) else [target]:
            if isinstance(name, ast.Name):
                values[name.id].append(value)
    waiting = [(path, True) for call in calls for path in changed_paths(call)]
    seen: set[tuple[str, bool]] = set()
    for path, is_whole in waiting:
        root = beginning(path), is_whole and isinstance(path, ast.Name)
        if root not in seen:
            seen.add(root)
            waiting += [(value, root[1]) for value in values.get(root[0], ())]
    arguments = function.__code__.co_varnames[: function.__code__.co_argcount]
    return frozenset((name if name in arguments else UNKNOWN, whole) for name, whole in seen if name in arguments or name not in values)


def makes_directory(function: object) -> bool:
    plain = gathering.unwrap(function)
    return plain is not None and not MAKERS.isdisjoint(callees.names_of(plain.__code__))


def is_temporary(name: str, is_whole: bool, fixtures: dict[str, Any]) -> bool:
    """Whether a fixture builds on a temporary directory. In one that outlives a test, tests may share named files."""
    if name not in fixtures or not (is_whole or fixtures[name][-1].scope == "function"):
        return False
    needed = [name]
    for each in needed:
        for definition in fixtures.get(each, ()):
            if each in FIXTURES or makes_directory(definition.func):
                return True
            needed += set(definition.argnames).difference(needed)
    return False


def class_makes_directory(item: pytest.Function) -> bool:
    bases = state.bases_of(item.cls) if isinstance(item.cls, type) else ()
    return any(makes_directory(space.get(name)) for space in map(state.space_of, bases) for name in SETUPS)


def decorator_makes_directory(function: FunctionType, item: pytest.Function) -> bool:
    """Whether `function` is the test itself, inside a decorator such as `@tempdir()`."""
    wrapper = getattr(getattr(item.parent, "obj", None), item.originalname, None)
    if gathering.unwrap(wrapper) is not function:
        return False
    while type(wrapper) is FunctionType and wrapper is not function:
        if not MAKERS.isdisjoint(callees.names_of(wrapper.__code__)):
            return True
        wrapper = vars(wrapper).get("__wrapped__")
    return False


def is_own_root(name: str, is_whole: bool, function: FunctionType, item: pytest.Function) -> bool:
    fixtures = item._fixtureinfo.name2fixturedefs
    if name == "self":
        return class_makes_directory(item)
    if name == UNKNOWN or name in fixtures:
        return is_temporary(name, is_whole, fixtures)
    # Only a decorator can give a test such an argument.
    return decorator_makes_directory(function, item)


def holds_all_writes(function: FunctionType, item: pytest.Function) -> bool:
    """`function` is the test, or one of its fixtures or helpers."""
    return all(is_own_root(name, is_whole, function, item) for name, is_whole in roots_of(function))
