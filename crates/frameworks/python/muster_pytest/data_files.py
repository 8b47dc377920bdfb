"""Notices when a test uses a file or directory in which the application keeps its data, such as `tasks.json`. That is its database.

Deleting a database of SQLite or a shelf is a use, too.
"""

from __future__ import annotations

import functools
import os
import pathlib
import sys
from stat import S_ISDIR
from typing import TYPE_CHECKING, Any

from muster_pytest import data_paths, limits
from muster_pytest.data_names import LOG, entries
from muster_pytest.data_places import DataPlaces, root_of
from muster_pytest.drivers import FILE, SQLITE, Connection, Database, Unbound, by_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

# Tests may replace this.
_stat = os.stat
# By event: which argument has the path, and which the descriptor of a directory.
OF_FILES = {"open": (0, None), "os.remove": (0, 1), "os.rename": (1, 3)}
# Python has no event for a path that `os.stat` does not find.
MISSING = "muster.missing"
READING = ("os.listdir", "os.scandir", MISSING)
REPLACING = ("os.remove", "os.rename")
OF_FOLDERS = dict.fromkeys((*READING, "shutil.rmtree"), (0, None))
OF_TEMPFILE = dict.fromkeys(("tempfile.mkstemp", "tempfile.mkdtemp"), (0, None))
# As in `[]`, with a line end.
EMPTY_BYTES_MAX = 4


def changes_data(path: str, mode: object, flags: int) -> bool:
    """With a mode, PyPy's flags are wrong."""
    if type(mode) is not str:
        return bool(flags & (os.O_WRONLY | os.O_RDWR))
    return any(letter in mode for letter in ("wx+" if LOG.search(path) else "wxa+"))


def is_empty(path: str) -> bool:
    """Hidden files only keep a directory in git."""
    try:
        status = _stat(path)
        return all(name.startswith(b".") for name in entries(path)) if S_ISDIR(status.st_mode) else status.st_size <= EMPTY_BYTES_MAX
    except OSError:
        return False


class DataFiles:
    """One for each runner."""

    def __init__(self, places: DataPlaces, listener: Callable[[Connection], None], is_any_taken: Callable[[], bool]) -> None:
        self.places, self.names, self.project = places, places.names, places.names.project
        self.listener, self.is_any_taken = listener, is_any_taken
        self.are_used = self.has_hook = False
        self.events = OF_FILES | OF_FOLDERS | OF_TEMPFILE
        # Those that a test has looked for, and none has changed since.
        self.awaited: set[Database] = set()
        # The paths from `places` that a test has changed.
        self.changed: set[str] = set()
        # Between tests, muster reads files itself.
        self.is_in_test = False

    def read_new_modules(self) -> None:
        self.names.read_new_modules()
        self.watch_if_used()

    def note_import(self, name: str, folders: Iterable[object]) -> None:
        if self.is_in_test:
            self.names.read_before_import(name, folders)
            self.watch_if_used()

    def watch_if_used(self) -> None:
        self.are_used = self.are_used or self.names.may_have_data()
        if self.are_used:
            self.watch()
            if self.names.may_ask and os.stat is _stat:
                self.watch_missing()

    def watch_missing(self) -> None:
        """Functions such as `Path.exists` ask `os.stat`."""

        @functools.wraps(_stat)
        def stat(path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> os.stat_result:
            __tracebackhide__ = True
            try:
                return _stat(path, dir_fd=dir_fd, follow_symlinks=follow_symlinks)
            except FileNotFoundError:
                if dir_fd is None and self.events:
                    self.note_event(MISSING, (path,))
                raise

        vars(os)["stat"] = Unbound(stat)
        # Before Python 3.11, pathlib has its own reference.
        if accessor := vars(pathlib).get("_normal_accessor"):
            accessor.stat = os.stat
        for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            functions.add(os.stat)

    def watch(self) -> None:
        """The hook slows every `id()` down for good, so only suites with such files get it."""
        if not self.has_hook:

            # Python calls a plain function twice as quickly as a method.
            def hook(event: str, arguments: tuple[Any, ...]) -> None:
                if event in self.events:
                    __tracebackhide__ = True
                    self.note_event(event, arguments)

            sys.addaudithook(hook)
            self.has_hook = True

    def stop(self) -> None:
        """The hook cannot be removed, and is still called while Python clears the modules."""
        self.events = {}

    def note_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        __tracebackhide__ = True
        at, folder_at = self.events[event]
        if folder_at and arguments[folder_at] not in (None, -1):
            return
        path = data_paths.absolute(arguments[at])
        if event in OF_TEMPFILE:
            self.places.random.add(path.rpartition("/")[2])
            return
        changes = changes_data(path, *arguments[1:3]) if event == "open" else event not in READING
        if not path or not (self.is_in_test or changes):
            return
        is_folder = event in OF_FOLDERS and not (event == MISSING and "." in path.rpartition("/")[2])
        if is_any_taken := self.is_any_taken():
            self.guard(event, path)
        if place := self.place_of(event, path, changes, is_folder):
            database = Database(FILE, place, 0, "")
            is_log = event == "open" and "a" in str(arguments[1])
            if changes:
                self.awaited.discard(database)
            elif not is_log and self.awaits_data(place):
                self.awaited.add(database)
            self.listener(Connection(database, bool, only_if_taken=not (changes or database in self.awaited)))
        elif self.are_used and self.is_in_test and (changes or is_any_taken) and (place := self.places.around(path, is_folder)):
            if changes and len(self.changed) < limits.DATA_PLACES_MAX:
                self.changed.add(place)
            if changes or event != "open" or data_paths.is_changed(path):
                self.listener(Connection(Database(FILE, place, 0, ""), bool, only_if_taken=not (changes and place in self.changed)))

    def guard(self, event: str, path: str) -> None:
        """Keeps the test away from a file that another runner has, although this one does not know it as data."""
        __tracebackhide__ = True
        databases = [by_name(path), Database(FILE, path, 0, "")] if root_of(path, self.project) else []
        if event in REPLACING and (databases or data_paths.has_fixed_name(path, self.project)):
            databases += [Database(SQLITE, path, 0, ""), Database(FILE, data_paths.shelf_of(path), 0, "")]
        for database in databases:
            self.listener(Connection(database, bool, only_if_taken=True))

    def place_of(self, event: str, path: str, changes: bool, is_folder: bool) -> str:
        """The data directory or data file that the event is about; empty if there is none."""
        parent, _, name = path.rpartition("/")
        folder = self.names.data_folder(path if is_folder else parent) if self.are_used and ".log" not in name else ""
        # Files that have not changed are input, which all runners may read.
        if folder and (changes or event != "open" or data_paths.is_changed(path)):
            return folder
        return path if self.names.is_data_file(path) else ""

    def deleted(self, databases: list[Database]) -> list[Database]:
        """Those whose files are gone. Data that was only looked for is still to come."""
        on_disk = (each for each in databases if each.kind == SQLITE or (each.kind == FILE and each not in self.awaited))
        return [each for each in on_disk if not data_paths.has_data(each.host)]

    def awaits_data(self, path: str) -> bool:
        """Whether the application finds no data there yet, which earlier tests may be about to write."""
        return self.names.is_wanted_by_store(path) and (data_paths.is_changed(path) or is_empty(path))
