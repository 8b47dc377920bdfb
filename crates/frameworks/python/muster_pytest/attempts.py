"""Keeps attempts that do not count out of files which are written while tests run: Allure's results and pytest's log."""

from __future__ import annotations

import contextlib
import sys
from functools import partial
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest


class Allure:
    """Holds a result back until it is known to count. Allure would show the last attempt, even that of a repeated test."""

    def __init__(self, config: pytest.Config) -> None:
        self.held: list[tuple[Callable[[object], object], Any]] | None = None
        if config.pluginmanager.hasplugin("allure_listener"):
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


@contextlib.contextmanager
def log_paused(config: pytest.Config) -> Iterator[None]:
    """Only in a worker: a session of its own has begun the file anew."""
    handler = getattr(config.pluginmanager.get_plugin("logging-plugin"), "log_file_handler", None)
    with contextlib.ExitStack() as stack:
        if handler is not None and hasattr(config, "workerinput"):
            handler.addFilter(refuse)
            stack.callback(handler.removeFilter, refuse)
        yield
