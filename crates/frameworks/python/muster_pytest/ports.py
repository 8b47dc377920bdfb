"""Lets tests in different runners take turns with a fixed port.

Otherwise the second server does not start, and its test talks to the first one, or waits for ever. `bind` locks the port until the
test ends, or longer while a server of its file has it. `connect` takes a shared lock, because the `bind` may come later, in a thread.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import functools
import os
import select
import socket
import threading
import time
from typing import TYPE_CHECKING, Any

from muster_pytest import drivers, limits, wire
from muster_pytest.peers import Peers, Sockets
from muster_pytest.servers import Servers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest

# Tests may replace these.
_Socket, _RLock, _lock, _poll = socket.socket, threading.RLock, fcntl.lockf, select.poll
_open, _close, _getpid, _clock = os.open, os.close, os.getpid, time.clock_gettime
MODES = {"bind": fcntl.LOCK_EX, "connect": fcntl.LOCK_SH, "connect_ex": fcntl.LOCK_SH}
POLL_MS = 5
PORTS = range(1, 1 << 16)
# The locks are bytes of a file that the runners share: one for each port, and after those one for each port's queue.
QUEUE = PORTS.stop


class Ports:
    """One for each runner."""

    def __init__(self, slot: int) -> None:
        self.descriptor = -1
        self.peers = Peers(slot)
        self.pid = _getpid()
        self.guard = _RLock()
        self.modes: dict[int, int] = {}
        self.servers = Sockets()
        self.outside = Servers()
        # A wait for these has taken too long.
        self.given_up: set[int] = set()
        self.file = ""
        self.is_active = False
        # The time that one test may wait, and what is left of it.
        self.wait_s = self.left_s = 0.0
        # The last test has waited for a port, or found it in use.
        self.has_met_other = False
        self.listener: Callable[[drivers.Connection], None] | None = None

    def start(self, config: pytest.Config, directory: str, timeout_ms: int) -> None:
        """Call before a test that may have others beside it."""
        self.wait_s = min(limits.PORT_WAIT_S, timeout_ms / 1000 * limits.PORT_WAIT_SHARE or limits.PORT_WAIT_S)
        if self.descriptor >= 0:
            return
        low = _open(f"{directory}/ports", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self.descriptor = wire.out_of_reach(low)
        _close(low)
        plugin: Any = config.pluginmanager.get_plugin("muster")
        plugin.watch.opened.note_own(self.descriptor)
        for name, mode in MODES.items():
            setattr(_Socket, name, self.watched(getattr(_Socket, name), mode))

    def begin(self, item: pytest.Item) -> None:
        last, self.file = self.file, item.nodeid.partition("::")[0]
        self.release(keep_servers=self.file == last)
        self.peers.begin_test()
        self.is_active, self.has_met_other, self.left_s = True, False, self.wait_s

    def end(self) -> None:
        self.is_active = False
        self.release(keep_servers=True)

    def may_have_collided(self) -> bool:
        """Call after a test."""
        return self.has_met_other or self.peers.are_shared(self.descriptor)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Around the setup of a session fixture. Its port will not become free, so its tests move to the runner that has it."""
        was_active, self.is_active = self.is_active, False
        try:
            yield
        finally:
            self.is_active = was_active

    def release(self, keep_servers: bool) -> None:
        if not self.modes or _getpid() != self.pid:
            return
        # A test may have closed the descriptor, which also ends its locks.
        with self.guard, contextlib.suppress(OSError):
            if not keep_servers:
                self.servers = Sockets()
            for port in self.modes.keys() - self.servers.open_ports():
                del self.modes[port]
                _lock(self.descriptor, fcntl.LOCK_UN, 1, port)

    def watched(self, original: Callable[..., Any], mode: int) -> Callable[..., Any]:
        @functools.wraps(original)
        def method(*arguments: Any, **named: Any) -> Any:
            __tracebackhide__ = True
            # A forked child would wait for its parent.
            port = port_of(arguments[1]) if len(arguments) > 1 and _getpid() == self.pid and isinstance(arguments[0], _Socket) else 0
            if port:
                self.use(arguments[0], port, mode)
            try:
                result = original(*arguments, **named)
                if mode == fcntl.LOCK_EX and arguments and isinstance(arguments[0], _Socket):
                    self.outside.note_bound(arguments[0])
                return result
            except OSError as error:
                self.has_met_other |= error.errno == errno.EADDRINUSE
                raise
            finally:
                # Also after an error: a socket that does not block may be connected already.
                if port and self.listener and (made := self.outside.reached_by(arguments[0], port)):
                    self.listener(made)

        return method

    def use(self, user: socket.socket, port: int, mode: int) -> None:
        if mode == fcntl.LOCK_SH:
            self.peers.note(self.descriptor, user, port)
        if not self.is_active:
            return
        with self.guard, contextlib.suppress(OSError):
            if mode == fcntl.LOCK_EX:
                self.servers.add(user, port)
            if self.modes.get(port) in (mode, fcntl.LOCK_EX):
                return
            self.modes[port] = mode
            # Two tests that both keep their shared lock would wait for each other.
            _lock(self.descriptor, fcntl.LOCK_UN, 1, port)
            try:
                # Without the queue, a runner would get the port again for each of its next tests.
                self.wait_for(QUEUE + port, fcntl.LOCK_EX, port)
                self.wait_for(port, mode, port)
            finally:
                _lock(self.descriptor, fcntl.LOCK_UN, 1, QUEUE + port)

    def wait_for(self, byte: int, mode: int, port: int) -> None:
        """When the time is up, the test goes on without the lock. A failure is checked then."""
        until = _clock(time.CLOCK_MONOTONIC) + self.left_s
        while self.is_active:
            with contextlib.suppress(BlockingIOError, PermissionError):
                _lock(self.descriptor, mode | fcntl.LOCK_NB, 1, byte)
                return
            self.has_met_other, self.left_s = True, until - _clock(time.CLOCK_MONOTONIC)
            if self.left_s <= 0 or port in self.given_up:
                self.given_up.add(port)
                return
            _poll().poll(POLL_MS)


def port_of(address: object) -> int:
    """0 if the address has no fixed port."""
    return address[1] if type(address) is tuple and len(address) > 1 and type(address[1]) is int and address[1] in PORTS else 0
