"""Reads from the source of an application in which files and directories it may keep its data."""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from traceback import walk_stack
from types import ModuleType

from muster_pytest import limits, sqlite_files

# Tests may replace these.
_FileIO, _modules, _list, _encode = io.FileIO, sys.modules, os.listdir, os.fsencode
OWN = os.path.dirname(__file__)
# A pattern that begins with a fixed character is quick.
ENDING = re.compile(rb"""\.(?:jsonl?|csv|txt|pkl|pickle|ya?ml|ini|dat|xlsx)(?=["'])""")
STEM = re.compile(rb"""["'/]([\w.-]+)$""")
STEM_BYTES_MAX = 100
WRITING = (b'"w', b"'w", b'"a"', b"'a'", b"r+", b".write", b".to_", b".save(", b"TinyDB", b"shutil.copy")
LISTING = (b"listdir(", b"scandir(", b".iterdir(", b"glob(", b"os.walk(")
# Surer signs than those of `WRITING`.
SAVING = [re.compile(each) for each in (rb"\.(?:write_text|write_bytes|dump|to_csv)\(", rb'"[wa]b?"[,)]', rb"'[wa]b?'[,)]")]
ASKING = (b"exists(", b"isfile(", b"is_file(", b"isdir(", b"is_dir(", b".glob(")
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


class DataNames:
    """One for each runner. Names that only tests have are left to `fixed_files`."""

    def __init__(self, project: str) -> None:
        self.project = project
        self.modules: set[str] = set()
        self.source = bytearray()
        self.files: set[str] = set()
        self.may_write = self.may_list = False
        # The paths of the modules that save something, and whether one of them asks if its data exists.
        self.stores: set[str] = set()
        self.may_ask = False
        # For each directory that was asked about: its data directory, or nothing.
        self.folders: dict[str, str] = {}

    def read_new_modules(self) -> None:
        if len(_modules) == len(self.modules) or self.is_too_large():
            return
        modules = _modules.copy()
        new, self.modules = modules.keys() - self.modules, set(modules)
        for name in new:
            path = vars(modules[name]).get("__file__") if type(modules[name]) is ModuleType else None
            if type(path) is str and self.is_of_project(path) and not OF_TESTS.search(str(name)):
                with contextlib.suppress(OSError), _FileIO(path) as file:
                    self.read(path, file.read(limits.DATA_SOURCE_BYTES_MAX - len(self.source)))

    def is_of_project(self, path: str) -> bool:
        """Calls nothing that the test in flight may have replaced."""
        return path.startswith(self.project) and path.endswith(".py") and "-packages/" not in path and "/lib/python" not in path

    def read(self, path: str, source: bytes) -> None:
        self.source += source
        self.folders.clear()
        self.may_write = self.may_write or any(sign in source for sign in WRITING)
        self.may_list = self.may_list or any(sign in source for sign in LISTING)
        if any(sign.search(source) for sign in SAVING):
            self.stores.add(path)
            self.may_ask = self.may_ask or any(sign in source for sign in ASKING)
        for ending in ENDING.finditer(source):
            if stem := STEM.search(source, max(0, ending.start() - STEM_BYTES_MAX), ending.start()):
                self.files.add((stem[1] + ending[0]).decode())

    def is_too_large(self) -> bool:
        return len(self.source) >= limits.DATA_SOURCE_BYTES_MAX

    def may_have_data(self) -> bool:
        return bool(self.files or self.may_list) and self.may_write and not self.is_too_large()

    def is_data_file(self, path: str) -> bool:
        folder, _, name = path.rpartition("/")
        if name not in self.files or folder == sqlite_files.TEMPORARY:
            return name in self.files
        root = next((root for root in (self.project, HOME) if root and path.startswith(f"{root}/")), None)
        return root is not None and not any(part in path.removeprefix(root) for part in NOT_FIXED)

    def is_wanted_by_store(self, path: str) -> bool:
        """Whether the innermost caller in the project is a module that may save this file later."""
        files = (frame.f_code.co_filename for frame, _ in walk_stack(sys._getframe()))
        caller = next((file for file in files if self.is_of_project(file) and not file.startswith(OWN)), "")
        return caller in self.stores and not OPTIONAL.search(path.rpartition("/")[2])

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
        return self.data_folder(parent) or (folder if sqlite_files.has_fixed_name(folder, self.project) and self.has_name(name) else "")

    def may_hold_data(self, folder: str) -> bool:
        is_inside = folder.startswith((f"{self.project}/", f"{sqlite_files.TEMPORARY}/"))
        if not is_inside or f"{self.project}/".startswith(f"{folder}/") or "/pytest-of-" in folder.removeprefix(self.project):
            return False
        try:
            return not any(name.endswith(b".py") for name in entries(folder))
        except OSError:
            return True

    def has_name(self, name: str) -> bool:
        """As a whole string, or as a part of a path."""
        return any(form % _encode(name) in self.source for form in (b'"%s"', b"'%s'", b'"%s/', b"'%s/", b'/%s"', b"/%s'"))
