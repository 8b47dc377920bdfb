"""Whether a runner that is still in pytest's order can wait as a spare, while a new process takes its slot.

The check of a later failure then continues in this process, and does not repeat its tests.
"""

from __future__ import annotations

from _thread import _count as _threads
from functools import cached_property
from time import monotonic as _monotonic
from typing import Any

import pytest

from muster_pytest import child, limits, opened, worker_files
from muster_pytest.following import has_teardown


class Spare:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner, self.began, self.threads = runner, _monotonic(), _threads()
        # The last `want` came before a teardown, so only the next one can tell.
        self.must_ask_again = False

    def can_wait(self) -> bool:
        is_in_test = self.runner.token is not None
        can_wait = self.is_useful() and not self.keeps_fixtures(is_in_test) and (is_in_test or not self.holds_something())
        self.must_ask_again = can_wait and is_in_test
        return can_wait

    def is_useful(self) -> bool:
        context, sequence = self.runner.context, self.runner.checks.sequence
        is_divided = context.only_worker and context.slots > 1 and not (context.independent or self.runner.is_whole)
        return is_divided and sequence.ordered() == "suite" and limits.SPARE_S_MIN <= _monotonic() - self.began <= limits.SPARE_S_MAX

    def keeps_fixtures(self, is_in_test: bool) -> bool:
        """The new process has the same worker name, and may make the same things again."""
        runner = self.runner
        following = runner.tests.get(runner.checks.sequence.next_listed())
        hooks = child.own_implementations(runner.config, "pytest_configure_node")
        if not isinstance(following, pytest.Item) or runner.setups.have_own or any(map(child.is_of_suite, hooks)):
            return True
        return self.names_files or has_teardown(runner.session, runner.idle, lambda node: not is_in_test or node in following.listchain())

    @cached_property
    def names_files(self) -> bool:
        return worker_files.are_possible(self.runner.config)

    def holds_something(self) -> bool:
        """Another process might wait for it for ever."""
        runner = self.runner
        files = runner.config.pluginmanager.get_plugin("muster").watch.opened
        try:
            files.note_own(runner.connection.descriptor)
            has_files = files.has_files(runner.context.own_paths)
            return bool(has_files or runner.databases.allowed or _threads() > self.threads or opened.children())
        except Exception:  # noqa: BLE001 - a test may have left a mock in `os`, and this answer only costs time.
            return True
