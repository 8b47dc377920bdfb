"""Checks a failed teardown of a fixture whose tests were divided among processes.

It may need what another part has done, as in `mock.assert_called()`. So one process repeats all tests of the fixture, also the
later ones. If the teardown fails then, too, it counts once: for the last test that has met it.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from functools import partial
from itertools import count, takewhile
from typing import TYPE_CHECKING, Any

import pytest
from _pytest._code import filter_traceback
from _pytest.fixtures import FixtureDef, get_scope_package
from _pytest.skipping import evaluate_skip_marks, evaluate_xfail_marks, xfailed_key

from muster_pytest import attempts, limits, visits

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from muster_pytest.checks import Entry, Result

# The name of a fixture, and how the names of the tests in its scope begin. The latter is empty for the session.
Key = tuple[str, str]
# Stands for any error that is not of a shared fixture.
OTHER: Key = ("", "")
# Attribute of a failure that waits for this check.
MARK = "muster_fixtures"
DOUBT = {"doubtful": True, "shares_check": True, "collided": True, "early_teardown": True}
FINISH = FixtureDef.finish.__code__


def fixtures_in(error: BaseException, around: Any = None) -> Iterator[Any]:
    """The fixture whose teardown has raised each error; None if there is none."""
    trace = error.__traceback__
    while trace is not None:
        around = trace.tb_frame.f_locals["self"] if trace.tb_frame.f_code is FINISH else around
        trace = trace.tb_next
    if type(error).__name__ in ("ExceptionGroup", "BaseExceptionGroup"):
        for part in getattr(error, "exceptions", ()):
            yield from fixtures_in(part, around)
    else:
        yield around


def key_of(fixture: Any, item: pytest.Item) -> Key:
    if fixture is None or fixture.scope == "function":
        return OTHER
    node = node_of(fixture, item)
    if fixture.scope in ("package", "session"):
        is_inside = isinstance(node, pytest.Package) and item.nodeid.startswith(visits.prefix_of(node))
        return fixture.argname, visits.prefix_of(node) if is_inside else ""
    return OTHER if node is item else (fixture.argname, visits.prefix_of(node))


def node_of(fixture: Any, item: pytest.Item) -> Any:
    """The node at whose end the fixture is torn down."""
    scope = "function" if fixture is None else fixture.scope
    if scope == "package":
        return get_scope_package(item, fixture)
    kinds: dict[str, Any] = {"session": pytest.Session, "module": pytest.Module, "class": pytest.Class}
    return item.getparent(kinds.get(scope, pytest.Item)) or item


def last_in(node: object, tests: list[pytest.Item]) -> pytest.Item | None:
    """The last of the tests at the start of the list that belong to the node."""
    inside = [*takewhile(lambda test: node in test.listchain(), tests)]
    return inside[-1] if inside else None


def neighbours(positions: set[int], middle: int) -> set[int]:
    """The positions that follow each other without a gap around this one."""
    return {position for step in (-1, 1) for position in takewhile(positions.__contains__, count(middle, step))}


def is_expected(error: BaseException, raises: Any) -> bool:
    """`raises` is that of an `xfail` marker: nothing, types, or a matcher such as `RaisesGroup`."""
    return raises is None or (isinstance(error, raises) if isinstance(raises, (type, tuple)) else raises.matches(error))


def hides(test: pytest.Item, error: BaseException) -> bool:
    """Whether pytest would take this error in the test's teardown for its expected failure."""
    try:
        xfailed = None if evaluate_skip_marks(test) else evaluate_xfail_marks(test)
    except (pytest.fail.Exception, TypeError):
        # The test reports its invalid marker itself.
        return False
    return xfailed is not None and is_expected(error, xfailed.raises)


