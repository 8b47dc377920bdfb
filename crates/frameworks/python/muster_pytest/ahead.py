"""Rewrites test modules on the other slots' processors while the template collects.

The helpers only fill the cache, and run no code of the suite. They begin at the end of the list, and so meet the template.
"""

from __future__ import annotations

import contextlib
import gc
import mmap
import os
import sys
from fnmatch import fnmatch
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from muster_pytest import forking, limits, opened
from muster_pytest.rewritten import Cache, rewrite

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    import pytest

_exit = os._exit


class Helpers:
    """They are not children of this process, so the suite can neither see them nor wait for them."""

    def __init__(self, cache: Cache) -> None:
        self.cache = cache
        # One byte that the helpers share with this process. It is set when they are to end.
        self.over: mmap.mmap | None = None

    def start(self, config: pytest.Config, most: int) -> None:
        """Call before any conftest is loaded: a fork then copies nothing of the suite. After an error, only time is lost."""
        if most < 1 or not self.cache.is_on or getattr(config.known_args_namespace, "assertmode", "") != "rewrite":
            return
        with contextlib.suppress(OSError):
            paths = [path for path in modules(config) if not self.is_known(path, config)]
            # The template needs the first one at once.
            size = sum(path.stat().st_size for path in paths[1:])
            count = min(most, len(paths) - 1, size // limits.HELPER_SOURCE_BYTES, limits.HELPERS_MAX)
            # Another thread could hold a lock for ever in the child.
            if count < 1 or len(os.listdir("/proc/self/task")) > 1 or forking.handles_children() or not self.cache.is_pristine():
                return
            self.cache.has_grown = True
            self.over = mmap.mmap(-1, 1)
            os.waitpid(forking.fork() or self.work(paths, config, count, self.over), 0)

    def is_known(self, path: Path, config: pytest.Config) -> bool:
        pyc = rewrite.get_cache_dir(path) / (path.stem + rewrite.PYC_TAIL)
        return pyc.exists() or self.cache.entry(path, config).exists()

    def work(self, paths: list[Path], config: pytest.Config, count: int, over: mmap.mmap) -> NoReturn:
        """In a child: leaves `count` helpers behind."""
        try:
            # A collection would run finalizers of the template's garbage a second time.
            getattr(gc, "freeze", gc.disable)()
            sys.settrace(None)
            os.closerange(3, max(opened.descriptors(), default=0) + 1)
            if not forking.fork():
                for _ in range(count - 1):
                    if not forking.fork():
                        break
                for path in reversed(paths):
                    if not over[0] and not self.is_known(path, config):
                        self.cache.obtain(path, config, wait_ms=0)
        finally:
            _exit(0)

    def stop(self) -> None:
        """Each helper ends after its current module."""
        if self.over is not None:
            self.over[0] = 1
            self.over.close()
            self.over = None


def modules(config: pytest.Config) -> list[Path]:
    """Guesses which files pytest will import as test modules, in its order."""
    # `getini` would keep values that a conftest can still change.
    patterns, skipped, default = map(config._getini, ("python_files", "norecursedirs", "testpaths"))
    options, here = config.known_args_namespace, config.invocation_params.dir
    named = options.file_or_dir or (default if here == config.rootpath else []) or ["."]
    ignored = {os.path.normpath(here / path) for path in options.ignore or ()}

    def below(directory: str) -> Iterator[str]:
        entries = sorted(os.scandir(directory), key=lambda entry: entry.name)
        if any(entry.name in ("pyvenv.cfg", "conda-meta") for entry in entries):
            return
        for entry in entries:
            is_module = entry.name.endswith(".py") and any(fnmatch(entry.name, pattern) for pattern in patterns)
            # Other entries count towards the limit, too.
            yield entry.path if is_module and entry.is_file() and entry.path not in ignored else ""
            is_skipped = entry.name == "__pycache__" or entry.path in ignored
            if entry.is_dir(follow_symlinks=False) and not is_skipped and not any(fnmatch(entry.name, each) for each in skipped):
                yield from below(entry.path)

    def of(name: str) -> Iterable[str]:
        path = os.path.normpath(here / name.partition("::")[0])
        return below(path) if os.path.isdir(path) else [path] if path.endswith(".py") and os.path.isfile(path) else []

    found = islice((path for name in named for path in of(name)), limits.HELPER_ENTRIES_MAX)
    return [Path(path) for path in dict.fromkeys(found) if path]
