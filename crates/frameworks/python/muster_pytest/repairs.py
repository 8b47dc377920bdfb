"""Keeps the failure of a test that passes its check only because it has written a file, such as a missing snapshot."""

from __future__ import annotations

import contextlib
import os
import pickle
import stat
import sys
import time
from typing import TYPE_CHECKING, Any

from muster_pytest import gathering, journal, stores
from muster_pytest.inputs import Inputs, States
from muster_pytest.tree import IGNORED, files_below, roots_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    import pytest

# Tests replace these.
_file, _stat, _unlink, _getcwd = open, os.stat, os.unlink, os.getcwd
_clock, _now = time.clock_gettime, time.CLOCK_REALTIME
# The kernel stamps files with a clock that is up to this much behind.
STAMP_LAG_S = 0.01
STARTS = frozenset(("subprocess.Popen", "os.system", "os.posix_spawn"))
# PyPy lacks the name.
NO_ACCESS_TIMES = getattr(os, "ST_NOATIME", 1024)
QUESTIONS = frozenset(("exists", "isfile", "is_file"))


def was_read(path: str) -> bool:
    """Whether any process has read a file since its last change. True if the file system does not record that."""
    try:
        status = _stat(path)
        return status.st_atime_ns > status.st_mtime_ns or bool(os.statvfs(path).f_flag & NO_ACCESS_TIMES)
    except OSError:
        return False


def opens_to_read(mode: object, flags: int) -> bool:
    """With a mode, PyPy's flags are wrong."""
    return "r" in mode or ("+" in mode and "w" not in mode) if type(mode) is str else not flags & (os.O_WRONLY | os.O_TRUNC)


def looked_for(item: pytest.Item) -> set[str]:
    """Paths that a test names, if it asks whether something exists. Python has no event for that question."""
    function = gathering.function_of(item)
    if function is None or QUESTIONS.isdisjoint(function.__code__.co_names):
        return set()
    return {path for text in stores.texts_of(function) for path in (text, f"{item.path.parent}/{text}")}


class Repairs:
    """One for each runner. `directory` is shared by the runners of a run."""

    def __init__(self, config: pytest.Config, directory: str) -> None:
        self.config, self.directory = config, directory
        self.roots = roots_of(config)
        self.inputs = Inputs(config)
        self.has_hook = self.has_child = False
        # Of the failed attempt, while its test is checked.
        self.reports: list[pytest.TestReport] = []
        self.began = self.ended = 0.0
        self.collided = False
        # Why the pass of the check cannot be trusted.
        self.problem = ""
        # Files that were written during the failed attempt, and that the check has read.
        self.found: set[str] = set()

    def path(self, position: int) -> str:
        return f"{self.directory}/{position}.failure"

    def keep(self, position: int, reports: list[pytest.TestReport], seconds: float, collided: bool) -> None:
        """Takes a failure that will be checked. Its test began so many seconds ago."""
        now = _clock(_now)
        stop = max((getattr(report, "stop", now) for report in reports if report.failed), default=now)
        data = [self.config.hook.pytest_report_to_serializable(config=self.config, report=report) for report in reports]
        # The test may have set the clock of its reports.
        began, ended = now - seconds - STAMP_LAG_S, stop if now - seconds < stop < now else now
        with _file(self.path(position), "wb") as file:
            file.write(journal.encode((began, ended, collided, data, self.inputs.states(position))))

    def forget(self, position: int) -> None:
        # What stays is removed with the output of the run.
        with contextlib.suppress(OSError):
            _unlink(self.path(position))

    def kept(self, position: int) -> list[pytest.TestReport]:
        """Empty if the failure cannot be read. Its check then says why."""
        try:
            with _file(self.path(position), "rb") as file:
                return self.revived(pickle.load(file)[3])
        except Exception:  # noqa: BLE001 - damaged data can raise anything.
            return []

    def revived(self, reports: list[dict[str, Any]]) -> list[pytest.TestReport]:
        return [self.config.hook.pytest_report_from_serializable(config=self.config, data=data) for data in reports]

    def watch(self, position: int, groups: Sequence[int]) -> None:
        """Call before the check of a test whose failure was kept."""
        states: dict[str, States] = {}
        try:
            with _file(self.path(position), "rb") as file:
                self.began, self.ended, self.collided, reports, states = pickle.load(file)
            self.reports = self.revived(reports)
        except Exception as error:  # noqa: BLE001 - damaged data can raise anything.
            self.problem = f"it failed before its check, and muster cannot read that failure: {error}"
        # First, because it reads files, which must not count as the test's.
        self.inputs.watch(position, states, groups)
        self.found, self.has_child = set(), False
        if self.reports and not self.has_hook:
            # It slows the process down for good, so only checks get it.
            sys.addaudithook(self.note_event)
            self.has_hook = True

    def note_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in STARTS:
            self.has_child = True
        elif event == "open" and self.reports and type(arguments[0]) is str and opens_to_read(*arguments[1:3]):
            with contextlib.suppress(OSError):
                path = arguments[0] if arguments[0].startswith("/") else f"{_getcwd()}/{arguments[0]}"
                if path.startswith(self.roots) and IGNORED.isdisjoint(path.split("/")) and self.is_of_failure(path):
                    self.found.add(path)

    def is_of_failure(self, path: str) -> bool:
        try:
            status = _stat(path)
        except (OSError, ValueError):
            return False
        return stat.S_ISREG(status.st_mode) and self.began <= status.st_ctime <= self.ended

    def first_failure(self, item: pytest.Item, has_failed: bool) -> list[pytest.TestReport]:
        """Call after each test. Returns the reports of the failed attempt, if the pass of its check may come from its files."""
        reports, self.reports = self.reports, []
        if has_failed or not reports:
            return []
        # A sign of a collision is stronger evidence than a name in the test.
        if not self.collided:
            self.found.update(filter(self.is_of_failure, looked_for(item)))
        if self.has_child:
            self.found.update(path for root in self.roots for path in files_below(root) if self.is_of_failure(path) and was_read(path))
        if changed := self.inputs.changed_later():
            sys.stderr.write(f"muster: this test passes now, but a later test has changed {changed}. So its first result counts.\n")
        elif not self.found:
            return []
        return reports

    def may_be_of_others(self) -> bool:
        """An earlier test may have written the files at that moment. It would write them again in a new process."""
        return all(map(self.is_of_failure, self.found))
