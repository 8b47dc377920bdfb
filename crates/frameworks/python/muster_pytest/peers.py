"""Notices that a test has used a server which another runner uses, too, such as a database. Each may have changed the other's data."""

from __future__ import annotations

import contextlib
import os
import socket
import weakref

# Tests may replace these.
_read, _write, _fileno = os.pread, os.pwrite, socket.socket.fileno
# The shared file has so many bytes for each port: one for each slot that has connected to it.
COLUMNS = 64
# Rows that are no ports: for the slots that have taken a database, for each database by its checksum, and for slots with lasting data.
ANY_DATABASE = 0
DATABASES = range(1 << 16, 1 << 17)
LASTING_DATA = DATABASES.stop
# For the slots that have taken a database in files, and for those whose files are not SQLite's.
ANY_ON_DISK, ANY_FILE = LASTING_DATA + 1, LASTING_DATA + 2


class Sockets:
    """Sockets with their ports. It does not keep them open."""

    def __init__(self) -> None:
        self.by_id: dict[int, tuple[weakref.ref[socket.socket], int]] = {}

    def add(self, user: socket.socket, port: int) -> None:
        self.by_id[id(user)] = weakref.ref(user), port

    def open_ports(self) -> set[int]:
        ports = set()
        # Other threads may add sockets meanwhile.
        for key, (reference, port) in self.by_id.copy().items():
            user = reference()
            if user is not None and _fileno(user) >= 0:
                ports.add(port)
            else:
                del self.by_id[key]
        return ports


class Peers:
    """One for each runner."""

    def __init__(self, slot: int) -> None:
        self.column = slot % COLUMNS
        self.known: set[int] = set()
        self.of_test: set[int] = set()
        # A later test may use a connection that is still open.
        self.clients = Sockets()
        # Their drivers keep connections in pools, so any later test may use them.
        self.databases: set[int] = set()

    def note(self, descriptor: int, client: socket.socket, row: int) -> None:
        self.of_test.add(row)
        self.clients.add(client, row)
        self.mark(descriptor, row)

    def note_database(self, descriptor: int, row: int) -> None:
        self.databases.add(row)
        self.mark(descriptor, row)

    def mark(self, descriptor: int, row: int) -> None:
        if row not in self.known:
            self.known.add(row)
            self.write(descriptor, row, b"+")

    def unmark(self, descriptor: int, row: int) -> None:
        self.write(descriptor, row, b"-")

    def write(self, descriptor: int, row: int, mark: bytes) -> None:
        # On a full disk, the failure of a test is only checked like any other.
        with contextlib.suppress(OSError):
            _write(descriptor, mark, row * COLUMNS + self.column)

    def count(self, descriptor: int, row: int) -> int:
        """The number of slots that have marked it."""
        with contextlib.suppress(OSError):
            return _read(descriptor, COLUMNS, row * COLUMNS).count(b"+")
        return 0

    def begin_test(self) -> None:
        self.of_test = self.clients.open_ports()

    def are_shared(self, descriptor: int) -> bool:
        """Whether another slot has connected to a server of the last test."""
        return any(self.count(descriptor, row) > 1 for row in self.of_test | self.databases)
