"""Reads from the source of an application in which files and directories it may keep its data."""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from traceback import walk_stack
from types import ModuleType
from typing import TYPE_CHECKING

from muster_pytest import data_paths, limits

if TYPE_CHECKING:
    from collections.abc import Iterable

# Tests may replace these.
_FileIO, _modules, _list, _encode = io.FileIO, sys.modules, os.listdir, os.fsencode
OWN = os.path.dirname(__file__)
# A pattern that begins with a fixed character is quick.
ENDING = re.compile(rb"""\.(?:jsonl?|[ct]sv|txt|pkl|pickle|ya?ml|ini|dat|xlsx|xml|np[yz])(?=["'])""")
STEM = re.compile(rb"""["'/]([\w.-]+)$""")
STEM_BYTES_MAX = 100
SPELLINGS = (b'"%s"', b"'%s'", b'"%s/', b"'%s/", b'/%s"', b"/%s'", b"/%s/")
WRITING = (b'"w', b"'w", b'"a"', b"'a'", b"r+", b".write", b".to_", b".save(", b"TinyDB", b"shutil.copy")
LISTING = (b"listdir(", b"scandir(", b".iterdir(", b"glob(", b"os.walk(")
# Surer signs than those of `WRITING`.
SAVING = [re.compile(each) for each in (rb"\.(?:write_text|write_bytes|dump|to_csv)\(", rb'"[wa]b?"[,)]', rb"'[wa]b?'[,)]")]
ASKING = (b"exists(", b"isfile(", b"is_file(", b"isdir(", b"is_dir(", b".glob(")
# An expression for a path, such as `self.path` or `location()`.
PATH = rb"""([\w.]{1,80}(?:\(\))?|["'][\w./-]{1,80}["'])"""
# These are compiled only for a module that saves something.
READS = (rb"""open\(%s(?:\)|, ?(?:mode=)?["']r|, ?[en])""", rb"""%s\)?\.(?:read_text|read_bytes|open\((?:[)en]|["']r))""", rb"read_csv\(%s")
WRITES = (
    rb"""open\(%s, ?(?:mode=)?["'](?:[wa]|r\+)""",
    rb"""%s\)?\.(?:write_text|write_bytes|open\(["'][wa])""",
    rb"(?:to_csv\(|replace\((?:[\w.]+, ?)?)%s",
)
ACCESS = re.compile(rb"open\(|\.read_|\.write_|to_csv\(|replace\(")
# Such files may be missing for good.
OPTIONAL = re.compile(r"conf|setting|secret|credential|requirement|\.(ya?ml|ini)$", re.IGNORECASE)
# Text that is appended to such a file is probably never read by a test.
LOG = re.compile(r"(log|err|debug|out|trace|report|result|audit|event|history)[^/]*\.txt$", re.IGNORECASE)
HOME = os.path.expanduser("~").rstrip("/")
# Directories of tools, and temporary ones.
NOT_FIXED = ("/.cache/", "-packages/", "/popen-gw", "/pytest-of-", "/tmp")
OF_TESTS = re.compile(r"(^|\.)(test_|conftest$|tests?(\.|$))|_test$")
# Tests write their own output there, and Python its bytecode.
NOT_FOR_DATA = frozenset(("test", "tests", "testing", "__pycache__"))


def is_for_data(path: str) -> bool:
    """Whether it has the ending of a data file, and no name from `tempfile`."""
    name = _encode(path).rpartition(b"/")[2]
    return bool(ENDING.search(name + b'"')) and not name.startswith(b"tmp")


def entries(folder: str) -> list[bytes]:
    """The hook of `data_files` ignores paths of bytes."""
    return _list(_encode(folder))


def has_code(folder: str) -> bool:
    try:
        return any(name.endswith(b".py") for name in entries(folder))
    except OSError:
        return False


def reads_what_it_writes(source: bytes) -> bool:
    """Whether a module opens the same path for both. Otherwise its files are input or output."""
    if not any(sign in source for sign in (b"open(", b".read_")):
        return False
    lines = b"\n".join(filter(ACCESS.search, source.splitlines()))
    read, written = ({path for form in forms for path in re.findall(form % PATH, lines)} for forms in (READS, WRITES))
    return not read.isdisjoint(written)


