"""Whether the data in this runner's databases and servers is what its tests would find in pytest."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from muster_pytest import servers, sqlite_files
from muster_pytest.drivers import SQLITE
from muster_pytest.peers import LASTING_DATA

if TYPE_CHECKING:
    from muster_pytest.drivers import Database


class DataOrder:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.peers = runner, runner.ports.peers
        # The keeper knows that all tests before this one have ended.
        self.leads = False
        # Those that it has taken after all earlier tests.
        self.taken: set[Database] = set()
        # Other runners would surely get the same.
        self.has_common_server = False
        # Those in which a new process would find the old data.
        self.never_reset: set[Database] = set()
        self.of_test: set[Database] = set()
        # What the keeper and the other runners were last told.
        self.is_shared = self.is_lasting = False
        self.is_noted = True

    def is_first(self) -> bool:
        sequence = self.runner.checks.sequence
        return self.leads or bool(sequence.board.have_ended_before(sequence.last))

    def add(self, database: Database, is_common: bool, by_fixture: bool) -> None:
        """A fixture that connects to a database usually resets it."""
        self.taken.add(database)
        self.has_common_server |= is_common
        if is_common or not (by_fixture or database.kind == servers.OTHER):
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
        """Whether it has the data, and the other runners have ended."""
        return self.is_shared and not self.runner.has_others

    def would_spoil_check(self) -> bool:
        """Whether the last test had pytest's data, while its check would find that of later tests."""
        return self.is_shared and any(map(self.may_have_used, list(self.never_reset)))

    def may_have_used(self, database: Database) -> bool:
        """Only Python's sockets show whether a connection of an earlier test is still open."""
        if database.kind == SQLITE:
            return sqlite_files.is_changed(database.host)
        is_seen = database.kind == servers.OTHER and database.port in self.peers.known
        return not is_seen or database in self.of_test or database.port in self.peers.of_test
