"""Finishes the files that tests have left open. Python would when it frees them at its exit, which a runner skips."""

from __future__ import annotations

import _io
import contextlib
import sys
import threading
from typing import Any

from muster_pytest import native, opened
from muster_pytest.heap import Heap

# Closing one of these completes or removes its file: the module, the class, and its attribute with that file.
WRAPPERS = (
    ("gzip", "GzipFile", "fileobj"),
    ("bz2", "BZ2File", "_fp"),
    ("lzma", "LZMAFile", "_fp"),
    ("zipfile", "ZipFile", "fp"),
    ("tempfile", "_TemporaryFileCloser", "file"),
)
DATABASE = ("_sqlite3", "Connection")


def finish_files(files: opened.Opened) -> None:
    """Files that were open at the fork are only flushed. A suite is not forked with a database that it can write."""
    # One pass over all objects. The abstract classes would be slow there, and are streams anyway.
    plain = (kind for module, name, _ in WRAPPERS if type(kind := class_of(module, name)) is type)
    heap = Heap(Heap.now().instances((_io._IOBase, class_of(*DATABASE), *plain)))
    heap.flush_files()
    for module, name, attribute in WRAPPERS:
        for wrapper in heap.instances(class_of(module, name)):
            finish(wrapper, attribute, files)
    # Another thread could be in the middle of a query.
    for connection in heap.instances(class_of(*DATABASE)) if threading.active_count() == 1 else ():
        # It belongs to a thread that has ended. SQLite reads its journal next time.
        with contextlib.suppress(Exception):
            connection.close()
    heap.flush_files()
    native.flush_files()


def finish(wrapper: Any, attribute: str, files: opened.Opened) -> None:
    """As in Python, an error fails nothing."""
    try:
        file = getattr(wrapper, attribute)
        if opened.identity(file.fileno()) in files.inherited:
            return
    except Exception:  # noqa: BLE001 - it is closed already, or has no real file.
        return
    try:
        getattr(wrapper, "cleanup", wrapper.close)()
    except Exception as error:  # noqa: BLE001 - its file may be any object.
        sys.stderr.write(f"muster: cannot close {getattr(file, 'name', 'a file')}, which a test has left open: {error}\n")


def class_of(module: str, name: str) -> Any:
    """An empty tuple, which nothing is an instance of, if the module is not loaded or a mock has replaced the class."""
    kind = getattr(sys.modules.get(module), name, None)
    return kind if isinstance(kind, type) else ()
