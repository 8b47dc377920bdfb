"""Remembers the files of a traceback's frames. pytest builds their paths anew, dozens of times for each failure."""

from __future__ import annotations

import os
from pathlib import PosixPath
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

# The failed test may still have replaced these.
_access, _EXISTS = os.access, os.F_OK


def paths(original: Callable[[Any], object]) -> Callable[[Any], object]:
    """Wraps the getter of `Code.path`, which gives a text if the file is missing."""
    known: dict[str, object] = {}

    def path(code: Any) -> object:
        name = code.raw.co_filename
        if name in known and _access(name, _EXISTS):
            return known[name]
        found = original(code)
        if type(found) is PosixPath and name.startswith("/"):
            known[name] = found
        return found

    return path


def shown(original: Callable[[Any], bool]) -> Callable[[Any], bool]:
    """Wraps `filter_traceback`, which goes by the file alone."""
    known: dict[str, bool] = {}

    def filter_traceback(entry: Any) -> bool:
        name = entry.frame.code.raw.co_filename
        # A relative name depends on the working directory.
        if name not in known or not name.startswith("/"):
            known[name] = original(entry)
        return known[name]

    return filter_traceback
