"""pytest deletes the temporary directories of old sessions at its end. muster begins earlier, and lets sessions take turns."""

from __future__ import annotations

import contextlib
import fcntl
import os
from typing import TYPE_CHECKING, Any

import _pytest.pathlib

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    import pytest

_open, _close, _flock = os.open, os.close, fcntl.flock
# Number of sessions whose directories stay, in versions of pytest without a setting for it.
KEPT = 3


def emptying(config: pytest.Config) -> Iterator[None]:
    """Empties the directories that pytest will delete, one entry for each step. pytest reports what cannot be deleted."""
    factory: Any = getattr(config, "_tmp_path_factory", None)
    if factory is None or factory._given_basetemp is not None or getattr(factory, "_retention_policy", "") == "none":
        return
    kept = getattr(factory, "_retention_count", KEPT)
    with contextlib.suppress(OSError):
        old = [*_pytest.pathlib.cleanup_candidates(factory.getbasetemp().parent, "pytest-", kept)] if kept else []
        for path in (path for path in old if _pytest.pathlib.ensure_deletable(path, 0)):
            for folder, folders, files in os.walk(path, topdown=False):
                for remove, names in ((os.unlink, files), (os.rmdir, folders)):
                    for name in (name for name in names if name != ".lock"):
                        with contextlib.suppress(OSError):
                            remove(os.path.join(folder, name))
                        yield


def take_turns() -> None:
    """Workers end at the same moment. If two delete the same directory, pytest warns, and `-W error` makes that fail the run."""
    module: Any = _pytest.pathlib
    clean_up = module.cleanup_numbered_dir

    def in_turn(root: Path, *arguments: object, **options: object) -> None:
        with contextlib.ExitStack() as held:
            # Without the lock, as on some network disks, this is what plain pytest does.
            with contextlib.suppress(OSError):
                descriptor = _open(root, os.O_RDONLY)
                held.callback(_close, descriptor)
                _flock(descriptor, fcntl.LOCK_EX)
            clean_up(root, *arguments, **options)

    module.cleanup_numbered_dir = in_turn
