"""Tests that a plugin adds to `session.items` while others run. They are in no list, so they run when their runner ends."""

from __future__ import annotations

import os
from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

    from muster_pytest.runner import Runner


class Added:
    def __init__(self, session: pytest.Session) -> None:
        self.session = session
        self.known = list(session.items)
        self.has_failed = False

    def take(self) -> list[pytest.Item]:
        """Those that were added since the last call. A plugin may add a listed test once more."""
        before, self.known = self.known, list(self.session.items)
        if self.known == before:
            return []
        left = Counter(map(id, before))
        found = []
        for item in self.known:
            left[id(item)] -= 1
            if left[id(item)] < 0:
                found.append(item)
        return found

    def run(self, runner: Runner) -> None:
        """Prints their failures, which only the end of pytest can report."""
        session = self.session
        while items := self.take():
            for item, following in zip(items, [*items[1:], None]):
                if session.shouldfail or session.shouldstop:
                    return
                runner.reports = []
                session.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
                if any(report.failed for report in runner.reports):
                    self.has_failed = True
                    text = runner.renderer.render(runner.reports, "", color=False)
                    os.write(2, f"muster: a test that a plugin added has failed: {item.nodeid}\n{text}".encode(errors="replace"))
