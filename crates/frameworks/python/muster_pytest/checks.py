"""Decides which failures of one runner are checked, and which tests are repeated before a check."""

from __future__ import annotations

import contextlib
import os
import re
import sys
from functools import cached_property
from typing import TYPE_CHECKING, Any
from zlib import crc32

from muster_pytest import attempts, journal, last_worker, limits, reordered, shape
from muster_pytest.alone import Alone, Failure, failure_in
from muster_pytest.bottlenecks import Times
from muster_pytest.gaps import Gaps
from muster_pytest.listing import Stand
from muster_pytest.overwrites import Overwrites
from muster_pytest.repairs import Repairs
from muster_pytest.scoreboard import DOUBTED, HAD_DATA, IN_ORDER, ONLY_TIMED, SKIPPED
from muster_pytest.sequence import AnySequence, Sequence
from muster_pytest.traces import Traces
from muster_pytest.warm_up import WarmUp

if TYPE_CHECKING:
    from collections.abc import Iterator

    import pytest

    from muster_pytest.environment import Context

# A test as the keeper gives it, and its result as the keeper gets it.
Entry = dict[str, Any]
Result = dict[str, Any]
UNFINISHED = {"outcome": "failed", "message": "it failed once, and its check was not finished", "doubtful": True, "shares_check": True}


def lacks_fixture(item: pytest.Item, result: Result) -> bool:
    """Whether the test names a fixture that does not exist, as after a typo or without a plugin. The order is hardly ever the cause."""
    missing = re.fullmatch(r"error at setup: fixture '(.+)' not found", result["message"])
    return missing is not None and missing[1] in getattr(item, "fixturenames", ())


def checksum(text: str) -> int:
    """Never 0, and the same in all processes."""
    return crc32(text.encode()) or 1


