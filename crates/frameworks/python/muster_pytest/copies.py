"""Each runner makes its own copy of a session fixture. Finds out whether a failure may come from another runner's copy.

Runners tell each other by files, because a fixture may count or close descriptors. If those cannot be written, a failure is
only checked like any other.
"""

from __future__ import annotations

import contextlib
import io
import os
import resource
import select
import signal
import sys
import time
import zlib
from itertools import islice
from typing import TYPE_CHECKING, Any

from muster_pytest import gathering, limits

if TYPE_CHECKING:
    from collections.abc import Iterable

    import pytest

    from muster_pytest.sequence import Sequence

# Tests may replace these.
_open, _close, _rename, _unlink, _listdir, _access = os.open, os.close, os.rename, os.unlink, os.listdir, os.access
_getpid, _poll, _usage, _FileIO = os.getpid, select.poll, resource.getrusage, io.FileIO
_stat, _kill, _clock = os.stat, os.kill, time.clock_gettime
POLL_MS, FIRST_POLL_MS = 20, 2
PREFIX, MADE, STUCK, SINGLE = "fixture-", ".made", "stuck-", "single-"


def is_same_everywhere(fixture: pytest.FixtureDef[object], item: Any) -> bool:
    """Whether each runner sets up the same. With a parameter, a fixture may rightly fail for some values only."""
    if fixture.scope != "session" or str(getattr(fixture.func, "__module__", "")).startswith("_pytest."):
        return False
    definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    parameters = getattr(getattr(item, "callspec", None), "params", ())
    return not any(each.scope == "session" for name in parameters for each in definitions.get(name, ()))


def full_name(fixture: pytest.FixtureDef[object]) -> str:
    file = getattr(getattr(fixture.func, "__code__", None), "co_filename", "")
    return f"{file}::{fixture.argname}"


def outside_contacts() -> set[object]:
    """Grows when this process runs a command, starts a server, or keeps a connection or a file open."""
    contacts: set[object] = {_usage(resource.RUSAGE_CHILDREN).ru_minflt}
    with contextlib.suppress(OSError):
        contacts.update(_listdir("/proc/self/fd"))
        with _FileIO("/proc/thread-self/children") as children:
            contacts.update(children.readall().split())
    return contacts


