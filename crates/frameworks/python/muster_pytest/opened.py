"""What the suite has opened while it was loaded, and whether several processes can go on with it.

A connection that all forked runners share gives one of them the answer to another. What nobody can mix up does not count:
files that are read, logs, muster's own descriptors and pytest's.
"""

from __future__ import annotations

import fcntl
import os
import socket
import stat
import sys
from collections.abc import Iterator

from muster_pytest.event_loops import IdleLoops

SQLITE = b"SQLite format 3\0"
# A database is empty until its first table, so only its name shows what it is.
SQLITE_ENDINGS = (".db", ".db3", ".sqlite", ".sqlite3")
EPOLL = "eventpoll"
# As the kernel writes it: of TCP the state, of a local socket a flag.
LISTENING = "0A"
ACCEPTS = 0x10000
# A manager of multiprocessing listens in such a directory, which each process makes for itself.
OF_MULTIPROCESSING = "/pymp-"
# Kinds of file locks that a forked process shares, and that it lacks.
INHERITED_LOCKS = ("FLOCK", "OFDLCK")
PROCESS_LOCKS = ("POSIX",)


class Opened:
    """Made before the suite is loaded."""

    def __init__(self) -> None:
        self.before = set(filter(None, map(identity, descriptors())))
        self.memory_before = shared_memory()
        self.loops: IdleLoops | None = None
        # In a forked process: what was open at the fork.
        self.inherited: set[tuple[int, int, int] | None] = set()

    def note_own(self, descriptor: int) -> None:
        """This one is muster's or pytest's, not the suite's."""
        if self.before:
            self.before.update(filter(None, [identity(descriptor)]))

    def is_all_closed(self) -> bool:
        """Whether nothing new is open. False where that cannot be seen."""
        return bool(self.before) and self.before.issuperset(filter(None, map(identity, descriptors())))

    def has_files(self, own: tuple[str, ...]) -> bool:
        """Whether the suite may have a file open. Paths that begin like one of `own` are muster's."""
        for descriptor in descriptors():
            known = identity(descriptor)
            if known is None or known in self.before or os.readlink(f"/proc/self/fd/{descriptor}").startswith(own):
                continue
            return True
        return not self.before

    def shared(self) -> Iterator[str]:
        """What forked processes would disturb one another with, in words."""
        yield from self.shared_descriptors()
        if shared_memory() - self.memory_before:
            yield "shared memory or a lock of multiprocessing"

    def shared_descriptors(self) -> Iterator[str]:
        found = {}
        for descriptor in descriptors():
            known = identity(descriptor)
            if known is not None and known not in self.before and descriptor != tracker():
                found[descriptor] = describe(descriptor, known[2])
        self.loops = IdleLoops() if EPOLL in found.values() else None
        renewed = self.loops.descriptors() if self.loops else set()
        yield from (what for descriptor, what in found.items() if what and descriptor not in renewed)

    def unshare(self) -> None:
        """In a forked process: renews idle event loops, and gives each file that the suite only reads a position of its own."""
        if self.loops:
            self.loops.renew()
        for descriptor in descriptors():
            known = identity(descriptor)
            self.inherited.add(known)
            is_file = known is not None and known not in self.before and (stat.S_ISREG(known[2]) or stat.S_ISDIR(known[2]))
            if is_file and is_read_only(descriptor):
                reopen(descriptor)

    def locked(self, kinds: tuple[str, ...]) -> str:
        """The name of a file on which the suite holds an exclusive lock of one of these kinds; empty if there is none."""
        for descriptor in descriptors():
            known = identity(descriptor)
            if known is not None and known not in self.before and any(kind in kinds for kind in exclusive_locks(descriptor)):
                return os.path.basename(os.readlink(f"/proc/self/fd/{descriptor}"))
        return ""

    def updated(self) -> Iterator[str]:
        """The paths of the files that the suite has open for both reading and writing."""
        for descriptor in descriptors():
            known = identity(descriptor)
            is_file = known is not None and known not in self.before and stat.S_ISREG(known[2])
            if is_file and fcntl.fcntl(descriptor, fcntl.F_GETFL) & (os.O_RDWR | os.O_APPEND) == os.O_RDWR:
                yield os.readlink(f"/proc/self/fd/{descriptor}")

    def listening(self) -> str:
        """What there can be only once: a port on which this process or a child of it listens."""
        known = {str(inode) for _, inode, _ in self.before}
        ports = listeners()
        for pid in ("self", *map(str, children())):
            for inode in sockets(pid):
                if inode in ports and inode not in known and OF_MULTIPROCESSING not in ports[inode]:
                    return ports[inode]
        return ""


def descriptors() -> list[int]:
    try:
        return [int(name) for name in os.listdir("/proc/self/fd")]
    except OSError:
        return []


def cut_off(spared: int) -> None:
    """In a forked process: what it does to inherited connections, pipes and event loops must not reach its parent."""
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in set(descriptors()) - {0, 1, 2, spared}:
        known = identity(descriptor)
        if known is not None and stat.S_IFMT(known[2]) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFCHR):
            os.dup2(null, descriptor)


