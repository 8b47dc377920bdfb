"""A fixture of the session that can exist only once on a machine, such as a server on a fixed port.

Where another runner has it, setting it up fails here with an error of the system. Such a test is not over: it belongs to
the runner that has the fixture, and the keeper is asked to give it there. Where a thread gets the error, the setup may wait
for that thread for ever: then it is ended with the same error.
"""

from __future__ import annotations

import errno
import os
import signal
import socket
import threading
from subprocess import CalledProcessError
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType

    from muster_pytest.copies import Copy

_signal, _kill, _Timer, _UnknownHost = signal.signal, signal.pthread_kill, threading.Timer, socket.gaierror

TAKEN = frozenset((errno.EADDRINUSE, errno.EEXIST, errno.EBUSY))
# Of a report whose test may do better in another runner.
MARK = "_muster_taken"
# Of a report whose failure may come from a test in another runner.
COLLISION = "_muster_collision"
# Names from Python's database API, which drivers, Django and SQLAlchemy use.
DATABASE_ERRORS = frozenset(("DatabaseError", "InterfaceError"))


def note(call: pytest.CallInfo, report: pytest.TestReport) -> None:
    """Called for each exception of a test."""
    if call.excinfo is None:
        return
    error, is_setup = call.excinfo.value, getattr(report, "when", "") == "setup"
    if is_setup and is_taken(error):
        setattr(report, MARK, True)
    # A command such as `docker run` tells of a port in use only by its exit code.
    if any(is_from_outside(cause) or (is_setup and isinstance(cause, CalledProcessError)) for cause in causes(error)):
        setattr(report, COLLISION, True)


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """The error, and those that it was raised for."""
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__


def is_taken(error: BaseException) -> bool:
    """Whether something is there already that can be there only once."""
    return any(isinstance(cause, OSError) and cause.errno in TAKEN for cause in causes(error))


def is_from_outside(error: BaseException) -> bool:
    """Whether a file, a port or a database has refused something."""
    if isinstance(error, OSError):
        # No other test can make a host unknown, or a network unreachable.
        return error.errno not in (None, errno.ENETUNREACH, errno.EHOSTUNREACH) and not isinstance(error, _UnknownHost)
    return any(kind.__name__ in DATABASE_ERRORS for kind in type(error).__mro__)


def may_have_collided(reports: list[pytest.TestReport]) -> bool:
    """Also takes the marks away, so that plugins do not store them."""
    return True in [report.__dict__.pop(COLLISION, False) for report in reports]


def is_refused(given: dict[str, object], reports: list[pytest.TestReport], result: dict[str, object]) -> bool:
    """Whether the failed test belongs elsewhere: only where the keeper says that there are `others`."""
    taken = [report.__dict__.pop(MARK, False) for report in reports]
    return result["outcome"] == "failed" and any(taken) and bool(given.get("others"))


def is_skip_for_taken(error: BaseException) -> bool:
    """pytest calls no hook for the exception of a skip, so `note` misses it."""
    return isinstance(error, pytest.skip.Exception) and is_taken(error)


class Waiting:
    """Around the setup of a fixture that tests share, in the main thread. Not nested."""

    active = False

    def __init__(self, copy: Copy | None) -> None:
        self.copy = copy

    def __enter__(self) -> None:
        Waiting.active = True
        self.main = threading.get_ident()
        self.timer: threading.Timer | None = None
        # Ignored where nobody handles it.
        self.before = _signal(signal.SIGURG, self.give_up)
        self.socket, self.own = socket.socket, socket.socket.__dict__.get("bind")
        watching, bind = self, socket.socket.bind

        def noted(self: socket.socket, address: object) -> None:
            try:
                bind(self, address)  # type: ignore[arg-type]
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    watching.failed()
                raise
            watching.end_timer()

        self.noted = noted
        kind: Any = self.socket
        kind.bind = noted

    def __exit__(self, *_exception: object) -> None:
        Waiting.active = False
        self.end_timer()
        # The fixture may have replaced it for good.
        if self.socket.__dict__.get("bind") is self.noted:
            kind: Any = self.socket
            if self.own is None:
                del kind.bind
            else:
                kind.bind = self.own
        _signal(signal.SIGURG, self.before)

    def failed(self) -> None:
        """In the main thread the setup has the error itself."""
        if Waiting.active and self.timer is None and threading.get_ident() != self.main:
            self.timer = _Timer(limits.TAKEN_S, _kill, (self.main, signal.SIGURG))
            self.timer.daemon = True
            self.timer.start()

    def end_timer(self) -> None:
        """Another port was free, or the setup is over."""
        if self.timer is not None:
            self.timer.cancel()
            self.timer = None

    def give_up(self, number: int, frame: FrameType | None) -> None:
        if callable(self.before):
            self.before(number, frame)
        if self.timer is not None:
            self.timer = None
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        if self.copy is not None and self.copy.is_stuck():
            # A loop that waits may catch any ordinary exception.
            pytest.fail(f"the setup of {self.copy.name} takes far longer than in another slot", pytrace=False)


def may_wait() -> bool:
    """Whether a setup that begins now can be watched."""
    return not Waiting.active and threading.current_thread() is threading.main_thread()
