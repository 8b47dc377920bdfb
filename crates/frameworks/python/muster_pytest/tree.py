"""The files of the project that tests may have changed."""

from __future__ import annotations

import contextlib
import os
import sys
from collections import deque
from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterator

    import pytest

# Tests replace this.
_scan = os.scandir
# Caches and installed packages.
IGNORED = frozenset(("__pycache__", ".pytest_cache", ".hypothesis", ".git", ".muster", "site-packages", "node_modules"))


def files_below(root: str) -> Iterator[str]:
    """The nearest ones first, without hidden ones."""
    folders, left = deque([root]), limits.REPAIR_ENTRIES_MAX
    while folders and left > 0:
        # What cannot be listed is not a test's to write either.
        with contextlib.suppress(OSError), _scan(folders.popleft()) as entries:
            for entry in (entry for entry in entries if entry.name not in IGNORED and not entry.name.startswith(".")):
                left -= 1
                if entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)
                else:
                    yield entry.path
    if folders:
        sys.stderr.write(f"muster: searched only {limits.REPAIR_ENTRIES_MAX} files for those that tests have changed\n")


def roots_of(config: pytest.Config) -> tuple[str, ...]:
    """Each ends with a slash."""
    return tuple({os.path.join(root, "") for root in (config.rootpath, config.invocation_params.dir)})