def identity(descriptor: int) -> tuple[int, int, int] | None:
    """Device, inode and kind of what is open; None if it is not."""
    try:
        status = os.fstat(descriptor)
    except OSError:
        return None
    return status.st_dev, status.st_ino, status.st_mode


def is_read_only(descriptor: int) -> bool:
    return not fcntl.fcntl(descriptor, fcntl.F_GETFL) & (os.O_WRONLY | os.O_RDWR)


def reopen(descriptor: int) -> None:
    try:
        position = os.lseek(descriptor, 0, os.SEEK_CUR)
        own = os.open(f"/proc/self/fd/{descriptor}", os.O_RDONLY)
    except OSError:
        # The file has no position, or has lost its permissions. It can still be read as before.
        return
    os.lseek(own, position, os.SEEK_SET)
    os.dup2(own, descriptor, inheritable=os.get_inheritable(descriptor))
    os.close(own)


def exclusive_locks(descriptor: int) -> list[str]:
    """Their kinds, from lines such as `lock: 1: POSIX ADVISORY WRITE 4711 fe:00:12 0 EOF`."""
    try:
        with open(f"/proc/self/fdinfo/{descriptor}", encoding="ascii", errors="replace") as lines:
            rows = [line.split() for line in lines if line.startswith("lock:")]
    except OSError:
        return []
    return [row[2] for row in rows if row[4:5] == ["WRITE"]]


def shared_memory() -> set[bytes]:
    """The mappings in which one forked process would see what another writes."""
    try:
        with open("/proc/self/maps", "rb") as lines:
            return {line for line in lines if b" rw-s " in line}
    except OSError:
        return set()


def tracker() -> int | None:
    """The pipe by which all processes may tell multiprocessing's tracker of their resources."""
    module = sys.modules.get("multiprocessing.resource_tracker")
    return getattr(getattr(module, "_resource_tracker", None), "_fd", None)


def describe(descriptor: int, mode: int) -> str:
    """What it is, if it cannot be shared."""
    if stat.S_ISSOCK(mode):
        blocks = os.get_blocking(descriptor)
        with socket.socket(fileno=os.dup(descriptor)) as other:
            # A default timeout has just changed this, for the suite's descriptor too.
            os.set_blocking(descriptor, blocks)
            # What is sent in one piece, as to a log, cannot be mixed up.
            return "" if other.type == socket.SOCK_DGRAM else f"a connection {ends(other)}".rstrip()
    if stat.S_ISFIFO(mode):
        return "a pipe"
    if stat.S_ISREG(mode):
        if is_read_only(descriptor):
            # Also a database, such as that of pyproj.
            return ""
        return "a temporary file" if os.fstat(descriptor).st_nlink == 0 else database(descriptor)
    if not stat.S_IFMT(mode):
        return os.readlink(f"/proc/self/fd/{descriptor}").removeprefix("anon_inode:").strip("[]")
    return ""


def ends(connection: socket.socket) -> str:
    try:
        other = connection.getpeername()
    except OSError:
        return ""
    return f"to {other[0]}:{other[1]}" if isinstance(other, tuple) else ""


def database(descriptor: int) -> str:
    """A database of sqlite, which must not be used on both sides of a fork."""
    try:
        # Not opened again: closing it would end the locks that the database has on it.
        begin = os.pread(descriptor, len(SQLITE), 0)
        path = os.readlink(f"/proc/self/fd/{descriptor}")
    except OSError:
        return ""
    is_new = not begin and path.endswith(SQLITE_ENDINGS)
    return f"the database {os.path.basename(path)}" if is_new or begin == SQLITE else ""


def children() -> list[int]:
    """Processes that this one has started."""
    found = []
    for task in os.listdir("/proc/self/task") if os.path.exists("/proc/self/task") else ():
        try:
            with open(f"/proc/self/task/{task}/children", encoding="ascii") as file:
                found += [int(pid) for pid in file.read().split()]
        except OSError:
            continue
    return found


def sockets(pid: str) -> Iterator[str]:
    """Inodes of the sockets of a process."""
    folder = f"/proc/{pid}/fd"
    try:
        names = os.listdir(folder)
    except OSError:
        return
    for name in names:
        try:
            link = os.readlink(f"{folder}/{name}")
        except OSError:
            continue
        if link.startswith("socket:["):
            yield link[len("socket:[") : -1]


def listeners() -> dict[str, str]:
    """Inodes of the sockets of this machine on which somebody listens, with their ports."""
    found = {}
    for table in ("tcp", "tcp6"):
        try:
            with open(f"/proc/self/net/{table}", encoding="ascii") as lines:
                rows = [line.split() for line in lines][1:]
        except OSError:
            continue
        found.update({row[9]: f"port {int(row[1].rpartition(':')[2], 16)}" for row in rows if row[3] == LISTENING})
    try:
        with open("/proc/self/net/unix", encoding="utf-8", errors="replace") as lines:
            rows = [line.split(maxsplit=7) for line in lines][1:]
    except OSError:
        return found
    found.update({row[6]: row[7].strip() for row in rows if len(row) == 8 and int(row[3], 16) & ACCEPTS})
    return found
