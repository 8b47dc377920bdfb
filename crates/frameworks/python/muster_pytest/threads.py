"""The threads of a process as Linux shows them, and which of them a forked process would miss."""

from __future__ import annotations

import contextlib
import io
import os
import select
import sys
import threading
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterator

# Tests may replace these.
_listdir, _getpid, _poll, _FileIO = os.listdir, os.getpid, select.poll, io.FileIO
_enumerate = threading.enumerate
TICKS = os.sysconf("SC_CLK_TCK")
POLL_MS = 10
# pyarrow, and so pandas, starts the first. After a fork, jemalloc does its work without it.
# The second deletes the files of a polars query that exceeds the memory. The next import of polars deletes them, too.
DISPENSABLE = (b"jemalloc_bg_thd", b"polars-ooc-clea")


class Status(NamedTuple):
    name: bytes
    is_running: bool
    cpu_s: float


def status(path: str) -> Status | None:
    """Of a process or thread below /proc. None if it has ended."""
    try:
        with _FileIO(f"/proc/{path}/stat") as file:
            head, _, tail = file.readall().rpartition(b")")
    except OSError:
        return None
    fields = tail.split()
    return Status(head.partition(b"(")[2], fields[0] == b"R", (int(fields[11]) + int(fields[12])) / TICKS) if head else None


def native() -> list[Status]:
    """The threads of this process that `threading` has not started. Empty without /proc."""
    known = {_getpid(), *(thread.native_id for thread in _enumerate())}
    try:
        others = [name for name in _listdir("/proc/self/task") if int(name) not in known]
    except OSError:
        return []
    return [*filter(None, (status(f"self/task/{name}") for name in others))]


def needed() -> list[Status]:
    return [thread for thread in native() if thread.name not in DISPENSABLE]


def lasting() -> list[Status]:
    """Those that are needed, once those that are ending have ended."""
    with without_numexpr():
        for waited_ms in range(0, limits.THREADS_END_MS, POLL_MS):
            found = needed()
            if not found or (waited_ms >= limits.THREADS_ASLEEP_MS and not any(thread.is_running for thread in found)):
                break
            _poll().poll(POLL_MS)
    return found


@contextlib.contextmanager
def without_numexpr() -> Iterator[None]:
    """pandas imports it. Its threads have no names, and it starts new ones after a fork."""
    resize: Any = getattr(sys.modules.get("numexpr.interpreter"), "_set_num_threads", int)
    size = resize(1)
    try:
        yield
    finally:
        resize(size)
