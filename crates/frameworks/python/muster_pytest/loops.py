"""The hook `pytest_runtestloop` of the suite and of plugins. If one runs the tests itself, its reports are their results."""

from __future__ import annotations

import os
import resource
from collections import defaultdict
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import anew, child, gathering
from muster_pytest.garbage import YOUNG, Loading

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from pluggy import HookImpl

Reports = dict[str, list[pytest.TestReport]]
DIVERTED = "a pytest_runtestloop runs tests itself"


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
    """Calls those that come behind muster's own, as pytest would not. Most only prepare something."""

    def __init__(self, loading: Loading) -> None:
        self.loading = loading
        self.reports: Reports = defaultdict(list)
        # The first hook that has run a program.
        self.with_program = ""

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
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        try:
            return child.call(hook, session=session) is not None
        finally:
            if resource.getrusage(resource.RUSAGE_CHILDREN) != children:
                self.with_program = self.with_program or name_of(hook)
            session.config.pluginmanager.unregister(self)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.reports[report.nodeid].append(report)


class Around:
    """Surrounds all other loops. Some take tests away from pytest's loop, or switch it off, and run them in their own way."""

    def __init__(self, loops: Loops, afterwards: Callable[[pytest.Session, str], object]) -> None:
        self.loops = loops
        self.afterwards = afterwards
        self.items: list[pytest.Item] = []
        self.is_done = False

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, Any, None]:
        if self.is_done or session.config.pluginmanager.is_registered(self.loops):
            # A test runs a loop of its own.
            yield
            return
        self.items = list(session.items)
        session.config.pluginmanager.register(self.loops)
        result = yield
        if not self.is_done and result.excinfo is None:
            self.take_over(session)
            self.put_back(session)
            self.afterwards(session, DIVERTED)

    def is_diverted(self, session: pytest.Session) -> bool:
        return bool(session.config.option.collectonly) or len(session.items) < len(self.items)

    def take_over(self, session: pytest.Session) -> None:
        """From here on, tests are muster's to run or to report."""
        self.is_done = True
        if session.config.pluginmanager.is_registered(self.loops):
            session.config.pluginmanager.unregister(self.loops)

    def put_back(self, session: pytest.Session) -> None:
        session.items = list(dict.fromkeys([*self.items, *session.items]))
