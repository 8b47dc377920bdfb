"""Plugins that run a test again when it has failed, within one execution of muster's."""

from __future__ import annotations

import io
import sys

import pytest

PLUGINS = ("rerunfailures", "pytest_rerunfailures", "flaky", "flaky.flaky_pytest_plugin")
# True if pytest-rerunfailures starts a server for the workers of pytest-xdist.
HAS_SERVER = "HAS_PYTEST_HANDLECRASHITEM"
# With this function, pytest-rerunfailures takes back the subtests of an attempt that it repeats.
FORGETS_SUBTESTS = "_remove_failed_subtest_reports_from_stats"
# In a worker, pytest-rerunfailures reports a failed attempt only if this function finds pytest-xdist.
FINDS_XDIST = "works_with_current_xdist"
RETRY_REPORT = "muster_retry_report"


class Attempts:
    """Tells the runner that an attempt has failed: those plugins report it only when the next one has."""

    def __init__(self, runner):
        self.runner = runner

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self):
        result = yield
        if result.excinfo is None and result.get_result().failed:
            self.runner.attempt_failed = True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.outcome == "rerun" and hasattr(sys.modules.get("pytest_rerunfailures"), FORGETS_SUBTESTS):
            self.runner.reports[:] = [each for each in self.runner.reports if not hasattr(each, "context") or each.skipped]


def watch(config, runner):
    if any(config.pluginmanager.hasplugin(name) for name in PLUGINS):
        config.pluginmanager.register(Attempts(runner), "muster_attempts")
    module = sys.modules.get("pytest_rerunfailures")
    if hasattr(module, FINDS_XDIST):
        setattr(module, FINDS_XDIST, lambda: True)


def retry_report() -> io.StringIO | None:
    """Where pytest-retry notes attempts for its summary. It connects workers to their controller only with `-n`."""
    manager = getattr(sys.modules.get("pytest_retry.retry_plugin"), "retry_manager", None)
    return getattr(getattr(manager, "reporter", None), "stream", None)


def leave_report(workeroutput: dict[str, object]) -> None:
    if stream := retry_report():
        workeroutput[RETRY_REPORT] = stream.getvalue()


def take_report(workeroutput: dict[str, object]) -> None:
    if stream := retry_report():
        stream.write(workeroutput.get(RETRY_REPORT, ""))


class ServerOff:
    """Keeps pytest-rerunfailures from starting its server, a thread that would forbid forking. It is for crashes, which muster handles."""

    def __init__(self) -> None:
        module = sys.modules.get("pytest_rerunfailures")
        self.module = module if getattr(module, HAS_SERVER, False) else None
        self.set(False)

    def set(self, value: bool) -> None:
        if self.module is not None:
            setattr(self.module, HAS_SERVER, value)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self) -> None:
        """The plugin is configured, and the suite may read the variable."""
        self.set(True)