class DataNames:
    """One for each process. Files that tests write themselves are left to `fixed_files`."""

    def __init__(self) -> None:
        self.project = ""
        self.modules: set[str] = set()
        self.paths: set[str] = set()
        self.source = bytearray()
        self.files: set[str] = set()
        self.may_write = self.may_list = False
        # The paths of the modules that save something, and whether one of them asks if its data exists.
        self.stores: set[str] = set()
        self.may_ask = False
        # Those of them that read their files again.
        self.loaders: set[str] = set()
        # For each directory that was asked about: its data directory, or nothing.
        self.folders: dict[str, str] = {}
        self.asked: dict[str, bool] = {}

    def read_new_modules(self) -> None:
        if len(_modules) == len(self.modules) or self.is_too_large():
            return
        modules = _modules.copy()
        new, self.modules = modules.keys() - self.modules, set(modules)
        for name in new:
            path = vars(modules[name]).get("__file__") if type(modules[name]) is ModuleType else None
            if type(path) is str:
                self.read_module(str(name), path)

    def read_before_import(self, name: str, folders: Iterable[object]) -> None:
        """A test that imports the application may use its data in the next line."""
        for folder in folders:
            for ending in (".py", "/__init__.py") if type(folder) is str else ():
                self.read_module(name, f"{folder}/{name.rpartition('.')[2]}{ending}")

    def read_module(self, name: str, path: str) -> None:
        if self.is_of_project(path) and path not in self.paths and not (OF_TESTS.search(name) or self.is_too_large()):
            # The hook of `data_files` ignores paths of bytes.
            with contextlib.suppress(OSError, ValueError), _FileIO(_encode(path)) as file:
                self.paths.add(path)
                self.read(path, file.read(limits.DATA_SOURCE_BYTES_MAX - len(self.source)))

    def is_of_project(self, path: str) -> bool:
        """Calls nothing that the test in flight may have replaced."""
        is_installed = "-packages/" in path or "/lib/python" in path or path.startswith(OWN)
        return path.startswith(self.project) and path.endswith(".py") and not is_installed

    def read(self, path: str, source: bytes) -> None:
        self.source += source
        self.folders.clear()
        self.asked.clear()
        self.may_write = self.may_write or any(sign in source for sign in WRITING)
        self.may_list = self.may_list or any(sign in source for sign in LISTING)
        if any(sign.search(source) for sign in SAVING):
            self.stores.add(path)
            if reads_what_it_writes(source):
                self.loaders.add(path)
            self.may_ask = self.may_ask or any(sign in source for sign in ASKING)
        for ending in ENDING.finditer(source):
            if stem := STEM.search(source, max(0, ending.start() - STEM_BYTES_MAX), ending.start()):
                self.files.add((stem[1] + ending[0]).decode())

    def is_small(self) -> bool:
        return len(self.source) < limits.SMALL_SOURCE_BYTES_MAX

    def is_too_large(self) -> bool:
        return len(self.source) >= limits.DATA_SOURCE_BYTES_MAX

    def may_have_data(self) -> bool:
        return bool(self.files or self.may_list or self.loaders) and self.may_write and not self.is_too_large()

    def is_data_file(self, path: str) -> bool:
        folder, _, name = path.rpartition("/")
        if name not in self.files or folder == data_paths.TEMPORARY:
            return name in self.files
        root = next((root for root in (self.project, HOME) if root and path.startswith(f"{root}/")), None)
        return root is not None and not any(part in path.removeprefix(root) for part in NOT_FIXED)

    def caller(self) -> str:
        """The file of the innermost caller in the project."""
        files = (frame.f_code.co_filename for frame, _ in walk_stack(sys._getframe()))
        return next(filter(self.is_of_project, files), "")

    def is_wanted_by_store(self, path: str) -> bool:
        """Whether the caller is a module that may save this file later."""
        if not (self.is_small() and NOT_FOR_DATA.isdisjoint(path.removeprefix(self.project).split("/"))):
            return False
        return self.caller() in self.stores and not OPTIONAL.search(path.rpartition("/")[2])

    def data_folder(self, folder: str) -> str:
        """The outermost directory around this one that the application names, and that has no code; empty if there is none."""
        found = self.folders.get(folder)
        if found is None:
            parts = folder.removeprefix(self.project).split("/")
            may_count = self.may_list and len(parts) <= limits.DATA_DEPTH_MAX and NOT_FOR_DATA.isdisjoint(parts)
            found = self.folders[folder] = self.search(folder) if may_count else ""
        return found

    def search(self, folder: str) -> str:
        parent, _, name = folder.rpartition("/")
        if not self.may_hold_data(folder):
            return ""
        return self.data_folder(parent) or (folder if data_paths.has_fixed_name(folder, self.project) and self.has_name(name) else "")

    def may_hold_data(self, folder: str) -> bool:
        is_inside = folder.startswith((f"{self.project}/", f"{data_paths.TEMPORARY}/"))
        if not is_inside or f"{self.project}/".startswith(f"{folder}/") or "/pytest-of-" in folder.removeprefix(self.project):
            return False
        return not has_code(folder)

    def has_name(self, name: str) -> bool:
        """As a whole string, or as a part of a path."""
        found = self.asked.get(name)
        if found is None:
            word = _encode(name)
            found = self.asked[name] = bool(word) and word in self.source and any(form % word in self.source for form in SPELLINGS)
        return found
