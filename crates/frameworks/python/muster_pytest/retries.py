"""Which earlier tests the retry of a failure repeats. Without them, a test that always fails would seem flaky.

These are the tests of its group, or those of a shared fixture whose teardown has failed. The test may not even use that fixture.
"""

from __future__ import annotations

import pickle
import sys
from typing import TYPE_CHECKING, Any

from muster_pytest import limits
from muster_pytest.checks import UNFINISHED
from muster_pytest.scoreboard import OF_FIXTURE, OF_GROUP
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
            # Repeated tests would add to their data.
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
        if not self.needs(entry, OF_GROUP) or self.needs(entry, OF_FIXTURE):
            return set()
        missing = self.sequence.missing_of_group(entry["item"], entry.get("whole_group", 0))
        return missing if self.sequence.board.estimate(missing) <= limits.EARLIER_S else set()

    def of_fixture(self, entry: Entry) -> set[int]:
        """The same. All earlier ones, if it is not known which of them use the fixture."""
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
