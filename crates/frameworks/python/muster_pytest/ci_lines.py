"""Plugins that print a line for the CI server with each report. These lines belong to the end of pytest, not to a test."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from muster_pytest import capture

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest
    from pluggy import HookImpl

    from muster_pytest.output import Stdio

PACKAGES = ("teamcity.", "pytest_github_actions_annotate_failures.")
HOOKS = ("pytest_runtest_logstart", "pytest_runtest_logreport", "pytest_warning_recorded")


def hooks(config: pytest.Config) -> Iterator[HookImpl]:
    for name in HOOKS:
        for hook in getattr(config.hook, name).get_hookimpls():
            is_wrapper = hook.hookwrapper or getattr(hook, "wrapper", False)
            if str(getattr(hook.function, "__module__", "")).startswith(PACKAGES) and not is_wrapper:
                yield hook


def leave_to_template(config: pytest.Config) -> None:
    for hook in hooks(config):
        hook.function = lambda *_: None  # type: ignore[misc]


class Deferred:
    """For a process that runs all tests itself."""

    def __init__(self, config: pytest.Config, stdio: Stdio) -> None:
        self.stdio, self.lines = stdio, bytearray()
        for hook in hooks(config):
            hook.function = partial(self.call, hook.function)  # type: ignore[misc]

    def call(self, function: Callable[..., object], *arguments: object) -> None:
        capture.flush()
        size = self.stdio.size()
        function(*arguments)
        capture.flush()
        self.lines += self.stdio.read_from(size)
        self.stdio.truncate(size)

    def print(self) -> None:
        if self.lines:
            # A test may have replaced `sys.stdout`.
            with open(1, "wb", closefd=False) as stdout:
                stdout.write(self.lines)
