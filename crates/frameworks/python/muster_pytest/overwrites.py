"""Notices that another runner overwrites or deletes files beside a test that has just failed.

Tests that use the same file at the same time often fail only in an assertion, so the error does not show the collision.
"""

from __future__ import annotations

import contextlib
import os
import select
import time
from collections import deque
from itertools import islice

from muster_pytest import journal, limits, tree
from muster_pytest.named_places import NamedPlaces

# Tests replace these.
_scan, _stat, _poll, _clock, _now = os.scandir, os.stat, select.poll, time.clock_gettime_ns, time.CLOCK_REALTIME
# The kernel stamps files with a clock that is up to this much behind.
STAMP_LAG_NS = 20_000_000
POLL_MS = 5
# Names that belong to tools, or to one runner.
OWN = (".", "popen-gw")

# Time of the last change and size, by path.
Files = dict[str, tuple[int, int]]


def files_in(folders: set[str]) -> Files:
    """Also takes the paths of single files."""
    found: Files = {}
    for folder in folders:
        try:
            with _scan(folder) as entries:
                for entry in (entry for entry in entries if not entry.name.startswith((".", "__pycache__"))):
                    status = entry.stat(follow_symlinks=False)
                    found[entry.path] = status.st_mtime_ns, status.st_size if entry.is_file() else -1
        except NotADirectoryError:
            with contextlib.suppress(OSError):
                status = _stat(folder)
                found[folder] = status.st_mtime_ns, status.st_size
        except OSError:
            # Something was deleted meanwhile. It is then missing here, too.
            continue
    return found


def changed_folders(roots: list[str], since_ns: int) -> set[str]:
    """The directories below `roots` in which something has changed. The nearest ones are searched first."""
    found: set[str] = set()
    folders, left = deque(roots), limits.OVERWRITE_ENTRIES_MAX
    while folders and left > 0 and len(found) < limits.OVERWRITE_FOLDERS_MAX:
        folder = folders.popleft()
        with contextlib.suppress(OSError), _scan(folder) as entries:
            for entry in islice((entry for entry in entries if entry.name not in tree.IGNORED and not entry.name.startswith(OWN)), left):
                left -= 1
                is_folder = entry.is_dir(follow_symlinks=False)
                if is_folder:
                    folders.append(entry.path)
                if entry.stat(follow_symlinks=False).st_mtime_ns >= since_ns:
                    found.add(entry.path if is_folder else folder)
    return found


def last_change(path: str) -> int:
    """0 if it is gone."""
    try:
        return _stat(path).st_mtime_ns
    except OSError:
        return 0


def has_lost_data(before: Files, after: Files) -> bool:
    return any(path not in after or 0 <= after[path][1] < size for path, (_, size) in before.items())


def written_without_growth(before: Files, after: Files) -> set[str]:
    """Directories do not count."""
    return {path for path, (changed, size) in before.items() if after[path][0] != changed and after[path][1] == size >= 0}


class Overwrites:
    """One for each runner. `directory` is shared by the runners of a suite."""

    def __init__(self, directory: str, project: str) -> None:
        self.directory, self.project = directory, project
        self.named = NamedPlaces(project, directory)
        self.started_ns = _clock(_now)
        # Places that tests may write, and when they may be searched again.
        self.written: set[str] = set()
        self.search_ns = 0
        self.is_seen = False
        self.waits_left = limits.OVERWRITE_WAITS_MAX

    def are_beside(self, folders: set[str], name: str, seconds: float) -> bool:
        """Whether the test, which took so long, may have met another in these folders. Waits a moment to see what the others do."""
        if not self.is_seen and not self.waits_left:
            return False
        began = _clock(_now) - int(seconds * 1e9) - STAMP_LAG_NS
        folders = folders | self.search()
        files = files_in(folders)
        # A deleted file shows only in its directory.
        changes = [changed for changed, _ in files.values()] + [*map(last_change, folders)]
        if max(changes, default=0) < began:
            return False
        if not self.is_seen:
            self.waits_left -= 1
            self.is_seen = self.watch(folders, files, name)
        return self.is_seen

    def search(self) -> set[str]:
        """Takes only a small share of the time, however many tests fail."""
        began = _clock(_now)
        if began >= self.search_ns:
            named = self.named.search()
            self.written = {path for path in named if last_change(path) >= self.started_ns}
            self.written.update(*(changed_folders(roots, self.started_ns) for roots in ([self.project], sorted(named))))
            self.search_ns = began + (_clock(_now) - began) * limits.OVERWRITE_SEARCH_PAUSES
        return self.written

    def watch(self, folders: set[str], files: Files, name: str) -> bool:
        """Appending to a file, as to a log, does not count."""
        is_alone = False
        # An append sets the time before the size, so one look cannot tell it from an overwrite.
        suspects: set[str] = set()
        written: set[str] = set()
        for _ in range(limits.OVERWRITE_WAIT_MS // POLL_MS):
            _poll().poll(POLL_MS)
            before, files = files, files_in(folders)
            if has_lost_data(before, files):
                return True
            suspects = {path for path in suspects | written if files[path][1] == before[path][1]}
            written = written_without_growth(before, files)
            if suspects & written:
                return True
            # `died` lists the tests in flight. A runner between two tests has none, so this looks twice.
            is_alone, was_alone = not set(journal.died(self.directory)) - {name}, is_alone
            if is_alone and was_alone:
                break
        return bool(suspects)
