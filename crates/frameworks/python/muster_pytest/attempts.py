"""Keeps attempts that do not count out of what is recorded while tests run: by Allure, pytest's log, services, the suite."""

from __future__ import annotations

import contextlib
import sys
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

from muster_pytest import recorders, services

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    import pytest
    from pluggy import HookImpl


def has_allure(config: pytest.Config) -> bool:
    return bool(getattr(config.option, "allure_report_dir", None)) and "allure_commons" in sys.modules


class Allure:
    """Holds a result back until it is known to count. Allure would show the last attempt, even that of a repeated test."""

    def __init__(self, config: pytest.Config) -> None:
        self.held: list[tuple[Callable[[object], object], Any]] | None = None
        if has_allure(config):
            self.allure = sys.modules["allure_commons"]
            for hook in self.allure.plugin_manager.hook.report_result.get_hookimpls():
                if type(hook.plugin).__name__ == "AllureFileLogger":
                    hook.function = partial(self.take, hook.function)

    def take(self, write: Callable[[object], object], record: object) -> None:
        if self.held is None:
            write(record)
        else:
            self.held.append((write, record))

    def hold(self) -> None:
        """Drops what was held before."""
        self.held = []

    def release(self, result: dict[str, Any], is_repaired: bool) -> None:
        held, self.held = self.held or [], None
        if "doubtful" in result or result["outcome"] == "elsewhere":
            return
        for write, record in held:
            if is_repaired:
                record.status, record.statusDetails = "failed", self.allure.model2.StatusDetails(message=result["message"])
            write(record)


def refuse(_record: object) -> bool:
    return False


def pass_on(*_arguments: object) -> Generator[None, object, object]:
    return (yield)


def silence(hook: HookImpl) -> None:
    hook.function = pass_on if hook.hookwrapper or getattr(hook, "wrapper", False) else lambda *_: None  # type: ignore[misc]


class Records:
    def __init__(self, config: pytest.Config) -> None:
        self.config = config

    @cached_property
    def hooks(self) -> list[HookImpl]:
        own = filter(recorders.records_new_reports, self.config.hook.pytest_runtest_makereport.get_hookimpls())
        return [*own, *services.hooks(self.config)]

    @contextlib.contextmanager
    def paused(self, are_known: bool) -> Iterator[None]:
        """`are_known`: this session writes the reports of plugins, and has had those of the tests."""
        calls = (self.config.hook.pytest_runtest_logstart, self.config.hook.pytest_runtest_logreport, self.config.hook.pytest_runtest_logfinish)
        reporters = [hook for call in calls for hook in call.get_hookimpls()] if are_known else []
        with contextlib.ExitStack() as stack:
            # A session of its own may have begun its files anew.
            if are_known or hasattr(self.config, "workerinput"):
                if handler := getattr(self.config.pluginmanager.get_plugin("logging-plugin"), "log_file_handler", None):
                    handler.addFilter(refuse)
                    stack.callback(handler.removeFilter, refuse)
                for hook in self.hooks + reporters:
                    stack.callback(setattr, hook, "function", hook.function)
                    silence(hook)
            yield
