"""Decides which failures of one runner are checked, and which tests are repeated before a check."""

from __future__ import annotations

import contextlib
import os
from typing import TYPE_CHECKING, Any

from muster_pytest import journal, reordered
from muster_pytest.listing import Stand
from muster_pytest.overwrites import Overwrites
from muster_pytest.sequence import Sequence

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context

# A test as the keeper gives it, and its result as the keeper gets it.
Entry = dict[str, Any]
Result = dict[str, Any]


class Checks:
    def __init__(self, config: pytest.Config, context: Context, tests: dict[str, pytest.Item], kept: journal.Journal) -> None:
        self.config, self.context, self.tests, self.journal = config, context, tests, kept
        self.sequence = Sequence(tests, context.only_worker)
        self.confirmed = reordered.remembered(config, reordered.CONFIRMED)
        self.overwrites = Overwrites(context.directory)
        self.has_begun = False

    def begin(self, entry: Entry) -> None:
        """Call before the first test. The directory of its output belongs to the run."""
        self.has_begun = True
        if not entry.get("output"):
            return
        # If nothing can be written there, the results say that their output is lost.
        with contextlib.suppress(OSError):
            descriptor = self.sequence.durations.share(os.path.dirname(entry["output"]))
            plugin: Any = self.config.pluginmanager.get_plugin("muster")
            plugin.watch.opened.note_own(descriptor)

    def judge(self, entry: Entry, item: pytest.Item, result: Result, collided: bool, seconds: float) -> None:
        """Marks a failure whose test is to run once more, behind those that are listed before it."""
        name = entry["item"]
        if result["outcome"] != "failed":
            return
        failure = reordered.signature(item.nodeid, result)
        is_known = failure in self.confirmed
        if (not entry.get("in_order") or entry.get("catches_up")) and not entry.get("settled"):
            result.update(self.sequence.doubt(name, is_known, collided))
            # This comes last: two runners that watch each other see nothing.
            may_watch = "doubtful" not in result and not is_known and entry.get("others") and self.context.directory
            folders = {str(self.config.invocation_params.dir), str(item.path.parent)}
            if may_watch and self.overwrites.are_beside(folders, name, seconds):
                result.update(self.sequence.doubt(name, is_known=False, collided=True))
            if "doubtful" in result and self.context.failures_max:
                result["may_stop"] = True
        if "doubtful" not in result and (is_known or entry.get("in_order")):
            self.journal.keep_confirmed(failure)

    def note_pass(self, entry: Entry, item: pytest.Item) -> None:
        if entry.get("in_order") and not entry.get("confirms"):
            self.journal.keep_reordered(item.nodeid, self.sequence.can_repeat_all(entry["item"]))

    def missing_before(self, entry: Entry) -> list[tuple[str, pytest.Item]]:
        """What is listed before the test and did not run here, but for what has ended its process. How that ends is known already."""
        missing = self.sequence.missing_before(entry["item"], entry.get("earlier_files", ()))
        return [(each, self.tests[each]) for each in missing if not isinstance(self.tests[each], Stand)]


class WholeChecks(Checks):
    """For a process that runs all tests itself. If it replaces one that died, it lacks what the earlier tests have left.

    Its first failure then ends it. The next process repeats those tests, and checks nothing more.
    """

    def begin(self, entry: Entry) -> None:
        super().begin(entry)
        is_resumed = not self.context.only_worker or any(self.sequence.durations.seconds)
        self.may_doubt = is_resumed and not entry.get("in_order")

    def judge(self, entry: Entry, item: pytest.Item, result: Result, collided: bool, seconds: float) -> None:
        if result["outcome"] == "failed" and self.may_doubt and not entry.get("in_order"):
            lacking = (each for each in self.sequence.repeated(0, entry["item"]) if each not in self.sequence.ran)
            if not all(isinstance(self.tests[each], Stand) for each in lacking):
                result["doubtful"] = True

    def note_pass(self, entry: Entry, item: pytest.Item) -> None:
        """The order was not the cause."""
