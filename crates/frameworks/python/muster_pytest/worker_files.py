"""Files that are named after their worker, such as `results-gw0.json`.

A slot may have several processes in turn, all with one name. Before a later one overwrites such a file, the file gets the name
that pytest-xdist would give to a new worker.
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
from os import rename as _rename
from os import stat as _stat
from time import time_ns as _time_ns
from typing import TYPE_CHECKING, Any

from _pytest.fixtures import FixtureDef

from muster_pytest import gathering, limits, state, unaware

if TYPE_CHECKING:
    from types import FrameType

    import pytest

    from muster_pytest.environment import Context

_file = open
NAMING = re.compile(rb"workerid|worker_id|workercount|PYTEST_XDIST_WORKER")
# In the directory of the run: the paths that files were given.
RENAMED = "renamed"
OF_FIXTURE = (FixtureDef.execute.__code__, FixtureDef.finish.__code__)


def are_possible(config: pytest.Config) -> bool:
    """Whether the suite's hooks, or a plugin that sums up, may ask for the name of their worker."""
    own = (vars(plugin)["__file__"] for plugin in config.pluginmanager.get_plugins() if state.is_own_module(plugin))
    packages = {unaware.package_of(end) for _, end in unaware.implementations(config, gathering.ENDS)}
    return any(NAMING.search(unaware.source(file)) for file in own) or any(unaware.mentions(each, NAMING) for each in packages)


def watch(context: Context, config: pytest.Config | None = None) -> None:
    """Call when a runner begins. `config` is missing if it has not loaded the suite yet."""
    if not context.directory:
        return
    starts = []
    # On a full disk, the results say that their output is lost.
    with contextlib.suppress(OSError), _file(os.path.join(context.directory, f"starts-{context.slot}"), "a+") as file:
        print(_time_ns(), file=file)
        file.seek(0)
        starts = [*map(int, file)]
    # An audit hook slows the process down for good.
    if len(starts) > 1 and (config is None or are_possible(config)):
        sys.addaudithook(Successor(context, starts).note_event)


def is_for_session(frame: FrameType | None) -> bool:
    """False in a test or one of its own fixtures: they overwrite such a file all the time."""
    while frame is not None and frame.f_code.co_name != "pytest_runtest_call":
        if frame.f_code in OF_FIXTURE:
            return bool(frame.f_locals["self"].scope == "session")
        frame = frame.f_back
    return frame is None


def path_in(argument: Any) -> str:
    """Empty for a descriptor."""
    return os.fsdecode(argument) if isinstance(argument, (str, bytes, os.PathLike)) else ""


class Successor:
    """A process that is not the first of its slot."""

    def __init__(self, context: Context, starts: list[int]) -> None:
        self.directory = context.directory
        self.name = re.compile(rf"gw{context.slot}(?![^/]*/|\d)")
        self.new_name = f"gw{context.slot + context.slots * (len(starts) - 1)}"
        self.earlier_ns = range(starts[0] - limits.FILE_CLOCK_LAG_NS, starts[-1])
        self.seen: set[str] = set()

    def note_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open":
            path, mode, flags = arguments
            # With a mode, PyPy's flags are wrong.
            overwrites = "w" in mode if type(mode) is str else bool(flags & os.O_TRUNC)
        elif event == "os.rename":
            path, overwrites = arguments[1], True
        else:
            return
        # The suite's own call meets the same error next, or a test has mocked `os`.
        with contextlib.suppress(OSError, TypeError, ValueError):
            if self.name.search(path := path_in(path)):
                self.note(os.path.abspath(path), overwrites)

    def note(self, path: str, overwrites: bool) -> None:
        """A process that has read the file before takes care of its contents."""
        is_first_use = path not in self.seen
        self.seen.add(path)
        status = _stat(path) if is_first_use and overwrites else None
        if status and status.st_size and status.st_mtime_ns in self.earlier_ns and is_for_session(sys._getframe()):
            new_path = self.name.sub(self.new_name, path)
            _rename(path, new_path)
            with _file(os.path.join(self.directory, RENAMED), "ab") as file:
                file.write(os.fsencode(new_path) + b"\0")


def remove_once_joined(config: pytest.Config, directory: str) -> None:
    """Call in the template before its end. If it reads a renamed file, it would also read that after a later run."""
    if not (directory and os.path.exists(listing := os.path.join(directory, RENAMED))):
        return
    with _file(listing, "rb") as file:
        renamed = {*map(os.fsdecode, file.read().split(b"\0"))}
    joined: set[str] = set()

    def note_event(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "open" and "gw" in (path := path_in(arguments[0])):
            joined.add(os.path.abspath(path))

    def remove() -> None:
        for path in filter(os.path.exists, joined & renamed):
            os.remove(path)

    sys.addaudithook(note_event)
    config.add_cleanup(remove)
