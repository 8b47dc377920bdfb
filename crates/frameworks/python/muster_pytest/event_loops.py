"""Gives each forked runner its own descriptors for the idle event loops of asyncio and Twisted.

A shared epoll instance would deliver one runner's events to another. Without this, each slot would have to load the suite again.
"""

from __future__ import annotations

import os
import select
import socket
import sys
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest.heap import Heap

if TYPE_CHECKING:
    from collections.abc import Iterator

# The suite may replace these. Only Linux has the first.
_epoll: Any = getattr(select, "epoll", None)
_socketpair = socket.socketpair


class Loop(NamedTuple):
    """The descriptors of a loop. Other threads wake it by writing to a socket or a pipe."""

    poller: int
    reading: int
    writing: int

    def is_idle(self) -> bool:
        """Whether it waits only for being woken."""
        with open(f"/proc/self/fdinfo/{self.poller}", "rb") as lines:
            return [int(line.split()[1]) for line in lines if line.startswith(b"tfd:")] == [self.reading]

    def waker(self) -> str:
        """Its kind and inode, such as `pipe:[7]`. Empty if the descriptor is closed."""
        try:
            return os.readlink(f"/proc/self/fd/{self.reading}")
        except FileNotFoundError:
            return ""

    def renew(self) -> None:
        ends = os.pipe() if self.waker().startswith("pipe:") else [end.detach() for end in _socketpair()]
        for new, old in zip(ends, (self.reading, self.writing)):
            os.set_blocking(new, os.get_blocking(old))
            os.dup2(new, old, inheritable=os.get_inheritable(old))
            os.close(new)
        with _epoll() as poller:
            poller.register(self.reading, select.EPOLLIN)
            os.dup2(poller.fileno(), self.poller, inheritable=os.get_inheritable(self.poller))


def of_asyncio() -> Iterator[Loop]:
    kind = getattr(sys.modules.get("asyncio.unix_events"), "_UnixSelectorEventLoop", None)
    for loop in Heap.now().instances(kind) if kind else ():
        fields = vars(loop)
        poller: Any = getattr(fields.get("_selector"), "_selector", None)
        # A fork ends the delivery of signals to a loop.
        if type(poller) is _epoll and fields.get("_ssock") and not (fields.get("_signal_handlers") or loop.is_running()):
            yield Loop(poller.fileno(), fields["_ssock"].fileno(), fields["_csock"].fileno())


def of_twisted() -> Iterator[Loop]:
    reactor: Any = sys.modules.get("twisted.internet.reactor")
    if type(reactor).__name__ == "EPollReactor" and not reactor.running and reactor.waker is not None:
        yield Loop(reactor._poller.fileno(), reactor.waker.i, reactor.waker.o)


class IdleLoops:
    """Made in the template, when the suite is loaded."""

    def __init__(self) -> None:
        self.loops = {loop: loop.waker() for loop in (*of_asyncio(), *of_twisted()) if loop.is_idle()}
        # From Python 3.12 on, a forked process forgets the current loop.
        self.policy: Any = getattr(sys.modules.get("asyncio.events"), "_event_loop_policy", None)
        self.current = getattr(self.policy, "_local", None)

    def descriptors(self) -> set[int]:
        return {descriptor for loop in self.loops for descriptor in loop}

    def renew(self) -> None:
        """Call in a process that was just forked."""
        for loop, waker in self.loops.items():
            # The garbage collector may have closed it since.
            if loop.waker() == waker:
                loop.renew()
        if self.current is not None:
            self.policy._local = self.current
