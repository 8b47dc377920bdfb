"""Whether another runner has its own copy of a session fixture that cannot be set up here.

Runners tell each other by empty files, because a fixture may count or close descriptors.
"""

from __future__ import annotations

import contextlib
import os
import select
import zlib
from typing import TYPE_CHECKING, Any

from muster_pytest import limits

if TYPE_CHECKING:
    import pytest

# Tests may replace these.
_open, _close, _rename, _unlink, _listdir, _access = os.open, os.close, os.rename, os.unlink, os.listdir, os.access
_getpid, _poll = os.getpid, select.poll
POLL_MS = 20


def is_same_everywhere(fixture: pytest.FixtureDef[object], item: Any) -> bool:
    """Whether each runner sets up the same. With a parameter, a fixture may rightly fail for some values only."""
    if fixture.scope != "session" or str(getattr(fixture.func, "__module__", "")).startswith("_pytest."):
        return False
    definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    parameters = getattr(getattr(item, "callspec", None), "params", ())
    return not any(each.scope == "session" for name in parameters for each in definitions.get(name, ()))


class Copy:
    """One setup in this runner. If its files cannot be written, a failure is only checked like any other."""

    def __init__(self, directory: str, fixture: pytest.FixtureDef[object]) -> None:
        file = getattr(getattr(fixture.func, "__code__", None), "co_filename", "")
        self.directory = directory
        self.prefix = f"fixture-{zlib.crc32(os.fsencode(f'{file}::{fixture.argname}')):08x}-"
        self.begun, self.made = (f"{directory}/{self.prefix}{end}" for end in (_getpid(), "made"))
        with contextlib.suppress(OSError):
            _close(_open(self.begun, os.O_WRONLY | os.O_CREAT, 0o600))

    def end(self, is_made: bool) -> None:
        with contextlib.suppress(OSError):
            if is_made:
                _rename(self.begun, self.made)
            else:
                _unlink(self.begun)

    def is_made_elsewhere(self) -> bool:
        """Waits for the runners that are still setting it up."""
        for _ in range(limits.COPY_WAIT_MS // POLL_MS):
            if _access(self.made, os.F_OK) or not self.is_being_made():
                break
            _poll().poll(POLL_MS)
        return _access(self.made, os.F_OK)

    def is_being_made(self) -> bool:
        try:
            ends = [name.removeprefix(self.prefix) for name in _listdir(self.directory) if name.startswith(self.prefix)]
        except OSError:
            return False
        return any(_access(f"/proc/{pid}", os.F_OK) for pid in ends)
