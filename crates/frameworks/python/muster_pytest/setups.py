"""Whether a new process can replace this runner, without a cost that a user would notice."""

from __future__ import annotations

import importlib._bootstrap
import sys
import weakref
from time import monotonic
from typing import TYPE_CHECKING

from muster_pytest import environment, gathering, limits

if TYPE_CHECKING:
    import pytest

    from muster_pytest.following import Idle
    from muster_pytest.wire import Connection

# Weak references to a lock for each import in progress. Only CPython frees a lock as soon as its import ends.
IMPORT_LOCKS = getattr(importlib._bootstrap, "_module_locks", {}) if sys.implementation.name == "cpython" else {}


def is_installed(function: object) -> bool:
    plain = gathering.unwrap(function)
    return plain is not None and environment.installed(plain.__code__.co_filename)


class Setups:
    """What a runner has set up for its whole session, and for the group of its test."""

    def __init__(self, idle: Idle) -> None:
        self.idle = idle
        self.seconds = 0.0
        self.have_teardown = False
        # One of the fixtures is the suite's own.
        self.have_own = False
        # Another runner or worker may take over a part of the group of the test in flight.
        self.is_divisible = False
        # That test has set up a shared fixture, and the keeper does not know.
        self.is_new = False
        # To the lock of the outermost import in progress.
        self.importing: weakref.ref[object] | None = None

    def add(self, seconds: float, fixture: pytest.FixtureDef[object] | None = None) -> None:
        self.seconds += seconds
        if fixture is not None:
            self.have_teardown |= not self.idle.gives_nothing_back(fixture)
            self.have_own |= not is_installed(fixture.func)

    def tell_keeper(self, connection: Connection) -> None:
        """Otherwise it would take a slow first test for a slow setup, and leave other slots idle."""
        if self.is_new and self.is_divisible and not connection.is_foreign():
            self.is_new = False
            connection.send({"type": "set_up"})

    def note_import(self, name: str) -> None:
        """Call when an import begins. A wrapper around it would show in tracebacks and warnings, so its lock tells its end."""
        if self.importing is None and name in IMPORT_LOCKS and (lock := IMPORT_LOCKS[name]()) is not None:
            began = monotonic()
            self.importing = weakref.ref(lock, lambda _: self.end_import(monotonic() - began))

    def end_import(self, seconds: float) -> None:
        """Quick imports are not added up, because a new process would need few of them."""
        self.importing = None
        if seconds > limits.SETUPS_REPEATED_S:
            self.seconds = max(self.seconds, seconds)

    def keep_process(self) -> bool:
        """Suites count on one teardown for each worker, as with pytest-xdist."""
        return self.have_teardown or self.seconds > limits.SETUPS_REPEATED_S
