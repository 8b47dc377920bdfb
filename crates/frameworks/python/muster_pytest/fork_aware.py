"""Finds code that would notice a fork: while the suite is loaded, it keeps its process id or registers a handler for forks.

Such code drops what it has made, as Pony does with a database in memory, or looks at the wrong process, as `psutil.Process()` does.
What a library does while it is imported holds nothing of the suite, and does not count.
"""

from __future__ import annotations

import functools
import os
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

PYTHON = (os.path.dirname(os.path.abspath(os.__file__)) + os.sep, "<")
# After a fork, their clients only connect again. Applications often make one when they are imported.
HARMLESS = frozenset(("_pytest", "muster_pytest", "redis", "valkey"))
# References to an entry of `ForkAware.given` that nobody else keeps: that of the dictionary, and the argument of `getrefcount`.
OWN_REFERENCES = 2


def place_of(frame: FrameType) -> str:
    return f"{os.path.basename(frame.f_code.co_filename)}:{frame.f_lineno}"


def is_harmless(frame: FrameType) -> bool:
    file = frame.f_code.co_filename
    is_standard = file.startswith(PYTHON) and "-packages/" not in file
    return is_standard or str(frame.f_globals.get("__name__")).partition(".")[0] in HARMLESS


class ForkAware:
    """`installed` tells whether a file belongs to a library."""

    def __init__(self, installed: Callable[[str], bool]) -> None:
        self.installed = installed
        self.register = os.register_at_fork
        self.is_watching = False
        self.place = ""
        # The id that a library was given, by place. Many only pass it on, for example to a log.
        self.given: dict[str, int] = {}

    def start(self) -> None:
        @functools.wraps(self.register)
        def register_at_fork(**handlers: Any) -> None:
            self.register(**handlers)
            self.place = self.place or self.place_that_counts(sys._getframe(1))

        self.is_watching, os.register_at_fork = True, register_at_fork

    def stop(self) -> None:
        self.is_watching, os.register_at_fork = False, self.register

    def note_id(self, pid: int, caller: FrameType) -> int:
        """Returns the object that the caller is to get."""
        place = self.place_that_counts(caller)
        if place and self.installed(caller.f_code.co_filename):
            return self.given.setdefault(place, pid)
        self.place = self.place or place
        return pid

    def place_that_counts(self, caller: FrameType) -> str:
        if not self.is_watching or is_harmless(caller):
            return ""
        frame: FrameType | None = caller
        while frame is not None and not frame.f_code.co_filename.startswith("<frozen importlib"):
            if not self.installed(frame.f_code.co_filename):
                return place_of(frame) if frame is caller else f"{place_of(caller)} (called by {place_of(frame)})"
            frame = frame.f_back
        return ""

    def reason(self) -> str:
        """Empty if a fork would not be noticed. PyPy counts no references, so there each id counts as kept."""
        references = getattr(sys, "getrefcount", None)
        kept = (place for place in self.given if references is None or references(self.given[place]) > OWN_REFERENCES)
        place = self.place or next(kept, "")
        return place and f"{place} would notice a fork"
