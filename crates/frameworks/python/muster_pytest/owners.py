"""Installed plugins that start a process or make a temporary file while they are configured.

Forked runners inherit the code that cleans up. The first runner to end would take the resource from all others.
"""

from __future__ import annotations

import functools
import os
import subprocess
import sys
import tempfile
from typing import TYPE_CHECKING, Any

from muster_pytest import anew, processes

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType

    from pluggy import HookImpl

# Where resources are made, and how to get a path or a process id from the call's first argument and its result.
MAKERS: tuple[tuple[object, str, Callable[[Any, Any], str | int]], ...] = (
    (tempfile, "mkdtemp", lambda _, path: path),
    (tempfile, "_mkstemp_inner", lambda _, made: made[1]),
    (subprocess.Popen, "_execute_child", lambda popen, _: popen.pid),
)


class Owners:
    """`hooks` are the owners of what is left when the suite is loaded."""

    def __init__(self, is_installed: Callable[[str], bool]) -> None:
        self.is_installed = is_installed
        self.made: list[tuple[CodeType, str | int]] = []
        self.spies: list[tuple[object, str, object, object]] = []
        self.hooks: set[CodeType] = set()

    def start(self) -> None:
        for place, name, resource in MAKERS:
            original = getattr(place, name)
            spy = self.spy_on(original, resource)
            setattr(place, name, spy)
            self.spies.append((place, name, original, spy))

    def spy_on(self, original: Callable[..., object], resource: Callable[[Any, Any], str | int]) -> Callable[..., object]:
        @functools.wraps(original)
        def spy(*arguments: object, **options: object) -> object:
            result = original(*arguments, **options)
            hook = anew.hook_above(sys._getframe(1))
            if hook is not None and self.is_installed(hook.co_filename):
                self.made.append((hook, resource(next(iter(arguments), None), result)))
            return result

        return spy

    def stop(self) -> None:
        """A plugin with a file gets its own in each runner, as in a worker of pytest-xdist. A process serves all runners."""
        for place, name, original, spy in self.spies:
            if getattr(place, name) is spy:
                setattr(place, name, original)
        running = {hook for hook, made in self.made if isinstance(made, int) and processes.runs(made)}
        with_files = [hook for hook, made in self.made if not isinstance(made, int) and os.path.exists(made)]
        anew.noted.asking.update((hook, None) for hook in with_files if hook not in running)
        self.hooks = running.union(with_files)

    def ends_in_template(self, end: HookImpl) -> bool:
        """Whether this hook may stop a process that all runners share."""
        file = getattr(getattr(end.function, "__code__", None), "co_filename", None)
        shared = (hook for hook in self.hooks if hook not in anew.noted.asking)
        return any(file == hook.co_filename or any(end.plugin is own for own in anew.noted.registered.get(hook, ())) for hook in shared)
