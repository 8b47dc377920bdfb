"""Keeps what Python compiles anew each time pytest is imported: regular expressions, and the methods of dataclasses and named tuples.

That is about a sixth of the import. Nothing of this is in effect once a plugin or the suite is loaded.
"""

from __future__ import annotations

import _sre  # type: ignore[import-not-found]
import _thread
import collections
import marshal
import os
import sys
from contextlib import contextmanager, suppress
from importlib.util import source_hash

from muster_pytest import bytecode

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import CodeType
    from typing import Any

CHECKSUM_BYTES = 8


class Cache:
    """Entries are found by their source text, so another version of pytest only adds some."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.entries: dict[tuple[object, object], Any] = {}
        with suppress(OSError), open(path, "rb") as file:
            checksum, data = file.read(CHECKSUM_BYTES), file.read()
            self.entries = marshal.loads(data) if checksum == source_hash(data) else {}
        self.stored = len(self.entries)

    def store(self) -> None:
        """A torn file fails its checksum, and the next run writes it again."""
        if len(self.entries) > self.stored:
            with suppress(OSError, ValueError), open(self.path, "wb") as file:
                data = marshal.dumps(self.entries)
                file.write(source_hash(data) + data)

    def code(self, text: str, mode: str) -> CodeType:
        if (text, mode) not in self.entries:
            self.entries[text, mode] = compile(text, "<string>", mode, dont_inherit=True)
        return self.entries[text, mode]

    def evaluator(self, builtin: Callable[..., object]) -> Callable[..., object]:
        """Takes `exec` or `eval`."""
        return lambda text, *spaces: builtin(self.code(text, builtin.__name__) if type(text) is str else text, *spaces)

    def pattern_compiler(self, original: Callable[..., object]) -> Callable[..., object]:
        build = _sre.compile

        def compile_pattern(text: object, flags: int = 0) -> object:
            key = ascii(text), int(flags)
            if key in self.entries:
                return build(*self.entries[key])

            def note(pattern: Any, all_flags: int, program: list[int], *groups: Any) -> object:
                self.entries[key] = pattern, int(all_flags), [*map(int, program)], *groups
                return build(pattern, all_flags, program, *groups)

            with replaced(_sre, "compile", note):
                return original(text, flags)

        return compile_pattern


@contextmanager
def replaced(module: object, name: str, value: object) -> Iterator[None]:
    space = vars(module)
    before, space[name] = space.get(name), value
    try:
        yield
    finally:
        if before is None:
            del space[name]
        else:
            space[name] = before


@contextmanager
def cached() -> Iterator[None]:
    """Does nothing with an interpreter whose internals were not tried, or beside a thread of `sitecustomize`."""
    folder = os.path.join(bytecode.HOME, bytecode.FOLDER)
    is_known = sys.implementation.name == "cpython" and (3, 11) <= sys.version_info < (3, 16)
    if not (is_known and os.path.isdir(folder)) or _thread._count():
        yield
        return
    import re

    compiler = vars(re)["_compiler"]
    cache = Cache(os.path.join(folder, "generated-" + source_hash(f"{sys.version} {sys.flags.optimize}".encode()).hex()))
    with replaced(compiler, "compile", cache.pattern_compiler(compiler.compile)), replaced(collections, "eval", cache.evaluator(eval)):
        import dataclasses

        with replaced(dataclasses, "exec", cache.evaluator(exec)):
            yield
    cache.store()
