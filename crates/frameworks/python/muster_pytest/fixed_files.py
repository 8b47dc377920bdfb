"""Finds tests that write or delete a file with a fixed name, and the tests that name the same file."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import limits, scratch, stores

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FunctionType

    import pytest

    from muster_pytest.callees import Callees
    from muster_pytest.surroundings import Test

# Calls that create or delete a file. Those that open one also need a mode.
WRITING = frozenset(("write_text", "write_bytes", "unlink", "rmtree", "sqlite3"))
COPYING = frozenset(("copy", "copy2", "copyfile", "move", "rename"))
OPENING = WRITING | COPYING | {"open", "FileHandler", "basicConfig"}
CHANGING = OPENING | {"touch", "remove"}
# Code that mentions one of these probably has a directory of its own.
PRIVATE = re.compile(r"tmp|(?<!at)temp(?!late)|isolated|chdir|pytester|testdir|worker|^fs$|mock|(?<!dis)patch", re.IGNORECASE)
BACKUP = re.compile(r"[._-](bak|backup|orig|old|save|saved)$")
FILE_NAME = re.compile(r"[\w./-]*\w\.[a-z]\w{0,6}")
PATH = re.compile(r"\w[\w./-]*/\w[\w-]*")


class Shared(NamedTuple):
    """A file that several tests name. Those that change it are not among the readers."""

    path: str
    readers: list[Test]
    writers: list[Test]

    def test_files(self) -> set[str]:
        return {test.file for test in self.readers + self.writers}


def is_private(function: FunctionType) -> bool:
    return any(map(PRIVATE.search, (*function.__code__.co_names, *function.__code__.co_varnames)))


def overwrites(function: FunctionType, texts: set[str]) -> bool:
    names = function.__code__.co_names
    if OPENING.isdisjoint(names):
        return False
    # With two processes, the second backup would be of the first one's changes, and the user's file would be lost.
    backs_up = not COPYING.isdisjoint(names) and any(map(BACKUP.search, texts))
    return backs_up or not (WRITING.isdisjoint(names) and scratch.OVERWRITING_MODES.isdisjoint(texts))


def overwritten_by(function: FunctionType, item: pytest.Function) -> set[str]:
    """Two tests that overwrite a file must never run at once, however many there are."""
    texts = set() if OPENING.isdisjoint(function.__code__.co_names) else stores.texts_of(function)
    names = set(filter(FILE_NAME.fullmatch, texts)) if texts and overwrites(function, texts) and not is_private(function) else set()
    return set() if names and scratch.holds_all_writes(function, item) else names


def changed_by(function: FunctionType) -> set[str]:
    """Finds more than `overwritten_by`, and errs more often."""
    names = function.__code__.co_names
    if CHANGING.isdisjoint(names) or is_private(function):
        return set()
    texts = stores.texts_of(function) - {function.__code__.co_filename}
    writes, removes = "open" in names and not scratch.WRITING_MODES.isdisjoint(texts), "os" in names and "remove" in names
    if not (writes or removes or "touch" in names or overwrites(function, texts)):
        return set()
    # A name without an extension must be in a directory that exists.
    folders = ("", os.path.dirname(function.__code__.co_filename))
    paths = (text for text in filter(PATH.fullmatch, texts) for at in folders if os.path.isdir(os.path.join(at, os.path.dirname(text))))
    return {*filter(FILE_NAME.fullmatch, texts), *paths}


def is_same(one: str, other: str) -> bool:
    """Each may be relative to another directory."""
    shorter, longer = sorted((f"/{os.path.normpath(path).lstrip('./')}" for path in (one, other)), key=len)
    return longer.endswith(shorter)


def shared(tests: list[Test], callees: Callees) -> Iterator[Shared]:
    """Files whose tests must share a process. The order is no matter: a later test may have run first."""
    around = {each: callees.reached(each.functions) for each in {test.around for test in tests}}
    changed = {function: changed_by(function) for function in set().union(*around.values(), *(test.functions for test in tests))}
    by_name: dict[str, set[str]] = defaultdict(set)
    for path in set().union(*changed.values()):
        by_name[path.rpartition("/")[2]].add(path)
    named: dict[FunctionType, set[str]] = {}
    for function in changed if by_name else ():
        paths = {path for text in stores.texts_of(function) for path in by_name.get(text.rpartition("/")[2], ()) if is_same(text, path)}
        if paths and not is_private(function):
            named[function] = paths
    files = {path: Shared(path, [], []) for path in set().union(*named.values())}
    written: set[str] = set()
    for test in tests if named else ():
        functions = named.keys() & (*test.functions, *around[test.around])
        if functions and not has_own_directory(test):
            own = set().union(*(changed[each] for each in functions if changed[each] and not scratch.holds_all_writes(each, test.item)))
            written |= own
            for path in set().union(*map(named.__getitem__, functions)):
                (files[path].writers if any(is_same(path, each) for each in own) else files[path].readers).append(test)
    found = map(files.__getitem__, sorted(written))
    return (each for each in found if len(each.readers + each.writers) > 1 and len(each.test_files()) <= limits.FILE_USERS_MAX)


def has_own_directory(test: Test) -> bool:
    moves = any(name in ("chdir", "mkdtemp", "TemporaryDirectory") for each in test.around.functions for name in each.__code__.co_names)
    return moves or is_private(test.functions[0]) or scratch.decorator_makes_directory(test.functions[0], test.item)
