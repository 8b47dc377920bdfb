"""Finds tests that read what other tests have stored, as in `state.token = token` or `os.environ["TOKEN"] = token`.

In another process they would fail, or skip themselves by mistake. A check in order is only for failures, and may not reach other files.
"""

from __future__ import annotations

import dis
import inspect
import re
import sys
from collections import defaultdict
from functools import lru_cache
from pathlib import PosixPath
from types import ModuleType
from typing import TYPE_CHECKING

from muster_pytest import state

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType, FunctionType

SKIPS = frozenset(("skip", "skipTest", "SkipTest", "xfail"))
# Words of code that looks something up by name: a file, a variable of the environment, or an entry of pytest's cache.
LOOKUPS = frozenset(("exists", "isfile", "isdir", "is_file", "is_dir", "environ", "getenv", "cache"))
STORE_ATTR, STORE_SUBSCR = dis.opmap["STORE_ATTR"], dis.opmap["STORE_SUBSCR"]
# Operations that give an attribute or a fixed key of a global object a value.
STORE = re.compile(
    b"%b%b*(?:%b|%b%b)"
    % tuple(re.escape(bytes([dis.opmap[name]])) for name in ("LOAD_GLOBAL", "LOAD_ATTR", "STORE_ATTR", "LOAD_CONST", "STORE_SUBSCR"))
)
# They only take up room between the others.
FILLERS = bytes([0, dis.opmap["EXTENDED_ARG"]])


# Several checks read the same functions.
@lru_cache(maxsize=1024)
def steps_of(code: CodeType) -> list[dis.Instruction]:
    return [step for step in dis.get_instructions(code) if step.opcode not in FILLERS]


def words_of(code: CodeType) -> set[str]:
    return {*code.co_names, *(text for text in code.co_consts if type(text) is str)}


def texts_of(function: FunctionType) -> set[str]:
    """The texts and paths in a function, and in the globals that it names."""
    values = (*function.__code__.co_consts, *map(function.__globals__.get, function.__code__.co_names))
    return {str(value) for value in values if type(value) in (str, PosixPath)}


def arguments_of(code: CodeType) -> set[str]:
    return set(code.co_varnames[: code.co_argcount]) - {"self"}


def global_stores(code: CodeType) -> Iterator[list[str]]:
    """The names that lead from a global to each value that code stores."""
    # Disassembling is slow, and few tests need it.
    steps = steps_of(code) if STORE.search(code.co_code[::2].translate(None, FILLERS)) else []
    for found in STORE.finditer(bytes(step.opcode for step in steps)):
        path = [step.argval for step in steps[found.start() : found.end()] if step.opcode != STORE_SUBSCR]
        if type(path[-1]) is str:
            yield path


def stored_keys(code: CodeType) -> set[object]:
    """The attributes and fixed keys that code gives a value, in any object."""
    steps = steps_of(code) if {STORE_ATTR, STORE_SUBSCR}.intersection(code.co_code[::2]) else []
    indexes = (steps[at - 1] for at, step in enumerate(steps) if step.opcode == STORE_SUBSCR)
    return {step.argval for step in indexes if step.opname == "LOAD_CONST"} | {step.argval for step in steps if step.opcode == STORE_ATTR}


def is_unset(function: FunctionType, path: list[str]) -> bool:
    """Whether a module, a dict or an object of the suite has no value there yet. Runs no code of the suite."""
    owner = function.__globals__.get(path[0])
    for name in path[1:-1]:
        owner = inspect.getattr_static(owner, name, None)
    if type(owner) is dict:
        return owner.get(path[-1]) is None
    kind = owner if type(owner) is type else type(owner)
    is_plain = kind is ModuleType or kind.__name__ == "SimpleNamespace" or state.is_own_module(sys.modules.get(kind.__module__))
    return is_plain and inspect.getattr_static(owner, path[-1], None) is None


def before_skip(code: CodeType) -> set[str]:
    """Names and texts that code mentions before its last skip."""
    values = (step.argval if type(step.argval) is tuple else (step.argval,) for step in steps_of(code))
    words = [word for value in values for word in value if type(word) is str]
    end = max((at for at, word in enumerate(words) if word in SKIPS), default=0)
    return {"environ" if word == "getenv" else word for word in words[:end]}


def names_of_things(function: FunctionType) -> set[str]:
    """Texts that may name a file, a variable or an entry, and the globals that hold such texts."""
    code, space = function.__code__, function.__globals__
    texts = {text for text in code.co_consts if type(text) is str and len(text) > 2}
    return texts | {name for name in code.co_names if type(space.get(name)) in (str, PosixPath) and not name.startswith("__")}


def decide_skips(tests: set[FunctionType], skippers: set[FunctionType]) -> bool:
    """Whether one of the tests changes a fixture on which a skip depends, or names a thing that is looked up for one."""
    things: set[str] = set()
    fixtures: set[str] = set()
    keys: set[str] = set()
    for function in skippers if tests else ():
        code = function.__code__
        words = before_skip(code) if arguments_of(code) or not LOOKUPS.isdisjoint(code.co_names) else set()
        if words & LOOKUPS:
            things |= names_of_things(function) & words
        if words & arguments_of(code):
            fixtures |= words & arguments_of(code)
            keys |= words
    codes = (test.__code__ for test in tests if fixtures)
    changing = (code for code in codes if fixtures & arguments_of(code) and keys & words_of(code))
    return any(keys & stored_keys(code) for code in changing) or any(things & names_of_things(test) for test in tests if things)


class Stores:
    """Takes the tests, and their fixtures that may skip."""

    def __init__(self) -> None:
        self.files: dict[FunctionType, set[str]] = defaultdict(set)

    def note(self, function: FunctionType, file: str) -> None:
        self.files[function].add(file)

    def coupled(self) -> Iterator[set[str]]:
        """Sets of files that must share a process."""
        skippers = {function for function in self.files if not SKIPS.isdisjoint(function.__code__.co_names)}
        yield from self.by_globals(skippers)
        yield from ({file} for file in self.by_skips(skippers))

    def by_globals(self, skippers: set[FunctionType]) -> Iterator[set[str]]:
        # By key and name of the object. A value that was set before matters only if it decides a skip.
        writers: dict[str, dict[str, set[FunctionType]]] = defaultdict(lambda: defaultdict(set))
        unset: set[tuple[str, str]] = set()
        for function in self.files:
            for path in global_stores(function.__code__):
                writers[path[-1]][path[-2]].add(function)
                if is_unset(function, path):
                    unset.add((path[-1], path[-2]))
        readers: dict[tuple[str, str], set[str]] = defaultdict(set)
        for function in self.files if unset else skippers:
            words = words_of(function.__code__)
            keys = writers.keys() & words
            decisive = before_skip(function.__code__) if keys and function in skippers else set()
            read = [(key, owner) for key in keys for owner in writers[key] if function not in writers[key][owner]]
            for key, owner in read:
                if {key, owner} <= decisive or (owner in words and (key, owner) in unset):
                    readers[key, owner] |= self.files[function]
        return (files.union(*map(self.files.__getitem__, writers[key][owner])) for (key, owner), files in readers.items())

    def by_skips(self, skippers: set[FunctionType]) -> Iterator[str]:
        by_file: dict[str, set[FunctionType]] = defaultdict(set)
        for function in self.files if skippers else ():
            for file in self.files[function]:
                by_file[file].add(function)
        return (file for file, functions in by_file.items() if decide_skips(functions - skippers, functions & skippers))
