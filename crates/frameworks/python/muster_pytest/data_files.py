"""Notices when a test opens a file in which the application keeps its data, such as `tasks.json`. That file is its database.

The same hook stops a runner from deleting another one's file of SQLite.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from types import ModuleType
from typing import TYPE_CHECKING, Any

from muster_pytest import limits, sqlite_files
from muster_pytest.drivers import FILE, SQLITE, Connection, Database

if TYPE_CHECKING:
    from collections.abc import Callable

# Tests may replace these.
_FileIO, _modules = io.FileIO, sys.modules
# A pattern that begins with a fixed character is quick.
ENDING = re.compile(rb"""\.(?:jsonl?|csv|txt|pkl|pickle|ya?ml|ini|dat|xlsx)(?=["'])""")
STEM = re.compile(rb"""["'/]([\w.-]+)$""")
STEM_BYTES_MAX = 100
WRITING = (b'"w', b"'w", b'"a"', b"'a'", b"r+", b".write", b".to_", b".save(", b"TinyDB")
OF_TESTS = re.compile(r"(^|\.)(test_|conftest$|tests?(\.|$))|_test$")
# By event: which argument has the path, and which the descriptor of a directory.
EVENTS = {"open": (0, None), "os.remove": (0, 1), "os.rename": (1, 3)}


def changes_data(path: str, mode: object, flags: int) -> bool:
    """Appended text is probably a log. With a mode, PyPy's flags are wrong."""
    if type(mode) is not str:
        return bool(flags & (os.O_WRONLY | os.O_RDWR))
    return any(letter in mode for letter in ("wx+" if path.endswith(".txt") else "wxa+"))


class DataFiles:
    """One for each runner. Files that only tests name are left to `fixed_files`."""

    def __init__(self, project: str, listener: Callable[[Connection], None]) -> None:
        self.project, self.listener = project, listener
        self.names: set[str] = set()
        self.modules: set[str] = set()
        self.left_bytes = limits.DATA_SOURCE_BYTES_MAX
        self.may_write = self.are_used = self.has_hook = False
        self.events = EVENTS
        # Between tests, muster reads files itself.
        self.is_in_test = False

    def read_new_modules(self) -> None:
        if len(_modules) == len(self.modules) or self.left_bytes <= 0:
            return
        modules = _modules.copy()
        new, self.modules = modules.keys() - self.modules, set(modules)
        for name in new:
            path = vars(modules[name]).get("__file__") if type(modules[name]) is ModuleType else None
            if type(path) is str and self.is_of_project(path) and not OF_TESTS.search(str(name)):
                with contextlib.suppress(OSError), _FileIO(path) as file:
                    self.read(file.read(self.left_bytes))
        self.are_used = self.are_used or bool(self.names and self.may_write and self.left_bytes > 0)
        if self.are_used:
            self.watch()

    def is_of_project(self, path: str) -> bool:
        """Calls nothing that the test in flight may have replaced."""
        return path.startswith(self.project) and path.endswith(".py") and "-packages/" not in path and "/lib/python" not in path

    def watch(self) -> None:
        """The hook slows every `id()` down for good, so only suites with such files get it."""
        if not self.has_hook:
            sys.addaudithook(self.note_event)
            self.has_hook = True

    def stop(self) -> None:
        """The hook cannot be removed, and is still called while Python clears the modules."""
        self.events = {}

    def read(self, source: bytes) -> None:
        self.left_bytes -= len(source)
        self.may_write = self.may_write or any(sign in source for sign in WRITING)
        for ending in ENDING.finditer(source):
            if stem := STEM.search(source, max(0, ending.start() - STEM_BYTES_MAX), ending.start()):
                self.names.add((stem[1] + ending[0]).decode())

    def note_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event not in self.events:
            return
        __tracebackhide__ = True
        at, folder_at = self.events[event]
        path = arguments[at]
        if type(path) is not str or (folder_at and arguments[folder_at] not in (None, -1)):
            return
        kind = FILE if path.rpartition("/")[2] in self.names else SQLITE
        if kind == SQLITE and event == "open":
            return
        only_reads = event == "open" and not changes_data(path, *arguments[1:3])
        path = sqlite_files.path_of(path, is_uri=False)
        if (self.is_in_test or not only_reads) and sqlite_files.has_fixed_name(path, self.project):
            self.listener(Connection(Database(kind, path, 0, ""), bool, only_if_taken=only_reads or kind == SQLITE))
