"""Runs earlier tests again before a check. They have their results and their output already."""

from __future__ import annotations

import time
from functools import cached_property
from typing import TYPE_CHECKING, Any

from muster_pytest import attempts, capture, limits, visits
from muster_pytest.retries import Retries
from muster_pytest.scoreboard import HAD_DATA
from muster_pytest.tallies import Tallies
from muster_pytest.watchdog import Watchdog

if TYPE_CHECKING:
    import pytest

    from muster_pytest.checks import Entry

_monotonic = time.monotonic


class Repeater:
    def __init__(self, runner: Any) -> None:
        self.runner = runner
        self.records = attempts.Records(runner.config)
        self.tallies, self.retries = Tallies(runner), Retries(runner)

    @cached_property
    def watchdog(self) -> Watchdog:
        """No test is in flight, so the keeper has no time limit for these."""
        return Watchdog()

    def run_before(self, entry: Entry, item: pytest.Item) -> None:
        checks, sequence = self.runner.checks, self.runner.checks.sequence
        before = checks.missing_before(entry)
        if users := [test for test in checks.tests_at(self.retries.of_fixture(entry)) if test[0] not in sequence.ran]:
            before = sorted(dict(before + users).items(), key=lambda test: sequence.positions[test[0]])
        checks.note_repeats(entry)
        self.run(entry, before, item)
        if sequence.board.doubted[sequence.positions[entry["item"]]]:
            self.tallies.begin(checked=item)

    def run_group_before(self, entry: Entry, item: pytest.Item) -> bool:
        """Call before a test that is no check. False if nothing was run."""
        sequence = self.runner.checks.sequence
        # A suite in one process gets no new one for a retry.
        missing = self.retries.of_group(entry) | (self.retries.of_fixture(entry) if self.runner.is_whole else set())
        missing |= self.of_moved_group(entry)
        if sequence.board.refused[sequence.positions[entry["item"]]]:
            # It may need what its class or group has left in the runner that has refused it.
            missing |= sequence.missing_of_group(entry["item"], entry.get("whole_group", 0))
        if before := self.runner.checks.tests_at(missing):
            self.run(entry, before, item)
        return bool(before)

    def of_moved_group(self, entry: Entry) -> set[int]:
        """The positions of the tests whose process is gone. Without them, this one might pass wrongly."""
        if not ("group_before" in entry or "group_was_cut" in entry) or self.runner.context.independent:
            return set()
        sequence = self.runner.checks.sequence
        names = self.runner.checks.own_names(entry.get("group_before", []))
        positions = {sequence.positions[name] for name, _ in names if name not in sequence.ran}
        begun_here = sequence.missing_of_group(entry["item"], entry.get("whole_group", 0))
        # The coordinator does not know that a test has run if it waits for its check.
        positions |= {position for position in begun_here if "group_was_cut" in entry or sequence.board.doubted[position]}
        if sequence.last >= 0 and sequence.board.groups[sequence.last] == entry.get("whole_group"):
            # Tests that were left out must not follow later ones.
            positions = {position for position in positions if position > sequence.last}
        # If they have run on this worker, they would add their data a second time.
        return set() if any(sequence.board.retries[position] & HAD_DATA for position in positions) else positions

    def run(self, entry: Entry, before: list[tuple[str, pytest.Item]], item: pytest.Item | None) -> bool:
        """`item` comes next. False if some tests were left out."""
        runner, option = self.runner, self.runner.config.option
        # Until its result is sent, the time limit of the last test runs on.
        runner.connection.flush()
        runner.tear_down_before(before[0][1] if before else item)
        owed, runner.owed = runner.owed, None
        # Nobody reads these tracebacks, and one often takes longer than its test.
        style, option.tbstyle = getattr(option, "tbstyle", "auto"), "no"
        printed = runner.stdio.size()
        self.tallies.begin()
        with self.records.paused(are_known=runner.is_whole and all(name in runner.checks.sequence.ran for name, _ in before)):
            is_complete = self.repeat(entry, before, item)
        self.tallies.end_repeats([test for _, test in before])
        capture.flush()
        runner.stdio.truncate(printed)
        option.tbstyle, runner.owed, runner.reports = style, owed, []
        return is_complete

    def repeat(self, entry: Entry, before: list[tuple[str, pytest.Item]], item: pytest.Item | None) -> bool:
        """Leaves out the rest if that takes too long."""
        runner, sequence, limit_s = self.runner, self.runner.checks.sequence, self.runner.checks.seconds_before(entry)
        began, is_complete = _monotonic(), True
        self.watchdog.start(limit_s + limits.BEFORE_ONE_S, runner.words.descriptor)
        for (name, test), (next_name, following) in zip(before, [*before[1:], (entry["item"], item)]):
            if _monotonic() > began + limit_s or runner.gave_way:
                is_complete = False
                break
            if entry.get("timeout_ms"):
                own_s = max(entry["timeout_ms"] / 1000, limits.BEFORE_LIMIT_S_MIN)
                self.watchdog.start(min(own_s, limits.BEFORE_ONE_S), runner.words.descriptor)
            sequence.add(name)
            sequence.board.begin_repeat(sequence.last)
            runner.connection.send({"type": "repeat", "item": name})
            runner.allure.hold()
            try:
                runner.run_protocol(test, visits.next_item(runner, following, next_name))
            except runner.endings as ending:
                runner.cut_short(test, ending)
                is_complete = False
            sequence.board.end_repeat(sequence.positions[name])
        runner.checks.times.repeated_s += _monotonic() - began
        self.watchdog.stop()
        return is_complete
