"""Keeps modules as pytest has rewritten and compiled them, which can take as long as the rest of loading.

pytest's own cache is in the project: a fresh checkout has none, and PYTHONDONTWRITEBYTECODE turns it off. This one is in muster's
data. It has one file for each path: a checksum of the source and the code, then the code.
"""

from __future__ import annotations

import ast
import contextlib
import fcntl
import marshal
import os
import select
import sys
import warnings
from functools import cached_property
from importlib.util import source_hash
from pathlib import Path
from types import CodeType
from typing import IO, TYPE_CHECKING, Any

import _pytest.assertion.rewrite

from muster_pytest import limits

if TYPE_CHECKING:
    import pytest

rewrite: Any = _pytest.assertion.rewrite
# muster makes it when it installs these files.
DIRECTORY = Path(__file__).parents[2] / "rewritten"
CHECKSUM_BYTES = 8
# eventlet removes `select.poll`.
_open, _poll = open, select.poll


class Cache:
    """Stands in for pytest's function that rewrites a module. After any error, that function does the work."""

    def __init__(self) -> None:
        self.original = rewrite._rewrite_test
        self.is_on = False
        self.has_grown = False

    def start(self) -> None:
        self.is_on = DIRECTORY.is_dir() and bool({"source_stat", "source_hash"} & pyc_arguments())
        if self.is_on:
            rewrite._rewrite_test = self.rewrite_test

    def stop(self) -> None:
        if rewrite._rewrite_test == self.rewrite_test:
            rewrite._rewrite_test = self.original
        if self.is_on and self.has_grown:
            with contextlib.suppress(OSError):
                prune()
        self.is_on = False

    def rewrite_test(self, path: Path, config: pytest.Config) -> tuple[object, CodeType]:
        __tracebackhide__ = True
        found = self.obtain(path, config, limits.REWRITE_WAIT_MS) if self.is_on and self.is_pristine() else None
        return found or self.original(path, config)

    def is_pristine(self) -> bool:
        """Whether no plugin has changed how modules are rewritten."""
        methods = (value for value in vars(rewrite.AssertionRewriter).values() if callable(value))
        own = (self.original, rewrite.rewrite_asserts, *methods)
        is_own = all(file_of(function) == file_of(rewrite._read_pyc) for function in own)
        return is_own and file_of(ast.parse) == file_of(ast.walk) and not file_of(vars(rewrite).get("compile", compile))

    @cached_property
    def tools(self) -> tuple[object, ...]:
        """Everything besides the project that decides what the code is."""
        return sys.version, sys.flags.optimize, has_columns(), source_hash(Path(rewrite.__file__).read_bytes())

    def entry(self, path: Path, config: pytest.Config) -> Path:
        key = (*self.tools, str(path), config.getini("enable_assertion_pass_hook"))
        return DIRECTORY / source_hash(ascii(key).encode()).hex()

    def obtain(self, path: Path, config: pytest.Config, wait_ms: int) -> tuple[object, CodeType] | None:
        """Returns what pytest's function would. None if that must run, or if another process takes too long for this file."""
        try:
            status, source = path.stat(), path.read_bytes()
            with _open(self.entry(path, config), "a+b") as file:
                if not lock(file, wait_ms):
                    return None
                file.seek(0)
                checksum, code = file.read(CHECKSUM_BYTES), file.read()
                if checksum != source_hash(source + code):
                    code = self.compile(path, config)
                    if path.read_bytes() != source:
                        return None
                    self.has_grown = True
                    file.truncate(0)
                    file.write(source_hash(source + code) + code)
        except Exception:  # noqa: BLE001 - the suite may have replaced or forbidden any of these calls.
            return None
        stamp = status if "source_stat" in pyc_arguments() else source_hash(source)
        return (stamp, marshal.loads(code)) if code else None

    def compile(self, path: Path, config: pytest.Config) -> bytes:
        """Returns no code after a warning or an error. pytest must see those itself, in every run."""
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            try:
                code = marshal.dumps(self.original(path, config)[1])
            except Exception:  # noqa: BLE001 - pytest meets it again, and reports it.
                return b""
        return b"" if caught else code


def pyc_arguments() -> set[str]:
    """pytest marks its own cache with the status of the source or, from 9.2 on, with its hash."""
    code = getattr(getattr(rewrite, "_write_pyc", None), "__code__", None)
    return set(code.co_varnames) if code is not None else set()


def file_of(function: object) -> str:
    return getattr(getattr(getattr(function, "__func__", function), "__code__", None), "co_filename", "")


def has_columns() -> bool:
    positions = getattr(compile("a", "", "eval"), "co_positions", tuple)
    return any(position[2] is not None for position in positions())


def lock(file: IO[bytes], wait_ms: int) -> bool:
    for waited_ms in range(wait_ms + 1):
        _poll().poll(min(waited_ms, 1))
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
    return False


def prune() -> None:
    """Removes the oldest files if the cache is too large."""
    entries = sorted(((entry.stat(), entry.path) for entry in os.scandir(DIRECTORY)), key=lambda each: -each[0].st_mtime)
    size = 0
    for count, (status, path) in enumerate(entries):
        size += status.st_size
        if size > limits.REWRITTEN_BYTES_MAX or count >= limits.REWRITTEN_FILES_MAX:
            os.unlink(path)
