"""Who listens on a port of this machine. It is read from /proc, because a connection could disturb the server."""

from __future__ import annotations

import contextlib
import os
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

# Tests may replace these.
_open, _read, _close, _listdir, _readlink = os.open, os.read, os.close, os.listdir, os.readlink
LISTENING = b"0A"
CHUNK_BYTES = 1 << 16


def lines_of(path: str) -> Iterator[bytes]:
    """None if it cannot be read."""
    with contextlib.suppress(OSError):
        descriptor, rest = _open(path, os.O_RDONLY | os.O_CLOEXEC), b""
        try:
            while chunk := _read(descriptor, CHUNK_BYTES):
                *lines, rest = (rest + chunk).split(b"\n")
                yield from lines
        finally:
            _close(descriptor)


def sockets_on(port: int) -> set[str]:
    """The sockets that listen there, as links in /proc name them."""
    rows = (line.split() for table in ("tcp", "tcp6") for line in lines_of(f"/proc/net/{table}"))
    return {f"socket:[{row[9].decode()}]" for row in rows if row[3] == LISTENING and row[1].endswith(b":%04X" % port)}


def is_new(port: int) -> bool:
    """Whether this process listens there, or one that began after it."""
    sockets, since = sockets_on(port), start_of("self")
    if not sockets:
        return False
    processes = (name for name in _listdir("/proc") if name.isdigit() and start_of(name) >= since)
    return any(not sockets.isdisjoint(files_of(process)) for process in processes)


def start_of(process: str) -> int:
    """In ticks since the machine began; 0 if it has ended."""
    fields = b"".join(lines_of(f"/proc/{process}/stat")).rpartition(b")")[2].split()
    return int(fields[19]) if fields else 0


def files_of(process: str) -> Iterator[str]:
    with contextlib.suppress(OSError):
        for name in _listdir(f"/proc/{process}/fd"):
            with contextlib.suppress(OSError):
                yield _readlink(f"/proc/{process}/fd/{name}")
