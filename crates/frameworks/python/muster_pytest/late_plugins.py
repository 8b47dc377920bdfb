"""Plugins that tests or fixtures register. The template lacks them, so they end in their runner."""

from __future__ import annotations

import contextlib
import os
from typing import TYPE_CHECKING

from muster_pytest import last_output

if TYPE_CHECKING:
    from collections.abc import Iterator

    import pytest

    from muster_pytest.runner import Runner

SUMMARY = "pytest_terminal_summary"
FAILED = (
    "muster: a plugin that a test or fixture has registered set pytest's exit status to {}.\n"
    "        It saw only the tests of one process. If it needs all tests, use --slots 1.\n"
)


class LatePlugins:
    def __init__(self, session: pytest.Session) -> None:
        self.session = session
        self.known = session.config.pluginmanager.get_plugins()

    def have(self, hook: str) -> bool:
        return any(each.plugin not in self.known for each in getattr(self.session.config.hook, hook).get_hookimpls())

    @contextlib.contextmanager
    def ending(self, runner: Runner) -> Iterator[None]:
        """Surrounds `pytest_sessionfinish`. What they print is shown, and their exit status counts."""
        if not (self.have(SUMMARY) or self.have("pytest_sessionfinish")):
            yield
            return
        session, config, before = self.session, self.session.config, self.session.exitstatus
        with last_output.kept(runner, is_own=True):
            yield
            reporter = config.pluginmanager.get_plugin("terminalreporter")
            if reporter is not None and not config.option.no_summary:
                summary = config.pluginmanager.subset_hook_caller(SUMMARY, self.known)
                summary(terminalreporter=reporter, exitstatus=before, config=config)
            if session.exitstatus and session.exitstatus != before:
                os.write(2, FAILED.format(int(session.exitstatus)).encode())
                runner.has_added_failure = True