class Checks:
    def __init__(self, config: pytest.Config, context: Context, tests: dict[str, pytest.Item], kept: journal.Journal) -> None:
        self.config, self.context, self.tests, self.journal = config, context, tests, kept
        self.sequence = (AnySequence if context.independent else Sequence)(tests, context.only_worker, context.slots)
        self.names = shape.Names(tests, context.list_shape)
        self.confirmed = reordered.remembered(config, reordered.CONFIRMED)
        self.overwrites = Overwrites(context.directory, str(config.rootpath))
        self.has_begun = False
        # How long this process and its session fixtures took to start.
        self.start_s = 0.0
        self.times = Times()
        self.traces = Traces()
        self.warm_up = WarmUp(self.sequence.board)
        self.repairs = Repairs(config, context.directory)
        # The last test has passed its check, but its first failure counts.
        self.is_repaired = False
        # The failure of the last test may come from a busy machine; and there is no other reason for its check.
        self.is_timed = self.is_only_timed = False
        # The last test has skipped itself for lack of data; it did so before, and this is its check.
        self.lacks_data = self.was_skipped = False
        # The last test had data that a check cannot restore. Only a sign of a collision is worth that risk.
        self.had_data = False
        self.alone = Alone(self.sequence)
        self.gaps = Gaps(self.sequence, tests)
        # The last test has failed before, and this is its check.
        self.has_failed_before = False
        # The same for a crash.
        self.has_crashed_before = False
        # That check lacks some of the earlier tests.
        self.is_short_crash_check = False
        # The last test has failed behind the right tests.
        self.was_in_order = False
        # Its failure before its check, and the one that counts now.
        self.failures: tuple[Failure | None, Failure | None] = None, None

    @cached_property
    def counts_processes(self) -> bool:
        return bool(last_worker.of_hooks(self.config))

    @cached_property
    def are_possible(self) -> bool:
        """False if a check might find a server that the last worker has stopped."""
        return not (self.counts_processes or last_worker.of_fixtures([test for test in self.tests.values() if not isinstance(test, Stand)]))

    def begin(self, entry: Entry) -> None:
        """Call before the first test. The directory of its output belongs to the run."""
        self.has_begun = True
        if self.context.only_worker and not isinstance(self, WholeChecks):
            self.traces.watch_globals()
        if not entry.get("output"):
            return
        # If nothing can be written there, the results say that their output is lost.
        with contextlib.suppress(OSError):
            descriptor = self.sequence.board.share(os.path.dirname(entry["output"]), checksum(self.context.key))
            self.repairs.directory = os.path.dirname(entry["output"])
            plugin: Any = self.config.pluginmanager.get_plugin("muster")
            plugin.watch.opened.note_own(descriptor)
        if "earlier" in entry:
            self.note_earlier(entry["earlier"])

    def note_earlier(self, earlier: list[dict[str, Any]]) -> None:
        """On a cluster, the first test of a shared check brings the tests that other workers have run."""
        self.sequence.knows_earlier = True
        for name, test in self.own_names(earlier):
            self.sequence.note_elsewhere(name, test["whole_group"], test["wall_us"])

    def own_names(self, earlier: list[dict[str, Any]]) -> Iterator[tuple[str, dict[str, Any]]]:
        """Tests of other workers with the names that they have here. Unknown ones are left out."""
        for test in earlier:
            name = test["item"] if test["item"] in self.tests else self.names.own(test["item"], test["index"])
            if name in self.tests:
                yield name, test

    def has_company(self) -> bool:
        """Whether other tests may have run beside the last one."""
        sequence = self.sequence
        is_ahead = self.context.head_start_ms and self.repairs.directory and sequence.is_in_order()
        return self.context.slots > 1 and not (is_ahead and not sequence.board.has_begun_after(sequence.last))

    def is_forgotten(self, entry: Entry) -> bool:
        """Whether the test has failed before a kill, and now comes without its check."""
        return not entry.get("in_order") and bool(self.sequence.board.doubted[self.sequence.positions[entry["item"]]])

    def instead(self, entry: Entry) -> Result | None:
        """Asks for a check without running the test, which could overwrite the files of its failure. None if the test is to run."""
        if self.is_forgotten(entry):
            return {**UNFINISHED, "may_stop": bool(self.context.failures_max)}
        return {**UNFINISHED, "widens": True} if entry.get("in_order") and self.alone.postpones(entry) else None

    def spared(self, entry: Entry) -> list[pytest.TestReport]:
        """The reports of the test's first failure, if that counts without a check. Allure would lack a test that does not run."""
        if not self.alone.spares(entry) or attempts.has_allure(self.config):
            return []
        return self.repairs.kept(self.sequence.positions[entry["item"]])

    def note_spared(self, entry: Entry, item: pytest.Item, result: Result) -> None:
        self.forget(self.sequence.positions[entry["item"]])
        if result["outcome"] == "failed":
            failure = reordered.signature(item.nodeid, result)
            self.sequence.board.counted[self.sequence.positions[entry["item"]]] = checksum(failure)
            self.journal.keep_confirmed(failure)
        else:
            self.journal.keep_reordered(item.nodeid, behind_all=False)

    def tests_at(self, positions: set[int]) -> list[tuple[str, pytest.Item]]:
        """In listed order, and without those that have ended their process."""
        names = (self.sequence.names[position] for position in sorted(positions) if not self.sequence.board.may_end_process(position))
        return [(name, self.tests[name]) for name in names if not isinstance(self.tests[name], Stand)]

    def forget(self, position: int) -> None:
        self.sequence.board.doubted[position] = 0
        self.repairs.forget(position)

    def note_repeats(self, entry: Entry) -> None:
        self.repairs.inputs.note_repeats(self.sequence.positions[entry["item"]])

    def is_check_of_crash(self, entry: Entry) -> bool:
        return bool(entry.get("confirms")) and self.sequence.board.is_running(self.sequence.positions[entry["item"]])

    def note_start(self, entry: Entry, start_s: float) -> None:
        self.has_crashed_before = self.is_check_of_crash(entry)
        self.sequence.add(entry["item"])
        self.is_short_crash_check = self.has_crashed_before and self.is_order_in_doubt(entry)
        if self.is_short_crash_check:
            self.journal.keep_open_crash_checks(1)
        self.sequence.board.begin(self.sequence.last)
        self.sequence.board.groups[self.sequence.last] = entry.get("whole_group", 0)
        self.gaps.note_start(entry.get("whole_group", 0))
        doubt = self.sequence.board.doubted[self.sequence.last]
        self.has_failed_before = bool(doubt) or not self.repairs.directory
        self.traces.begin(start_s)
        self.times.pending.clear()
        self.is_only_timed, self.was_skipped = bool(doubt & ONLY_TIMED), bool(doubt & SKIPPED)
        self.was_in_order = self.lacks_data = False
        if doubt:
            self.repairs.watch(self.sequence.last, self.sequence.board.groups)

    def reports_that_count(self, item: pytest.Item, reports: list[pytest.TestReport]) -> list[pytest.TestReport]:
        if not self.repairs.reports:
            self.is_repaired, self.failures = False, (None, None)
            return reports
        before = failure_in(self.repairs.reports)
        skips_again = self.was_skipped and self.lacks_data
        first = self.repairs.first_failure(item, has_failed=skips_again or any(report.failed for report in reports))
        self.is_repaired, self.failures = bool(first), (before, before and failure_in(first or reports))
        return first or reports

    def record(self, result: Result, reports: list[pytest.TestReport], seconds: float, collided: bool) -> None:
        """Keeps a failure until its check. Without that record a check could pass wrongly, so the failure then counts."""
        position, doubted = self.sequence.last, self.sequence.board.doubted
        problem, self.repairs.problem = self.repairs.problem, ""
        if "doubtful" not in result:
            if doubted[position]:
                self.forget(position)
            if problem and result["outcome"] != "failed":
                result.update(outcome="failed", message=problem, phase="call")
        elif self.repairs.directory and not self.is_repaired and (self.lacks_data or any(report.failed for report in reports)):
            try:
                self.repairs.keep(position, reports, seconds, collided)
            except OSError as error:
                sys.stderr.write(f"muster: cannot save this failure, so it is not checked in pytest's order: {error}\n")
                del result["doubtful"]
            kind = ONLY_TIMED * self.is_only_timed | IN_ORDER * self.was_in_order | SKIPPED * (result["outcome"] == "skipped")
            doubted[position] = ("doubtful" in result) * (DOUBTED | kind)

    def note_end(self, entry: Entry, result: Result, seconds: float, start_s: float) -> None:
        if self.is_short_crash_check:
            self.journal.keep_open_crash_checks(-1)
        self.sequence.took(entry["item"], seconds)
        self.times.note(entry["item"], entry.get("whole_group", 0), seconds)
        self.start_s = start_s
        if self.had_data:
            self.sequence.board.retries[self.sequence.last] |= HAD_DATA
        if self.traces.are_left(start_s, has_failed=result["outcome"] == "failed"):
            self.sequence.board.traces[self.sequence.last] = 1
        self.warm_up.note(self.sequence.last, self.traces.filled, seconds)

    def judge(self, entry: Entry, item: pytest.Item, result: Result, collided: bool, seconds: float) -> None:
        """Marks a failure whose test is to run once more, behind those that are listed before it."""
        name = entry["item"]
        was_too_short = self.was_too_short(entry, result)
        if self.alone.is_first_check(entry):
            self.alone.note(name, *self.failures)
        if was_too_short:
            result.update(UNFINISHED, widens=True)
            return
        if result["outcome"] == "skipped" and self.are_possible:
            self.judge_skip(entry, item, result)
        if result["outcome"] != "failed" or lacks_fixture(item, result):
            return
        if self.is_repaired:
            if entry.get("catches_up") and self.repairs.may_be_of_others():
                result.update(doubtful=True, shares_check=True, collided=True)
            return
        failure = reordered.signature(item.nodeid, result)
        if not entry.get("in_order") and self.sequence.board.counted[self.sequence.last] == checksum(failure):
            # Its retry has failed in the same way, so the order is not the cause.
            return
        is_known = failure in self.confirmed
        if (not entry.get("in_order") or entry.get("catches_up")) and not entry.get("settled") and self.are_possible:
            # Only earlier tests can restore the files that later ones change.
            is_at_risk = self.repairs.inputs.at_risk(self.sequence.last)
            self.was_in_order = not (is_known or is_at_risk) and self.sequence.had_right_tests(name, self.start_s)
            # A new process would repeat less than this one has run.
            if collided or not (self.had_data or (entry.get("catches_up") and self.sequence.is_sampled(name))):
                result.update(self.sequence.doubt(name, is_known, collided, self.start_s))
            # This comes last: two runners that watch each other see nothing.
            may_watch = "doubtful" not in result and not is_known and entry.get("others") and self.context.directory
            folders = {str(self.config.invocation_params.dir), str(item.path.parent)}
            if may_watch and self.overwrites.are_beside(folders, name, seconds):
                result.update(self.sequence.doubt(name, is_known=False, collided=True, start_s=self.start_s))
            if self.is_timed and not (is_known or result.get("collided")) and self.sequence.board.doubts() < limits.TIMED_DOUBTS_MAX:
                self.is_only_timed = not ("doubtful" in result or entry.get("in_order"))
                result.update(self.sequence.doubt(name, is_known=False, collided=True, start_s=self.start_s))
            if "doubtful" in result and is_at_risk:
                # Later tests must not change its files during the check.
                result.update(self.sequence.doubt(name, is_known=False, collided=True, start_s=self.start_s))
            if "doubtful" in result and self.context.failures_max:
                result["may_stop"] = True
        if "doubtful" in result:
            return
        self.sequence.board.counted[self.sequence.last] = checksum(failure)
        if is_known or entry.get("in_order"):
            self.journal.keep_confirmed(failure)
        if not is_known and self.is_order_in_doubt(entry):
            self.journal.keep_unchecked(item.nodeid)

    def judge_skip(self, entry: Entry, item: pytest.Item, result: Result) -> None:
        name, is_check = entry["item"], entry.get("in_order")
        if not is_check and self.gaps.may_explain_skip(item):
            # Alone, because a killed test may be having its retry in another slot.
            result.update(self.sequence.doubt(name, is_known=False, collided=True, start_s=self.start_s))
        elif self.lacks_data:
            skip = reordered.signature(item.nodeid, result)
            is_known = skip in self.confirmed
            if not (is_check or self.sequence.is_in_order()):
                result.update(self.sequence.doubt(name, is_known, collided=False, start_s=self.start_s))
            if "doubtful" not in result and (is_known or is_check):
                self.journal.keep_confirmed(skip)

    def was_too_short(self, entry: Entry, result: Result) -> bool:
        """Whether the result of a check may come from the tests that it has left out."""
        if self.alone.needs_only_file(entry):
            before, now = self.failures
            return (before is None or before != now) and self.sequence.lacks_any(entry["item"])
        is_first = entry.get("in_order") and not (entry.get("wide") or entry.get("confirms") or self.was_skipped)
        return bool(is_first) and result["outcome"] != "failed" and self.sequence.lacks_company(entry["item"])

    def is_order_in_doubt(self, entry: Entry) -> bool:
        """Whether the test lacks earlier ones here, and no other worker has checked it already."""
        is_second_opinion = entry.get("confirms") and not self.context.only_worker
        return not is_second_opinion and self.lacks_other_files(entry)

    def lacks_other_files(self, entry: Entry) -> bool:
        sequence = self.sequence
        # Before the check of a crash, the earlier tests without a duration have crashed too, and are not repeated.
        can_repeat = sequence.knows_earlier and sequence.can_repeat_all(entry["item"], estimate=not self.has_crashed_before)
        has_all = can_repeat and not self.had_data
        # A worker is not told of tests that need a lock, or for which it has stopped waiting.
        has_all &= sequence.only_worker or sequence.board.begun_before(sequence.last) >= entry.get("index", 0)
        return not (has_all or sequence.is_in_order())

    def seconds_before(self, entry: Entry) -> float:
        """Time limit for the tests that are repeated before this one."""
        return limits.BEFORE_S + (limits.SAMPLE_SLOT_S * self.context.slots if entry.get("wide") else 0)

    def note_pass(self, entry: Entry, item: pytest.Item) -> None:
        if entry.get("in_order") and self.is_only_timed:
            self.journal.keep_timed(item.nodeid)
        elif entry.get("in_order") and (self.has_crashed_before if entry.get("confirms") else self.has_failed_before):
            self.journal.keep_reordered(item.nodeid, self.sequence.can_repeat_all(entry["item"]), self.was_skipped)

    def missing_before(self, entry: Entry) -> list[tuple[str, pytest.Item]]:
        """What is listed before the test and did not run here, but for what has ended its process. How that ends is known already."""
        if self.alone.postpones(entry) or (self.context.independent and not (entry.get("whole_group") or entry.get("confirms"))):
            return []
        only_file = self.alone.needs_only_file(entry)
        if self.is_check_of_crash(entry):
            self.sequence.add_sample(entry["item"])
        self.sequence.killed = {self.sequence.positions[name] for name in entry.get("killed", ()) if name in self.tests}
        missing = self.sequence.missing_before(entry["item"], entry.get("earlier_files", ()), bool(entry.get("wide")), only_file)
        return [(each, self.tests[each]) for each in missing if not isinstance(self.tests[each], Stand)]


