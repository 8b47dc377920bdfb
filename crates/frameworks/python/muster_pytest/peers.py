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

    def note(self, descriptor: int, client: socket.socket, port: int) -> None:
        self.of_test.add(port)
        self.clients.add(client, port)
        if port not in self.known:
            self.known.add(port)
            # On a full disk, the failure of a test is only checked like any other.
            with contextlib.suppress(OSError):
                _write(descriptor, b"+", port * COLUMNS + self.column)

    def begin_test(self) -> None:
        self.of_test = self.clients.open_ports()

    def are_shared(self, descriptor: int) -> bool:
        """Whether another slot has connected to a port of the last test."""
        with contextlib.suppress(OSError):
            rows = (_read(descriptor, COLUMNS, port * COLUMNS) for port in list(self.of_test))
            return any(row.count(b"+") > 1 for row in rows)
        return False
