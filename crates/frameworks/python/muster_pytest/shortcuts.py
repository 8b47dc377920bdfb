"""Remembers answers that pytest works out again for every test."""

from __future__ import annotations

from pathlib import PosixPath
from types import FunctionType, MethodType
from typing import TYPE_CHECKING, Any

import _pytest._code.code
import _pytest.fixtures
import _pytest.nodes
import _pytest.python
import pluggy
from _pytest.compat import safe_getattr

from muster_pytest import frames, statements

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

# With one of these, a function stands for another.
REDIRECTS = frozenset(("__wrapped__", "__pytest_wrapped__", "place_as"))
# The types of most attributes of a module or class. None of them is a proxy.
PLAIN = frozenset(map(id, (FunctionType, type, property, dict, *map(type, vars(object).values()))))


def install_for_loading() -> None:
    replace(_pytest.fixtures.FixtureManager, "_find_wrapped_fixture_def", wrapped_fixtures)


def install(session: pytest.Session) -> None:
    """Call after the suite is loaded."""
    for owner, name, shorten in (
        (_pytest.python, "getfslineno", places),
        (_pytest.nodes, "absolutepath", absolute_paths),
        (_pytest.fixtures, "getfuncargnames", argument_names),
        (_pytest._code.code, "getstatementrange_ast", statements.remembered),
        (_pytest.python, "filter_traceback", frames.shown),
        (_pytest._code.code.Code, "path", frames.paths),
        (session, "gethookproxy", hook_proxies),
    ):
        replace(owner, name, shorten)


def replace(owner: object, name: str, shorten: Callable[[Any], Any]) -> None:
    found: Any = getattr(owner, name, None)
    original = found.fget if isinstance(found, property) else found
    # A plugin may have replaced it, and another pytest may lack it.
    if original is not None and getattr(original, "__module__", "").startswith("_pytest."):
        short = shorten(original)
        setattr(owner, name, short if original is found else property(short))


def wrapped_fixtures(original: Any) -> Callable[..., object]:
    """pytest tries to unwrap each attribute of each plugin, module and class."""

    def find(manager: object, obj: object, *arguments: object, **named: object) -> object:
        if id(type(obj)) in PLAIN and safe_getattr(obj, "__wrapped__", None) is None:
            return None
        return original(manager, obj, *arguments, **named)

    return find


def absolute_paths(original: Any) -> Callable[..., object]:
    """pytest parses the path of a file again for each of its tests."""
    last: object = object()

    def absolutepath(path: object) -> object:
        nonlocal last
        if path is last:
            return path
        found = original(path)
        if type(path) is PosixPath and found == path:
            last = path
        return found

    return absolutepath


def places(original: Any) -> Callable[..., object]:
    """The file and line of a test. pytest is asked once for each file."""
    paths: dict[str, object] = {}

    def getfslineno(obj: Any) -> object:
        function = obj.__func__ if type(obj) is MethodType else obj
        if type(function) is not FunctionType or not REDIRECTS.isdisjoint(function.__dict__):
            return original(obj)
        code = function.__code__
        if code.co_filename in paths:
            return paths[code.co_filename], code.co_firstlineno - 1
        path, line = original(obj)
        if type(path) is not str and (str(path), line) == (code.co_filename, code.co_firstlineno - 1):
            paths[code.co_filename] = path
        return path, line

    return getfslineno


def argument_names(original: Any) -> Callable[..., object]:
    """pytest inspects a new function without arguments for each use of `request`."""

    def getfuncargnames(function: Any, *arguments: object, **named: object) -> object:
        if type(function) is FunctionType and not function.__dict__ and not function.__code__.co_varnames:
            return ()
        return original(function, *arguments, **named)

    return getfuncargnames


def hook_proxies(original: Any) -> Callable[..., object]:
    """The hooks that apply to a path. The answer holds until the path changes or another `conftest.py` is loaded."""
    manager = original.__self__.config.pluginmanager
    conftests, folders = (getattr(manager, name, None) for name in ("_conftest_plugins", "_dirpath2confmods"))
    # With an old pluggy, a proxy misses plugins that are registered later.
    if conftests is None or folders is None or not hasattr(pluggy, "HookRelay"):
        return original
    last: tuple[object, int, object] = (None, -1, None)

    def gethookproxy(fspath: object) -> object:
        nonlocal last
        path, loaded, proxy = last
        if path is not fspath or loaded != len(conftests) + len(folders):
            proxy = original(fspath)
            last = (fspath, len(conftests) + len(folders), proxy)
        return proxy

    return gethookproxy
