"""Processes that the template has started, as forked runners see them, and what tests leave running.

A server of the session is no child of a runner: the system tells it nothing of it, and `subprocess` would take it for
ended.
"""

from __future__ import annotations

import os
import select
import subprocess
import sys
import threading
from typing import TYPE_CHECKING, Any

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable

    from muster_pytest.runner import Runner

_kill, _poll, _open, _Thread = os.kill, select.poll, open, threading.Thread
# Between two looks at one that is waited for.
LOOK_MS = 20


def runs(pid: int) -> bool:
    try:
        _kill(pid, 0)
        with _open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            return file.read().rpartition(")")[2].split()[0] not in "ZX"
    except OSError:
        return False


def inherit(pids: Iterable[int]) -> None:
    """From here on `subprocess.Popen` knows whether these run, as in the process that has started them."""
    inherited = frozenset(pids)
    if not inherited:
        return
    popen: Any = subprocess.Popen
    poll, try_wait = popen._internal_poll, popen._try_wait

    def internal_poll(self: Any, *arguments: object, **options: object) -> int | None:
        if self.returncode is None and self.pid in inherited and runs(self.pid):
            return None
        return poll(self, *arguments, **options)

    def patient_wait(self: Any, flags: int) -> tuple[int, int]:
        while self.pid in inherited and runs(self.pid):
            if flags & os.WNOHANG:
                return 0, 0
            _poll().poll(LOOK_MS)
        return try_wait(self, flags)

    popen._internal_poll, popen._try_wait = internal_poll, patient_wait


def end_executors(runner: Runner) -> None:
    """Lets them finish their work, as Python does when it exits. Python would wait without limit."""
    handlers = getattr(threading, "_threading_atexits", [])

    def run_handlers() -> None:
        while handlers:
            handlers.pop()()

    if handlers and any(not thread.daemon and thread not in runner.threads for thread in threading.enumerate()):
        ending = _Thread(target=run_handlers, daemon=True)
        ending.start()
        ending.join(limits.LEFT_END_S)


def with_finalizer() -> set[int]:
    """Has the ids of the workers of pools and of managers. A pool whose worker was killed would wait for its lock for ever."""
    finalizers = getattr(sys.modules.get("multiprocessing.util"), "_finalizer_registry", {})
    arguments = (argument for finalizer in [*finalizers.values()] for argument in finalizer._args or ())
    return {id(each) for argument in arguments for each in (argument if type(argument) is list else [argument])}


def end_left() -> list[str]:
    """Ends what tests have started by `multiprocessing` and left: Python would wait for it when it exits. The names of those
    that did not end by themselves."""
    module = sys.modules.get("multiprocessing.process")
    children = module.active_children() if module is not None else []
    spared = with_finalizer()
    # Those of the template are inherited, and not this one's to end.
    left = [child for child in children if child._parent_pid == os.getpid() and id(child) not in spared]
    told: list[str] = []
    for end in (None, "terminate", "kill"):
        for child in left:
            if end is not None:
                getattr(child, end)()
        told = told or [f"process {child.name}" for child in left if end is not None]
        for child in left:
            child.join(limits.LEFT_END_S / len(left))
        left = [child for child in left if child.is_alive()]
    return told


def threads_left(runner: Runner | None) -> list[str]:
    """Threads that still run, of those that tests have started, for which Python would wait when it exits."""
    if runner is None:
        return []
    left = [thread for thread in threading.enumerate() if not thread.daemon and thread not in runner.threads]
    for thread in left:
        thread.join(limits.LEFT_END_S / len(left))
    return [f"thread {thread.name}" for thread in left if thread.is_alive()]


def tell(stopped: list[str]) -> None:
    """Names what does not outlive its session."""
    if stopped:
        more = f" and {len(stopped) - limits.LEFT_TOLD_MAX} more" if len(stopped) > limits.LEFT_TOLD_MAX else ""
        names = ", ".join(stopped[: limits.LEFT_TOLD_MAX])
        sys.stderr.write(f"muster: stopped what tests had left running: {names}{more}\n")
