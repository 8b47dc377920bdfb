"""Lets sessions on one machine take turns in deleting pytest's old temporary directories.

Workers end at the same moment. If two delete the same directory, pytest warns, and `-W error` makes that fail the run.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
from typing import TYPE_CHECKING, Any

import _pytest.pathlib

if TYPE_CHECKING:
    from pathlib import Path

_open, _close, _flock = os.open, os.close, fcntl.flock


def take_turns() -> None:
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