class Copy:
    """One setup in this runner."""

    def __init__(self, directory: str, fixture: pytest.FixtureDef[object]) -> None:
        self.directory, self.name = directory, fixture.argname
        self.prefix = f"{PREFIX}{zlib.crc32(os.fsencode(full_name(fixture))):08x}-"
        self.path = f"{directory}/{self.prefix}{_getpid()}"
        # Plugins keep their workers apart, and so does a fixture that asks for its worker.
        self.may_be_shared = gathering.is_own(fixture.func) and "worker_id" not in fixture.argnames

    def let_first_begin(self, sequence: Sequence, tests: Iterable[object]) -> None:
        """If only one copy can exist, its runner gets all tests. Only the runner of the first ones then has pytest's order."""
        if not (self.may_be_shared and sequence.has_just_begun_later()):
            return
        earliest = enumerate(islice(tests, min(sequence.last, limits.COPY_FIRST_TESTS_MAX)))
        first = next((position for position, test in earliest if self.name in getattr(test, "fixturenames", ())), None)
        if first is None:
            return
        board, lead_ms = sequence.board, 0
        for _ in range(limits.COPY_FIRST_WAIT_MS // FIRST_POLL_MS):
            if lead_ms >= limits.COPY_HEAD_START_MS or board.has_ended(first) or self.has_been_made():
                return
            # The first tests need not be a part of this run.
            is_on_its_way = (board.is_running(0) or board.has_ended(0)) and not self.others()
            lead_ms = 0 if is_on_its_way else lead_ms + FIRST_POLL_MS
            _poll().poll(FIRST_POLL_MS)

    def begin(self) -> None:
        self.began = _clock(time.CLOCK_MONOTONIC)
        self.contacts = outside_contacts() if self.may_be_shared else set()
        with contextlib.suppress(OSError):
            _close(_open(self.path, os.O_WRONLY | os.O_CREAT, 0o600))

    def end(self, is_made: bool) -> None:
        self.may_be_shared = self.may_be_shared and is_made and not self.contacts.issuperset(outside_contacts())
        with contextlib.suppress(OSError):
            if is_made:
                with _FileIO(self.path, "w") as file:
                    file.write(b"%f" % (_clock(time.CLOCK_MONOTONIC) - self.began))
                _rename(self.path, self.path + MADE)
            else:
                _unlink(self.path)

    def has_run_command(self) -> bool:
        return self.may_be_shared and _usage(resource.RUSAGE_CHILDREN).ru_minflt not in self.contacts

    def is_stuck(self) -> bool:
        """Whether the template has marked this setup as stuck."""
        return _access(f"{self.directory}/{STUCK}{os.path.basename(self.path)}", os.F_OK)

    def others(self) -> list[str]:
        """The process ids of the other runners that have begun it, with MADE if that has worked."""
        try:
            ends = [name.removeprefix(self.prefix) for name in _listdir(self.directory) if name.startswith(self.prefix)]
        except OSError:
            return []
        return [end for end in ends if end.removesuffix(MADE) != str(_getpid())]

    def is_made_elsewhere(self) -> bool:
        """Waits for the runners that are still setting it up."""
        for _ in range(limits.COPY_WAIT_MS // POLL_MS):
            if not any(_access(f"/proc/{end}", os.F_OK) for end in self.others()) or self.has_been_made():
                break
            _poll().poll(POLL_MS)
        if not self.has_been_made():
            return False
        with contextlib.suppress(OSError), _FileIO(f"{self.directory}/{SINGLE}{self.prefix}", "w") as file:
            file.write(self.name.encode("utf-8", "replace"))
        return True

    def is_taken(self) -> bool:
        """Whether a copy has failed beside one whose runner is alive. Finding that out again in each slot can take minutes."""
        owners = (end.removesuffix(MADE) for end in self.others() if end.endswith(MADE))
        return _access(f"{self.directory}/{SINGLE}{self.prefix}", os.F_OK) and any(_access(f"/proc/{pid}", os.F_OK) for pid in owners)

    def has_been_made(self) -> bool:
        return any(end.endswith(MADE) for end in self.others())

    def may_disturb(self, item: pytest.Item) -> bool:
        """Whether the test may have met the server or the database of another copy."""
        return self.may_be_shared and self.name in getattr(item, "fixturenames", ()) and bool(self.others())


def explain(directory: str) -> None:
    """In the template: says why slots were idle."""
    with contextlib.suppress(OSError):
        for name in sorted(name for name in _listdir(directory) if name.startswith(SINGLE))[: limits.LEFT_TOLD_MAX]:
            with _FileIO(f"{directory}/{name}") as file:
                fixture = file.readall().decode("utf-8", "replace")
            sys.stderr.write(
                f"muster: the fixture {fixture} worked in one slot and failed in another, so fewer slots were used.\n"
                "        To use all, give each slot its own port or directory, for example with worker_id.\n"
            )


def end_stuck(directory: str) -> None:
    """In the template: interrupts setups that take far longer than in another runner. They may wait for a server that cannot start."""
    with contextlib.suppress(OSError, ValueError):
        names = [name for name in _listdir(directory) if name.startswith(PREFIX)]
        for name in (name for name in names if not name.endswith(MADE)):
            fixture, _, pid = name.rpartition("-")
            others = (other for other in names if other.startswith(fixture) and other != name + MADE)
            made = [f"{directory}/{other}" for other in others if other.endswith(MADE)]
            if made and _access(f"/proc/{pid}", os.F_OK) and is_overdue(f"{directory}/{name}", made):
                _close(_open(f"{directory}/{STUCK}{name}", os.O_WRONLY | os.O_CREAT, 0o600))
                _kill(int(pid), signal.SIGURG)


def is_overdue(path: str, made: list[str]) -> bool:
    """Runners may take turns under a lock, so the time counts from the newest copy."""
    longest = 0.0
    for other in made:
        with _FileIO(other) as file:
            longest = max(longest, float(file.readall()))
    waited = _clock(time.CLOCK_REALTIME) - max(_stat(each).st_mtime for each in (path, *made))
    return waited > limits.COPY_STUCK_S + limits.COPY_STUCK_TIMES * longest
