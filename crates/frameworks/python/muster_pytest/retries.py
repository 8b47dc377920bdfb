"""Which earlier tests the retry of a failure repeats. Without them, a test that always fails would seem flaky.

These are the tests of its group, or those of a shared fixture whose teardown has failed. The test may not even use that fixture.
"""

from __future__ import annotations

import pickle
import sys
from itertools import takewhile
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import limits, scopes, visits
from muster_pytest.checks import UNFINISHED
from muster_pytest.scoreboard import OF_FIXTURE, OF_GROUP
from muster_pytest.teardowns import OTHER

if TYPE_CHECKING:
    from collections.abc import Iterator

    from _pytest.nodes import Node

    from muster_pytest.checks import Entry, Result

# The narrower one comes first: if the file takes too long, the class may still be repeated.
SETUPS = ((pytest.Class, "class"), (pytest.File, "module"))
# Tests replace this.
_file = open


class Retries:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.sequence = runner, runner.checks.sequence
        # Classes and files that were set up for a retry, and the position before which their tests have run since.
        self.set_up_anew: dict[Node, int] = {}

    def path(self, position: int) -> str:
        return f"{self.runner.checks.repairs.directory}/{position}.fixtures"

    def keep(self) -> None:
        """Call after a failure. Its retry may come to another process."""
        keys, position = self.runner.teardowns.failed - {OTHER}, self.sequence.last
        if not keys or not self.runner.checks.repairs.directory:
            # In a database, repeated tests would add their data a second time.
            self.sequence.board.retries[position] |= OF_GROUP * (not self.runner.checks.had_data)
            return
        self.sequence.board.retries[position] |= OF_FIXTURE
        try:
            with _file(self.path(position), "wb") as file:
                pickle.dump(keys, file)
        except OSError as error:
            sys.stderr.write(f"muster: cannot save which fixture has failed, so a retry repeats all earlier tests: {error}\n")

    def needs(self, entry: Entry, kind: int) -> bool:
        return bool(self.sequence.board.retries[self.sequence.positions[entry["item"]]] & kind)

    def instead(self, entry: Entry) -> Result | None:
        """Asks for a process that runs alone: the repeated tests may need what can exist only once."""
        needs_process = self.needs(entry, OF_FIXTURE) and not (entry.get("in_order") or self.runner.is_whole)
        return {**UNFINISHED, "collided": True, "may_stop": bool(self.runner.context.failures_max)} if needs_process else None

    def of_group(self, entry: Entry) -> set[int]:
        """The positions of the tests to repeat."""
        name, group, board = entry["item"], entry.get("whole_group", 0), self.sequence.board
        if not (group or self.runner.is_whole) or not self.needs(entry, OF_GROUP) or self.needs(entry, OF_FIXTURE):
            return set()
        left_s = limits.EARLIER_S + limits.RETRIES_SHARE * board.seconds_before(board.count)[0] - board.retries_s[0]
        parts = [self.sequence.missing_of_group(name, group)]
        for kind, scope in SETUPS:
            if scopes.has_setup(item := self.runner.tests[name], scope) and (node := item.getparent(kind)):
                parts.append({each for each in self.before_setup(node, name) if self.runner.is_whole or board.groups[each] == group})
        chosen: set[int] = set()
        for part in parts:
            if board.estimate(chosen | part) <= min(limits.EARLIER_S, left_s):
                chosen |= part
        board.retries_s[0] += board.estimate(chosen)
        return chosen

    def before_setup(self, node: Node, name: str) -> Iterator[int]:
        """The earlier tests of a class or file that have not run since its setup. This process may have run them before it."""
        position, prefix = self.sequence.positions[name], visits.prefix_of(node)
        if node not in self.runner.session._setupstate.stack:
            self.set_up_anew[node] = 0
        first = self.set_up_anew.get(node, position)
        if node in self.set_up_anew:
            self.set_up_anew[node] = max(first, position + 1)
        members = takewhile(lambda each: self.sequence.names[each].startswith(prefix), reversed(range(first, position)))
        return filter(self.sequence.board.has_ended, members)

    def of_fixture(self, entry: Entry) -> set[int]:
        """The positions of the fixture's earlier tests. All earlier ones, if it is not known which of them use it."""
        if not self.needs(entry, OF_FIXTURE):
            return set()
        position = self.sequence.positions[entry["item"]]
        try:
            with _file(self.path(position), "rb") as file:
                users = self.runner.teardowns.sharing_setup(pickle.load(file), position)
        except (OSError, EOFError, pickle.UnpicklingError):
            users = set()
        earlier = {each for each in users or range(position) if each < position}
        # On one machine, the others are not part of this run.
        return set(filter(self.sequence.board.has_ended, earlier)) if self.sequence.only_worker else earlier
