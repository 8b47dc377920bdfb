"""Retries of a test that has failed because of the teardown of a shared fixture.

The cause may be any test of the fixture, and this test may not even use it. So a retry repeats the fixture's earlier tests.
"""

from __future__ import annotations

import pickle
import sys
from typing import TYPE_CHECKING, Any

from muster_pytest.checks import UNFINISHED
from muster_pytest.teardowns import OTHER

if TYPE_CHECKING:
    from muster_pytest.checks import Entry, Result

# Tests replace this.
_file = open


class Retries:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.sequence = runner, runner.checks.sequence

    def path(self, position: int) -> str:
        return f"{self.runner.checks.repairs.directory}/{position}.fixtures"

    def keep(self) -> None:
        """Call after a failure. Its retry may come to another process."""
        keys, position = self.runner.teardowns.failed - {OTHER}, self.sequence.last
        if not keys or not self.runner.checks.repairs.directory:
            return
        self.sequence.board.bad_teardowns[position] = 1
        try:
            with _file(self.path(position), "wb") as file:
                pickle.dump(keys, file)
        except OSError as error:
            sys.stderr.write(f"muster: cannot save which fixture has failed, so a retry repeats all earlier tests: {error}\n")

    def is_due(self, entry: Entry) -> bool:
        return bool(self.sequence.board.bad_teardowns[self.sequence.positions[entry["item"]]])

    def instead(self, entry: Entry) -> Result | None:
        """Asks for a process that runs alone: the repeated tests may need what can exist only once."""
        needs_process = self.is_due(entry) and not (entry.get("in_order") or self.runner.is_whole)
        return {**UNFINISHED, "collided": True, "may_stop": bool(self.runner.context.failures_max)} if needs_process else None

    def before(self, entry: Entry) -> set[int]:
        """The positions of the tests to repeat. All earlier ones, if it is not known which of them use the fixture."""
        if not self.is_due(entry):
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