class Teardowns:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner = runner
        # The fixtures whose teardown has failed since the last test or repetition began.
        self.failed: set[Key] = set()
        # Those that have failed between two parameters, in repeated tests.
        self.between: set[Key] = set()
        # Whether each fixture that was checked here has failed again.
        self.verdicts: dict[Key, bool] = {}
        self.users: dict[Key, list[int]] = {}
        # The last test of this process that waits for each fixture.
        self.last: dict[Key, int] = defaultdict(int)
        self.has_failed_without_test = False

    def run(self, following: object) -> pytest.CallInfo[None]:
        """Tears down what `following` does not need. A lambda would show in the traceback."""
        return pytest.CallInfo.from_call(partial(self.runner.session._setupstate.teardown_exact, following), "teardown")

    def note(self, item: pytest.Item, call: pytest.CallInfo[object]) -> None:
        """Call for each exception of a test. A fixture with parameters is also torn down in a setup."""
        if call.excinfo is not None:
            keys = {key_of(fixture, item) for fixture in fixtures_in(call.excinfo.value)}
            self.failed |= keys
            if call.when == "setup" and self.runner.item is None:
                self.between |= keys - {OTHER}

    def reveal(self, item: pytest.Item, error: BaseException) -> None:
        """The `xfail` of a test hides errors of its teardown. It must not hide those that pytest would meet after another test."""
        if self.runner.is_whole or not item.stash.get(xfailed_key, None):
            return
        for node in {node_of(fixture, item) for fixture in fixtures_in(error)} - {item}:
            tests = [test for test in self.runner.tests.values() if isinstance(test, pytest.Item)]
            last = last_in(node, tests[tests.index(item) + 1 :]) if item in tests else None
            if last is not None and not hides(last, error):
                item.stash[xfailed_key] = None

    def late_report(self, item: pytest.Item, call: pytest.CallInfo[None], error: BaseException) -> pytest.TestReport:
        """Of a teardown that ran after the test's own. Hooks are not called, because plugins such as Allure have closed the test."""
        self.reveal(item, error)
        report, xfailed = pytest.TestReport.from_item_and_call(item, call), item.stash.get(xfailed_key, None)
        if xfailed and not item.config.option.runxfail and is_expected(error, xfailed.raises):
            report.outcome, report.wasxfail = "skipped", xfailed.reason
        else:
            self.note(item, call)
        return report

    def fail_without_test(self, error: pytest.ExceptionInfo[BaseException]) -> None:
        """Prints the error of a teardown that ran after its last test had a result."""
        self.has_failed_without_test = True
        shown = error.traceback.filter(lambda entry: filter_traceback(entry) and entry.frame.f_globals.get("__package__") != __package__)
        if shown and not self.runner.config.getoption("fulltrace", False):
            error.traceback = shown
        print(f"error in the teardown after the last test:\n{error.getrepr()}", file=sys.__stderr__, flush=True)

    def failed_setup(self, entry: Entry) -> list[pytest.TestReport]:
        """The reports of a failed setup, if repeated tests have met such a teardown too. In another process, they may have passed."""
        checks = self.runner.checks
        position = checks.sequence.positions[entry["item"]]
        reports = checks.repairs.kept(position) if position in self.users_of(self.between) else []
        return reports if any(report.failed and report.when == "setup" for report in reports) else []

    def users_of(self, keys: Iterable[Key]) -> set[int]:
        """All tests of a class or file count, because one may ask for the fixture only while it runs. So do all for an empty name."""
        for name, prefix in set(keys) - self.users.keys():
            self.users[name, prefix] = [
                position
                for position, test in enumerate(self.runner.tests.values())
                if test.nodeid.startswith(prefix) and (prefix.endswith("::") or not name or name in getattr(test, "fixturenames", ()))
            ]
        return {position for key in keys for position in self.users[key]}

    def sharing_setup(self, keys: Iterable[Key], position: int) -> set[int]:
        """The users for which pytest has the same setup. It makes another when it returns to a scope, as with `--ff`."""
        found: set[int] = set()
        for name, prefix in keys:
            found |= self.users_of([(name, prefix)]) & neighbours(self.users_of([("", prefix)]), position)
        return found

    def doubt(self, entry: Entry, result: Result, reports: list[pytest.TestReport]) -> bool:
        """Marks the failure of the last test, if only such a teardown has failed."""
        checks, context, keys = self.runner.checks, self.runner.context, self.failed
        failures = [report for report in reports if report.failed]
        if not keys or OTHER in keys or [report.when for report in failures] != ["teardown"] or not self.can_check(entry):
            return False
        sharing = self.sharing_setup(keys, checks.sequence.positions[entry["item"]])
        is_divided = any(checks.sequence.names[position] not in checks.sequence.ran for position in sharing)
        if not is_divided or checks.sequence.board.estimate(self.users_of(keys)) > limits.BEFORE_S:
            return False
        setattr(failures[0], MARK, sorted(keys))
        result.update(DOUBT, may_stop=bool(context.failures_max))
        return True

    def can_check(self, entry: Entry) -> bool:
        runner, repairs = self.runner, self.runner.checks.repairs
        may_be_repaired = runner.checks.is_repaired or (runner.checks.has_failed_before and repairs.found)
        # Allure would lack a test that does not run again.
        is_off = runner.is_whole or runner.context.independent or attempts.has_allure(runner.config)
        return bool(repairs.directory) and not (is_off or may_be_repaired or entry.get("confirms"))

    def waiting(self, entry: Entry) -> tuple[list[pytest.TestReport], list[Key]]:
        """The kept reports of a test that waits for this check, and its fixtures."""
        checks = self.runner.checks
        position = checks.sequence.positions.get(entry["item"])
        reports = checks.repairs.kept(position) if position is not None and checks.sequence.board.doubted[position] else []
        keys = [key for report in reports for key in vars(report).pop(MARK, ())]
        return reports if keys else [], keys

    def check(self, entry: Entry) -> list[pytest.TestReport]:
        """The reports that count for the test. Empty if it waits for another kind of check."""
        reports, keys = self.waiting(entry)
        if not self.verdicts.keys() >= set(keys):
            self.repeat(entry)
        position = self.runner.checks.sequence.positions[entry["item"]]
        if not any(self.verdicts[key] and self.last[key] <= position for key in keys):
            for report in (report for report in reports if report.failed):
                report.outcome, report.longrepr = "passed", None
        return reports

    def repeat(self, entry: Entry) -> None:
        """One pass serves all tests that this process has got. If it is cut short, their failures count."""
        sequence = self.runner.checks.sequence
        for each in (entry, *self.runner.given):
            for key in self.waiting(each)[1]:
                self.last[key] = max(self.last[key], sequence.positions[each["item"]])
        keys = self.last.keys() - self.verdicts.keys()
        positions = self.users_of(keys) | {self.last[key] for key in keys}
        positions.update(map(sequence.positions.__getitem__, sequence.repeated(0, sequence.names[max(positions)])))
        self.failed = set()
        is_complete = self.runner.repeater.run(entry, self.runner.checks.tests_at(positions), None)
        self.verdicts.update({key: key in self.failed or not is_complete for key in keys})
