"""Parses the sources for coverage's reports while the tests run. coverage.py would do that after the last test, once for each report."""

from __future__ import annotations

import contextlib
import gc
import hashlib
import os
import pickle
import signal
import sys
import warnings
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from muster_pytest import forking, measure, opened

if TYPE_CHECKING:
    import pytest

# coverage.py can replace these, to measure the child.
_exit, _fork = os._exit, os.fork
# Older versions keep more than plain data in a parser.
COVERAGE_MIN = (7, 6)


class Helper:
    """A child of the template. It leaves a file for each parsed source. After an error, only time is lost."""

    def __init__(self, directory: str) -> None:
        self.folder = Path(directory, "sources")
        self.pid = self.parent = 0

    def start(self, config: pytest.Config) -> None:
        """Call only where forking is safe."""
        plugin = measure.plugin_of(config)
        if plugin is None or sys.modules["coverage"].version_info < COVERAGE_MIN:
            return
        with contextlib.suppress(OSError):
            self.folder.mkdir()
            self.parent, self.pid = os.getpid(), forking.fork(_fork) or self.work(plugin.cov_controller.cov)

    def work(self, coverage: Any) -> NoReturn:
        try:
            sys.settrace(None)
            # A collection would run finalizers of the template's garbage a second time.
            getattr(gc, "freeze", gc.disable)()
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.closerange(0, max(opened.descriptors(), default=0) + 1)
            # A source that causes a warning is left to the report, which shows it.
            warnings.simplefilter("error")
            files = {*coverage._collector.data, *(file for file, _ in coverage._inorout.find_possibly_unexecuted_files())}
            # If the reports begin before this is done, they begin at the other end.
            for file in sorted(files, reverse=True):
                with contextlib.suppress(Exception):
                    self.parse(file, coverage._exclude_regex("exclude"))
        finally:
            _exit(0)

    def parse(self, file: str, exclude: str) -> None:
        parser = sys.modules["coverage.python"].PythonParser(filename=file, exclude=exclude)
        path = self.path_of(parser)
        parser.parse_source()
        # After this, the parser no longer needs its syntax tree.
        parser.arcs()
        path.with_suffix(".new").write_bytes(pickle.dumps(state_of(parser)))
        path.with_suffix(".new").rename(path)

    def path_of(self, parser: object) -> Path:
        """A new parser has the text and the settings. So a source that has changed gets another path."""
        return self.folder / hashlib.sha256(ascii(state_of(parser)).encode()).hexdigest()

    def install(self) -> None:
        """Call after the last test."""
        if not self.pid:
            return
        kind, path_of = sys.modules["coverage.python"].PythonParser, self.path_of
        original = kind.parse_source

        def parse_source(parser: Any) -> None:
            try:
                vars(parser).update(pickle.loads(path_of(parser).read_bytes()))
            except OSError:
                original(parser)

        kind.parse_source = parse_source

    def stop(self) -> None:
        if self.pid and self.parent == os.getpid():
            # The suite may have waited for any child.
            with contextlib.suppress(ChildProcessError):
                if os.waitpid(self.pid, os.WNOHANG) == (0, 0):
                    os.kill(self.pid, signal.SIGKILL)
                    os.waitpid(self.pid, 0)
            self.pid = 0


def state_of(parser: object) -> dict[str, object]:
    """Without the file's name, which settings such as `relative_files` change for the reports."""
    return {name: value for name, value in vars(parser).items() if name != "filename"}
