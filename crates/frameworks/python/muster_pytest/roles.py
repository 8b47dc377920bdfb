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
from muster_pytest.inheritance import Changes, Inherited

if TYPE_CHECKING:
    from types import FrameType

    import pytest

    from muster_pytest.environment import Context, Watch


class Role:
    def __init__(self, context: Context, wishes: options.Wishes, watch: Watch) -> None:
        self.context, self.wishes, self.watch = context, wishes, watch
        # The number of workers that hooks are told; 0 if they see plain pytest.
        self.workers = 0
        # The first hook that was told so, and the first that has asked in vain at the start of the session.
        self.told = self.untold = ""
        self.variables = Changes()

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
        vars(os.environ).pop("setdefault", None)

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

    def inherited(self) -> Inherited:
        """In a suite that was not written for pytest-xdist, each process must make its own values, such as a temporary directory."""
        is_for_xdist = self.watch.asks_for_worker and not any(reader.endswith("MUSTER_SLOT") for reader in self.watch.readers)
        return Inherited(self.variables.values if self.wishes.processes or is_for_xdist else {}, not self.wishes.processes)
