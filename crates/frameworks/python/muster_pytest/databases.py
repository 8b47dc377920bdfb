"""Gives each database to one runner at a time. Tests that were written for one process empty its tables, or count its rows.

The first runner that connects has it until its end. Another one is stopped before it can send a command, and its test goes elsewhere.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import signal
import sys
import threading
import time
import zlib
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import data_paths, gathering, limits, servers
from muster_pytest.data_files import DataFiles
from muster_pytest.data_order import DataOrder, is_same_everywhere
from muster_pytest.data_users import Reset
from muster_pytest.drivers import FILE, PROGRAM, SQLITE, Database, by_name
from muster_pytest.outcome import first_line
from muster_pytest.peers import ANY_DATABASE, ANY_FILE, ANY_ON_DISK, DATABASES

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from muster_pytest.drivers import Connection
    from muster_pytest.environment import Context

# Tests may replace these.
_lock, _getpid, _poll, _clock = fcntl.lockf, os.getpid, select.poll, time.clock_gettime
_Timer, _thread, _kill = threading.Timer, threading.get_ident, signal.pthread_kill
POLL_MS = 5
# The locks are bytes of the file of ports, from this one on.
FIRST_LOCK = 1 << 20
# Programs connect to these in order to create or drop another database.
FOR_MAINTENANCE = frozenset((("PostgreSQL", "postgres"), ("PostgreSQL", "template1"), ("MySQL", ""), ("ODBC", "master")))


def is_exclusive(plugin: Any, context: Context) -> bool:
    """False if the user says that tests can run side by side."""
    return not (plugin.wishes.processes or context.independent)


def read_application(config: pytest.Config, context: Context) -> None:
    """A template reads it once for all its runners. Each of them would copy the pages of every module."""
    plugin: Any = config.pluginmanager.get_plugin("muster")
    if context.slots > 1 and is_exclusive(plugin, context):
        plugin.drivers.places.names.read_new_modules()


class Databases:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner = runner
        self.ports = runner.ports
        self.plugin = runner.config.pluginmanager.get_plugin("muster")
        self.pid, self.main, self.began = _getpid(), _thread(), _clock(time.CLOCK_MONOTONIC)
        self.is_exclusive = is_exclusive(self.plugin, runner.context)
        self.may_give_way = self.is_in_test = False
        self.allowed: set[Database] = set()
        self.order = DataOrder(runner)
        self.files = DataFiles(self.plugin.drivers.places, self.connected, self.is_any_on_disk)
        self.refused: Database | None = None
        self.refusals = 0
        self.in_aware_setup = False
        self.timer: threading.Timer | None = None

    def begin(self, item: pytest.Item) -> None:
        """Call before each test."""
        if self.ports.descriptor < 0:
            return
        self.plugin.drivers.listener = self.ports.listener = self.connected
        self.may_give_way = self.is_exclusive and self.runner.has_others
        self.is_in_test, self.order.item, self.order.of_test = True, item, set()
        self.files.is_in_test = self.is_exclusive and not self.runner.is_whole
        self.look_for_files()

    def look_for_files(self) -> None:
        """Call after each part of a test. That may have imported the application, or another runner may have a file by now."""
        if self.files.is_in_test:
            self.files.read_new_modules()
            if not self.files.has_hook and ANY_ON_DISK not in self.ports.peers.known and self.is_any_on_disk():
                self.files.watch()

    def is_any_on_disk(self) -> bool:
        """Whether some runner has taken a database in files."""
        return self.ports.peers.count(self.ports.descriptor, ANY_ON_DISK) > 0

    def before_teardown(self) -> None:
        """A teardown is never interrupted."""
        self.is_in_test = False
        if self.timer is not None:
            self.timer.cancel()

    def end(self) -> None:
        self.before_teardown()
        self.files.is_in_test = False
        for database in self.files.deleted(list(self.allowed)):
            self.allowed.remove(database)
            self.order.remove(database)
            with contextlib.suppress(OSError):
                self.set_lock(database, fcntl.LOCK_UN)
        if ANY_FILE in self.ports.peers.known and all(each.kind != FILE for each in list(self.allowed)):
            self.ports.peers.known.remove(ANY_FILE)
            self.ports.peers.unmark(self.ports.descriptor, ANY_FILE)
        if self.files.are_used and self.may_give_way and self.refused is None and self.may_have_missed_file():
            self.refused = Database("the files of the application", "", 0, "")
        self.runner.gave_way |= self.refused is not None and self.may_give_way

    def may_have_missed_file(self) -> bool:
        """Whether the test has failed, perhaps without the data file of another runner. Its check would find later data."""
        runner, peers = self.runner, self.ports.peers
        is_new = runner.item is self.order.item and runner.checks.sequence.only_worker and not runner.checks.has_failed_before
        if not is_new or ANY_FILE in peers.known or not any(report.failed for report in runner.reports):
            return False
        rows = [ANY_FILE] if self.files.names.is_small() else [row_of(each) for each in list(self.order.of_test) if each.kind == FILE]
        if not rows:
            return False

        def is_taken() -> bool:
            return any(peers.count(self.ports.descriptor, row) for row in rows if row not in peers.known)

        # Only at the start, so that failures in other suites cost no time.
        left_ms = limits.DATABASE_WAIT_MS - int((_clock(time.CLOCK_MONOTONIC) - self.began) * 1000)
        wait_until(lambda: is_taken() or self.order.is_first(), left_ms)
        return is_taken()

    def stop(self) -> None:
        """Call after the last teardown. The hooks at the end of pytest must not fail."""
        self.may_give_way = False
        self.files.stop()
        if self.refused is not None:
            self.runner.journal.keep_shared_database(str(self.refused))

    @contextlib.contextmanager
    def session_setup(self, fixture: pytest.FixtureDef[object]) -> Iterator[None]:
        """Plugins make a database for each worker, and so does a fixture that asks for its worker."""
        before = self.in_aware_setup
        self.in_aware_setup = "worker_id" in getattr(self.runner.item, "fixturenames", ()) or not gathering.is_own(fixture.func)
        try:
            yield
        finally:
            self.in_aware_setup = before

    def connected(self, made: Connection) -> None:
        database = made.database
        self.order.of_test.add(database)
        if database in self.allowed or (database.kind == servers.OTHER and database.port in self.ports.outside.own_ports):
            return
        if self.in_aware_setup and (database.kind, database.name) in FOR_MAINTENANCE:
            self.allowed.add(database)
            return
        if self.in_aware_setup and database.kind == servers.OTHER:
            # It may only wait until the server of its database is up.
            return
        row = row_of(database)
        if made.only_if_taken and not self.ports.peers.count(self.ports.descriptor, row):
            return
        is_free = not self.is_exclusive or self.take(database)
        can_stop = self.refused is not None or _thread() == self.main or self.can_interrupt()
        if self.may_give_way and not is_free and can_stop and may_be_written(database):
            made.close()
            self.give_way(database)
        self.allowed.add(database)
        self.ports.peers.note_database(self.ports.descriptor, row)

    def take(self, database: Database) -> bool:
        """Returns false if another runner has it, or an earlier test may still need it."""
        # What is left of a refused test must not take it when it becomes free. A forked child lacks the locks of its parent.
        if self.refused is not None or _getpid() != self.pid:
            return self.refused is None
        is_watched = self.runner.checks.sequence.only_worker and self.is_lasting_one(database)
        self.wait_for_first(database)
        is_first = is_watched and self.order.is_first()
        # Tests that start one server after another must not search for each.
        is_common = is_watched and all(each.kind != servers.OTHER for each in list(self.allowed)) and servers.is_common(database)
        if is_watched and self.may_give_way and not is_first:
            if is_common:
                return False
            if self.may_begin_data(database):
                is_first = not self.order.has_earlier_user()
                if not is_first and is_same_everywhere(database):
                    return False
        try:
            self.lock(database)
        except OSError as error:
            # If a test has closed the descriptor, nobody knows.
            return not isinstance(error, (BlockingIOError, PermissionError))
        self.ports.peers.mark(self.ports.descriptor, ANY_DATABASE)
        if database.kind in (SQLITE, FILE, PROGRAM):
            self.ports.peers.mark(self.ports.descriptor, ANY_ON_DISK)
        if database.kind == FILE:
            self.ports.peers.mark(self.ports.descriptor, ANY_FILE)
        if is_first:
            # Before the first program starts, muster does not see what fixtures do with its files.
            self.order.add(database, is_common, by_fixture=database.kind == PROGRAM or not (self.is_in_test and self.runner.reports))
        return True

    def lock(self, database: Database) -> None:
        self.set_lock(database, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if database.kind in (SQLITE, FILE) and by_name(database.host) not in self.allowed:
            try:
                # Keeps out the programs of other runners, but not their files of the same name.
                self.set_lock(by_name(database.host), fcntl.LOCK_SH | fcntl.LOCK_NB)
            except OSError:
                self.set_lock(database, fcntl.LOCK_UN)
                raise

    def set_lock(self, database: Database, operation: int) -> None:
        _lock(self.ports.descriptor, operation, 1, FIRST_LOCK + number_of(database))

    def may_begin_data(self, database: Database) -> bool:
        """Whether later tests may build on this one's data. If another runner has a database too, each probably has its own."""
        is_first_of_run = not (self.allowed or self.ports.peers.count(self.ports.descriptor, ANY_DATABASE))
        return is_first_of_run and not self.in_aware_setup and database.kind != servers.OTHER and self.order.reset() is not Reset.OFTEN

    def wait_for_first(self, database: Database) -> None:
        """Lets runners with earlier tests connect first, so that the tests of a database run in pytest's order."""
        sequence = self.runner.checks.sequence
        if self.allowed or not (self.may_give_way and sequence.only_worker) or self.is_of_slot(database):
            return
        board, peers, last = sequence.board, self.ports.peers, sequence.last

        def is_decided() -> bool:
            return self.order.is_first() or peers.count(self.ports.descriptor, ANY_DATABASE) > 0

        server_ms = int(min(limits.SERVER_WAIT_S, self.ports.wait_s) * 1000)
        if not wait_until(is_decided, server_ms if database.kind == servers.OTHER else limits.DATABASE_WAIT_MS):
            # Others may have waited just as long. The earliest of them goes first.
            wait_until(is_decided, limits.DATABASE_TURN_MS * board.running_before(last))

    def is_of_slot(self, database: Database) -> bool:
        return f"gw{self.runner.context.slot}" in str(database).replace(self.plugin.drivers.project, "")

    def has_lasting_data(self) -> bool:
        """Whether this runner has used a database that a new process would not make again."""
        return any(map(self.is_lasting_one, list(self.allowed)))

    def is_lasting_one(self, database: Database) -> bool:
        return not self.is_of_slot(database) and (database.kind, database.name) not in FOR_MAINTENANCE

    def can_interrupt(self) -> bool:
        return self.is_in_test and callable(signal.getsignal(signal.SIGINT))

    def give_way(self, database: Database) -> None:
        self.refused = self.refused or database
        self.refusals += 1
        if not self.allowed:
            # It has sent nothing, so the other runner's failures need no check.
            self.ports.peers.unmark(self.ports.descriptor, database.port)
        if self.timer is None and self.can_interrupt():
            # The error may end only a thread or a task, for which the test then waits for ever.
            self.timer = _Timer(limits.DATABASE_REFUSED_S, _kill, (self.main, signal.SIGINT))
            self.timer.daemon = True
            self.timer.start()
        pytest.fail(f"another slot uses {database}", pytrace=False)


def number_of(database: Database) -> int:
    return zlib.crc32(ascii(tuple(database)).encode())


def row_of(database: Database) -> int:
    return DATABASES[number_of(database) % len(DATABASES)]


def may_be_written(database: Database) -> bool:
    """Only a file shows that."""
    return database.kind != SQLITE or wait_until(lambda: data_paths.is_changed(database.host), limits.DATABASE_WAIT_MS)


def wait_until(condition: Callable[[], bool], most_ms: int) -> bool:
    for _ in range(most_ms // POLL_MS):
        if condition():
            return True
        _poll().poll(POLL_MS)
    return False


def tell(shared: set[str]) -> None:
    """In the template: says why slots were idle."""
    if shared:
        sys.stderr.write(
            f"muster: tests share {first_line(min(shared))}, so fewer slots were used.\n"
            "        If they can run side by side, as with pytest-xdist, add -- -n auto.\n"
        )
