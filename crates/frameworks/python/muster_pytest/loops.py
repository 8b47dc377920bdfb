"""The hook `pytest_runtestloop` of the suite and of plugins. muster's own comes first, so pytest would not call them."""

from __future__ import annotations

import os
from collections import defaultdict
from typing import TYPE_CHECKING

import pytest

from muster_pytest import anew, child, gathering
from muster_pytest.garbage import YOUNG, Loading

if TYPE_CHECKING:
    from pluggy import HookImpl

Reports = dict[str, list[pytest.TestReport]]


def is_wrapper(hook: HookImpl) -> bool:
    return hook.hookwrapper or getattr(hook, "wrapper", False)


def name_of(hook: HookImpl) -> str:
    function = gathering.unwrap(hook.function)
    return f"pytest_runtestloop in {os.path.basename(function.__code__.co_filename) if function else hook.plugin_name}"


def wrapping(config: pytest.Config) -> str:
    """Why the suite needs one process: each runner would end what such a wrapper has begun for all. Empty if there is none."""
    own = (hook for hook in config.hook.pytest_runtestloop.get_hookimpls() if is_wrapper(hook) and gathering.is_own(hook.function))
    return next((f"{name_of(hook)} surrounds all tests" for hook in own), "")


class Loops:
    """Calls the others. Most only prepare something. If one runs the tests itself, its reports are their results."""

    def __init__(self, loading: Loading) -> None:
        self.loading = loading
        self.reports: Reports = defaultdict(list)

    def run(self, session: pytest.Session, muster: object) -> str:
        """Why the suite needs one process; empty if no other loop has run its tests."""
        hooks = session.config.hook.pytest_runtestloop.get_hookimpls()
        behind = hooks[: next(at for at, hook in enumerate(hooks) if hook.plugin is muster)]
        for hook in reversed(behind):
            if hook.plugin_name == "main":
                break
            if not (hook.function.__module__ or "").startswith(anew.OTHERS) and self.call(hook, session):
                return f"{name_of(hook)} has run the tests itself"
        return ""

    def call(self, hook: HookImpl, session: pytest.Session) -> bool:
        self.loading.stop(YOUNG)
        session.config.pluginmanager.register(self)
        try:
            return child.call(hook, session=session) is not None
        finally:
            session.config.pluginmanager.unregister(self)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.reports[report.nodeid].append(report)
