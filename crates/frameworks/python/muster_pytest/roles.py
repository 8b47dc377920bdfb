"""The suite's first hooks may ask whether theirs is the controller of workers, and prepare something for those.

With `-n`, they get the answers of pytest-xdist. Installed plugins do not: they would expect its whole session.
"""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any

from muster_pytest import (
    anew,
    environment,
    guards,
    last_worker,
    nodes,
    options,
    together,
)

if TYPE_CHECKING:
    from types import FrameType

    import pytest

    from muster_pytest.environment import Context, Watch

# muster and pytest set these in each process.
OWN_VARIABLES = (b"MUSTER_", b"PYTEST_XDIST_", b"PYTEST_VERSION", b"COV_CORE_", b"COVERAGE_FILE")


class Role:
    def __init__(self, context: Context, wishes: options.Wishes, watch: Watch) -> None:
        self.context, self.wishes, self.watch = context, wishes, watch
        # The number of workers that hooks are told; 0 if they see plain pytest.
        self.workers = 0
        # The first hook that was told so, and the first that has asked in vain at the start of the session.
        self.told = self.untold = ""
        self.variables = Variables()

    def start(self, config: pytest.Config) -> None:
        """Call before plugins are configured."""
        context, wishes = self.context, self.wishes
        may_lead = wishes.processes and context.role in ("template", "report") and not context.one_slot
        if may_lead and not (options.one_process(config, wishes, context) or together.of_options(config) or guards.counts_workers(config)):
            limit = options.limit(wishes, context)
            self.workers = min(limit.processes, context.slots) if limit else context.slots
        self.watch.watch_option(config.option, self.answer)
        manager: Any = config.pluginmanager
        find = manager.get_plugin
        manager.get_plugin = lambda name: self.answer(name, find(name), sys._getframe(1)) if name == "dsession" else find(name)

    def stop(self, config: pytest.Config) -> None:
        """Call when the collection begins. A controller of pytest-xdist loads no further `conftest.py`."""
        self.workers = 0
        vars(config.pluginmanager).pop("get_plugin", None)
        self.variables.note()

    def answer(self, name: str, value: object, frame: FrameType | None) -> object:
        code = anew.hook_above(frame)
        if code is None or value not in (None, "no"):
            return value
        is_start = code.co_name == "pytest_sessionstart"
        if environment.installed(code.co_filename):
            if is_start and name == "dist":
                anew.noted.leading[code] = None
            return value
        hook = f"{code.co_name} in {os.path.basename(code.co_filename)}"
        if not self.workers or (name == "dsession" and not is_start):
            self.untold = self.untold or (hook if is_start and name != "numprocesses" else "")
            return value
        self.told = self.told or hook
        self.watch.against = f"{self.told} asks whether there are workers"
        return {"dist": self.wishes.dist or "load", "numprocesses": self.workers, "dsession": nodes.DSession()}[name]

    def reason_for_one_process(self) -> str:
        if self.wishes.processes or not self.untold:
            return ""
        return f"{self.untold} was told that there are no workers. For a parallel run, add -- -n auto"

    def keeps_a_worker(self, why_one_process: str) -> bool:
        """Call for a suite that needs one process. True if that must be a worker, not the controller; there is then only one."""
        is_needed = bool(self.told or (self.wishes.processes and why_one_process.endswith(last_worker.WORDS)))
        if is_needed:
            self.context.slots = self.context.runners_max = 1
        return is_needed

    def inherited(self) -> dict[bytes, bytes | None]:
        """In a suite that knows nothing of workers, each process must make its own values, such as a temporary directory."""
        return self.variables.changes if self.wishes.processes or self.watch.asks_for_worker else {}


class Variables:
    """What the controller has changed in its environment. Workers of pytest-xdist inherit that, but not what collecting changes."""

    def __init__(self) -> None:
        self.before = dict(os.environb)
        self.changes: dict[bytes, bytes | None] = {}

    def skip(self) -> None:
        self.before = dict(os.environb)

    def note(self) -> None:
        before, now = self.before, dict(os.environb)
        names = (name for name in {*before, *now} if before.get(name) != now.get(name) and not name.startswith(OWN_VARIABLES))
        self.changes.update({name: now.get(name) for name in names})
