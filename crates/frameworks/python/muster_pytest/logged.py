"""Reports that change after they were logged. The controller gets them only when the test has ended, and must see the earlier state."""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING

from muster_pytest import journal

if TYPE_CHECKING:
    import pytest

    from muster_pytest.runner import Runner

FINAL = frozenset(("passed", "failed", "skipped", "rerun"))


def to_keep(runner: Runner, report: pytest.TestReport) -> pytest.TestReport:
    """The report, or a copy if it is going to change."""
    if report.outcome not in FINAL:
        # pytest-retry logs the same report again, with the outcome of the last attempt.
        return copy.copy(report)
    if not runner.failed_reports or runner.is_whole or not has_failed_subtests(runner, report):
        return report
    kept = copy.copy(report)
    # pytest's reporter fails the test in this hook, and teardowns may look at that. A worker has no reporter.
    runner.config.hook.pytest_report_teststatus(report=report, config=runner.config)
    return kept


def has_failed_subtests(runner: Runner, report: pytest.TestReport) -> bool:
    is_test = report.when == "call" and report.passed and not hasattr(report, "context")
    return is_test and runner.item is not None and journal.failed_subtests(runner.item, [*runner.reports, report]) > 0