class WholeChecks(Checks):
    """For a process that runs all tests itself. If it replaces one that died, it lacks what the earlier tests have left.

    Its first failure then ends it, and so may a skip. The next process repeats those tests, and checks nothing more.
    """

    def begin(self, entry: Entry) -> None:
        super().begin(entry)
        is_resumed = not self.context.only_worker or any(self.sequence.board.seconds)
        self.is_check = bool(entry.get("in_order"))
        self.may_doubt = is_resumed and not self.is_check

    def judge(self, entry: Entry, item: pytest.Item, result: Result, collided: bool, seconds: float) -> None:
        if entry.get("in_order"):
            return
        if result["outcome"] == "skipped" and not self.is_check and self.gaps.may_explain_skip(item):
            result["doubtful"] = True
        if (result["outcome"] == "failed" or self.lacks_data) and self.may_doubt:
            lacking = (each for each in self.sequence.repeated(0, entry["item"]) if each not in self.sequence.ran)
            if not all(isinstance(self.tests[each], Stand) for each in lacking):
                result["doubtful"] = True

    def is_forgotten(self, entry: Entry) -> bool:
        return self.may_doubt and super().is_forgotten(entry)

    def is_order_in_doubt(self, entry: Entry) -> bool:
        """In one process, the first crash has already happened in pytest's order."""
        return False

    def note_pass(self, entry: Entry, item: pytest.Item) -> None:
        """The order was not the cause."""
