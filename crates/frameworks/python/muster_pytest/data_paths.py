"""The paths of databases on disk, and which of them tests may share. Most are temporary, belong to a tool, or are only read."""

from __future__ import annotations

import os
import re
import time
from pathlib import PurePath
from stat import S_ISREG
from urllib.parse import unquote

# Tests may replace these.
_stat, _cwd, _normal, _Path = os.stat, os.getcwd, os.path.normpath, PurePath
BEGAN_NS = time.time_ns()
TEMPORARY = os.environ.get("TMPDIR", "/tmp").rstrip(os.sep)
# Names with a process id, a time or a random part have several digits.
GENERATED = re.compile(r"[a-z].*\d.*\d|\d.*\d.*[a-z]", re.IGNORECASE)
# Each kind of dbm adds its own endings to the name of a shelf.
SHELF_ENDINGS = (".db", ".dat", ".dir", ".pag", ".bak")


def path_of(database: str | bytes | os.PathLike[str], is_uri: bool) -> str:
    """Empty for a database in memory, and for one that is opened only for reading."""
    name = os.fsdecode(database)
    if is_uri and name.startswith("file:"):
        name, _, options = name.removeprefix("file:").partition("?")
        name = unquote(name.removeprefix("//")) if {"mode=ro", "mode=memory", "immutable=1"}.isdisjoint(options.split("&")) else ""
    return "" if name in ("", ":memory:") else _normal(name if name.startswith(os.sep) else _cwd() + os.sep + name)


def absolute(path: object) -> str:
    """Empty for a descriptor, and if the test has deleted its working directory."""
    try:
        return path_of(path, is_uri=False) if isinstance(path, (str, _Path)) else ""
    except OSError:
        return ""


def has_fixed_name(path: str, project: str) -> bool:
    """Hidden files and installed packages belong to tools, such as coverage.py."""
    folder, _, name = path.rpartition(os.sep)
    if folder == TEMPORARY:
        return not name.startswith("tmp")
    inside = path.removeprefix(project)
    is_of_tool = any(part in inside for part in ("/.", "/site-packages/", "/popen-gw"))
    return inside.startswith(os.sep) and inside != path and not is_of_tool and exists(folder)


def is_changed(path: str) -> bool:
    """Whether this run has written it, or has deleted it."""
    try:
        return _stat(path).st_mtime_ns > BEGAN_NS or exists(f"{path}-wal")
    except OSError:
        return True


def shelf_of(path: str) -> str:
    """One name for all files of a shelf."""
    while path.endswith(SHELF_ENDINGS):
        path = path.rpartition(".")[0]
    return path


def has_data(path: str) -> bool:
    """Whether it exists, or a shelf of that name does."""
    return exists(path) or any(exists(path + first + second) for first in ("", ".db", ".dat") for second in SHELF_ENDINGS)


def is_file(path: str) -> bool:
    try:
        return S_ISREG(_stat(path).st_mode)
    except OSError:
        return False


def exists(path: str) -> bool:
    try:
        _stat(path)
    except OSError:
        return False
    return True
