"""Whether the data in this runner's databases and servers is what its tests would find in pytest."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any

from muster_pytest import data_paths, listeners, servers
from muster_pytest.data_users import DataUsers, Reset
from muster_pytest.drivers import FILE, PROGRAM, SQLITE
from muster_pytest.peers import LASTING_DATA

if TYPE_CHECKING:
    import pytest

    from muster_pytest.drivers import Database


class DataOrder:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.peers = runner, runner.ports.peers
        # The keeper knows that all tests before this one have ended.
        self.leads = False
        # Those that it has taken with the first test that needs them.
        self.taken: set[Database] = set()
        # If tests before this position come here, they find later data.
        self.begins_at = 0
        # Other runners would surely get the same.
        self.has_common_server = False
        # Those in which a new process would find the old data.
        self.never_reset: set[Database] = set()
        # The last test that has begun, and what it has connected to.
        self.item: pytest.Item
        self.of_test: set[Database] = set()
        # What the keeper and the other runners were last told.
        self.is_shared = self.is_lasting = False
        self.is_noted = True

    def is_first(self) -> bool:
        sequence = self.runner.checks.sequence
        return self.leads or bool(sequence.board.have_ended_before(sequence.last))

    @cached_property
    def users(self) -> DataUsers:
        return DataUsers(self.runner.tests.values())

    def reset(self) -> Reset:
        """How the setups of the test reset the data."""
        try:
            return self.users.reset_by(self.item)
        except Exception:  # noqa: BLE001 - unreadable code must not fail the test, and this answer keeps pytest's order.
            return Reset.NEVER

    def has_earlier_user(self) -> bool:
        """Whether an unfinished earlier test seems to need the same database. Call only while no runner has one."""
        sequence, tests = self.runner.checks.sequence, list(self.runner.tests.values())
        ended = (test for position, test in enumerate(tests) if sequence.board.has_ended(position))
        earlier = (tests[position] for position in range(sequence.last) if not sequence.board.has_ended(position))
        try:
            return self.users.has_similar(self.item, earlier, without_data=ended)
        except Exception:  # noqa: BLE001 - as in `reset`.
            return True

    def add(self, database: Database, is_common: bool, by_fixture: bool) -> None:
        if not (self.taken or self.is_first()):
            self.begins_at = self.runner.checks.sequence.last
        self.taken.add(database)
        self.has_common_server |= is_common
        if is_common or (database.kind != servers.OTHER and (not by_fixture or self.reset() is Reset.NEVER)):
            self.never_reset.add(database)

    def remove(self, database: Database) -> None:
        self.taken.discard(database)
        self.never_reset.discard(database)

    def tell_keeper(self, is_lasting: bool) -> None:
        """Call before it may ask for more tests. If other runners have databases too, each probably has its own."""
        descriptor = self.runner.ports.descriptor
        if self.is_lasting != is_lasting:
            self.is_lasting = is_lasting
            self.peers.write(descriptor, LASTING_DATA, b"+" if is_lasting else b"-")
        is_shared = self.has_common_server or (bool(self.taken) and self.peers.count(descriptor, LASTING_DATA) <= 1)
        if self.is_shared != is_shared:
            self.is_shared, self.is_noted = is_shared, False
            self.runner.connection.send({"type": "database", "shared": is_shared})
            while not self.is_noted:
                self.runner.hear()

    def is_alone(self) -> bool:
        """Whether it has the data, and the other runners have ended. They may have deleted the data of a program unseen."""
        return self.is_shared and not self.runner.has_others and all(each.kind != PROGRAM for each in list(self.taken))

    def would_spoil_check(self) -> bool:
        """Whether the last test had pytest's data, while its check would find that of later tests."""
        is_in_order = self.is_shared and self.runner.checks.sequence.last >= self.begins_at
        return is_in_order and any(map(self.may_have_used, list(self.never_reset)))

    def may_have_used(self, database: Database) -> bool:
        """Only Python's sockets show whether a connection of an earlier test is still open."""
        if database.kind == SQLITE:
            return data_paths.is_changed(database.host)
        is_seen = database.kind in (FILE, PROGRAM) or (database.kind == servers.OTHER and database.port in self.peers.known)
        return not is_seen or database in self.of_test or database.port in self.peers.of_test


def is_same_everywhere(database: Database) -> bool:
    """Whether other runners would probably get the same, and write to it."""
    if database.kind in (FILE, PROGRAM):
        return True
    name = database.host.rpartition("/")[2].partition(".")[0] if database.kind == SQLITE else database.name
    if data_paths.GENERATED.search(name):
        return False
    if database.kind == SQLITE:
        return data_paths.is_changed(database.host)
    if database.host.startswith("/"):
        # The socket of a server that this run has started is new.
        return not data_paths.is_changed(database.host + f"/.s.PGSQL.{database.port}" * (database.kind == "PostgreSQL"))
    return servers.is_fixed(database.port) and not (database.host == "localhost" and listeners.is_new(database.port))
