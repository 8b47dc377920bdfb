"""The whole suite in the process that has loaded it, as pytest itself runs it: no fork, no worker, one session."""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import capture, child, ci_lines, editable, outcome
from muster_pytest.checks import Checks, WholeChecks
from muster_pytest.runner import Runner

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context
    from muster_pytest.loops import Reports
    from muster_pytest.wire import Connection

REMEMBERING = ("lfplugin", "nfplugin", "stepwiseplugin")


class NoJournal:
    """Pytest and its plugins see every report as it is made: nothing is left to anybody."""

    exited_well = False

    def begin(self, name: str) -> None:
        pass

    def end(self) -> None:
        pass

    def keep(self, item: pytest.Item, reports: list[pytest.TestReport]) -> None:
        pass

    def keep_summaries(self, unrestored: object, times: object) -> None:
        pass

    def keep_lacking(self, names: list[str]) -> None:
        pass

    def keep_stop(self, should_fail: object, should_stop: object) -> None:
        pass

    def keep_good_exit(self) -> None:
        self.exited_well = True

    def keep_warning(self, warning: object, when: str, nodeid: str, location: object) -> None:
        pass


class WholeSession(Runner):
    """Executes tests in pytest's own session."""

    is_whole = True
    # A new process checks a failure and runs the other tests. Only its end counts.
    is_replaced = False

    def __init__(
        self, session: pytest.Session, context: Context, tests: dict[str, pytest.Item], connection: Connection
    ) -> None:
        super().__init__(session, context, tests, NoJournal())
        self.connection, self.has_siblings = connection, False
        # Those of the suite itself: Python waits for them when it exits.
        self.output = capture.Moved(session.config, context.stdio)
        capture.write_through()
        self.ci_lines = ci_lines.Deferred(session.config, self.stdio)
        self.guard(child.show_stacks(session.config))

    def new_checks(self) -> Checks:
        return WholeChecks(self.config, self.context, self.tests, self.journal)

    def execute(self, entry: dict[str, object], item: pytest.Item) -> tuple[dict[str, object], str]:
        result, text = super().execute(entry, item)
        if "doubtful" in result:
            self.is_replaced = True
            # They would store this failure, and with --ff or --lf the next process would list other tests.
            for plugin in filter(None, map(self.config.pluginmanager.get_plugin, REMEMBERING)):
                self.config.pluginmanager.unregister(plugin)
            self.leave()
        return result, text

    def next_item(self, item: pytest.Item) -> object:
        # The keeper may not know yet that this test is the last, but hooks ask whether `nextitem is None`.
        is_last = len(self.checks.sequence.ran) == len(self.tests) and not self.given
        return None if is_last else super().next_item(item)

    def nodeids_run(self) -> set[str]:
        return {self.tests[name].nodeid for name in self.checks.sequence.ran}

    def serve(self) -> None:
        super().serve()
        # What pytest prints at its end is not a test's.
        self.output.restore()
        if not self.is_replaced:
            self.ci_lines.print()
            editable.tell(editable.causes_of_original(self.context.move))


class FinishedSession(WholeSession):
    """Tells the results of tests that another loop has run."""

    finished: Reports

    def run_before(self, entry: dict[str, object], item: pytest.Item) -> None:
        """All tests have run."""

    def nodeids_run(self) -> set[str]:
        return set(self.finished)

    def execute(self, entry: dict[str, object], item: pytest.Item) -> tuple[dict[str, object], str]:
        reports = self.finished.get(item.nodeid)
        if not reports:
            return {"outcome": "skipped", "message": "pytest_runtestloop did not run this test"}, ""
        result = outcome.result_of(item, reports, self.places)
        result["wall_us"] = outcome.duration_us(reports)
        return result, self.renderer.render(reports, "", entry.get("color"))
