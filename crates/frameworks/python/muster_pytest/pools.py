"""Keeps the thread pools of numerical libraries from slowing each other down.

Each pool has a thread for every processor, and these spin while they wait. With a pool in each slot, tests take ten times as long.
OpenMP can sleep instead. OpenBLAS cannot, so it needs fewer threads. That changes its rounding, and is done only where it is busy.
"""

from __future__ import annotations

import contextlib
import io
import os
import signal
import sys
import threading
import time
from typing import TYPE_CHECKING

from muster_pytest import limits, openblas, threads, urgent

if TYPE_CHECKING:
    from muster_pytest.environment import Context

# Tests may replace these.
_FileIO, _listdir, _rename, _unlink, _getpid, _kill = io.FileIO, os.listdir, os.rename, os.unlink, os.getpid, os.kill
_process_s, _thread_s, _modules = time.process_time, time.thread_time, sys.modules
# Idle threads of OpenBLAS spin for 2^16 cycles instead of 2^28.
SLEEPING = {"OMP_WAIT_POLICY": "PASSIVE", "OPENBLAS_THREAD_TIMEOUT": "16"}
CHOSEN_BY_USER = ("OPENBLAS_NUM_THREADS", "GOTO_NUM_THREADS", "OMP_NUM_THREADS")
# Files: one for each runner that has numpy; the number of busy runners; a sign that one had fewer threads.
MEMBER, BUSY, LIMITED = "pool-", "pools-busy", "pools-limited"


def let_sleep(context: Context) -> None:
    """Call before the suite is loaded: libraries read these variables once."""
    if context.slots > 1 and not context.alone:
        for name, value in SLEEPING.items():
            os.environ.setdefault(name, value)


def write(path: str, data: bytes = b"") -> None:
    with _FileIO(path, "w") as file:
        file.write(data)


def is_threaded(main_s: float, others_s: float) -> bool:
    """Takes processor times of the same period."""
    return others_s >= max(limits.POOL_BUSY_S, main_s * limits.POOL_BUSY_SHARE)


class Share:
    """One for each runner. If a file cannot be read or written, the threads stay as they are, which costs only time."""

    def __init__(self, context: Context) -> None:
        self.directory, self.slots = context.directory, context.slots
        self.is_off = sys.platform != "linux" or not context.directory or any(map(os.environ.get, CHOSEN_BY_USER))
        self.processors = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
        self.is_member = self.is_in_use = self.is_adjusting = False
        # Results of this process may differ from pytest's.
        self.was_limited = False
        self.libraries = openblas.Libraries()
        # Processor times at the last look.
        self.main_s = self.others_s = self.native_s = 0.0

    def before_test(self, entry: dict[str, object]) -> None:
        # A check in a new process has the last word, so it needs pytest's threads.
        self.is_off |= bool(entry.get("in_order") and not entry.get("catches_up"))
        if self.is_off or "numpy" not in _modules:
            return
        if not self.is_member:
            self.join()
        self.adjust()

    def join(self) -> None:
        """Lets the template reach this process during a long test."""
        self.is_member = True
        self.has_used_pool()
        if urgent.listen(self.adjust):
            with contextlib.suppress(OSError):
                write(f"{self.directory}/{MEMBER}{_getpid()}")

    def has_used_pool(self) -> bool:
        """Whether native threads have done much of the work since the last look."""
        main_s = _thread_s()
        others_s = _process_s() - main_s
        if others_s - self.others_s < 2 * limits.POOL_BUSY_S:
            return False
        # OpenBLAS does not name its threads, unlike polars or jax.
        own = threads.status("self")
        native_s = sum(thread.cpu_s for thread in threads.native() if own and thread.name == own.name)
        found = is_threaded(main_s - self.main_s, native_s - self.native_s)
        self.main_s, self.others_s, self.native_s = main_s, others_s, native_s
        return found

    def adjust(self, *_: object) -> None:
        """Also a signal handler. Python never calls one while the main thread is inside OpenBLAS."""
        if self.is_off or self.is_adjusting:
            return
        self.is_adjusting = True
        try:
            self.is_in_use = self.is_in_use or self.has_used_pool()
            if self.is_in_use:
                with contextlib.suppress(OSError):
                    self.limit(max(1, self.processors // self.busy()))
        finally:
            self.is_adjusting = False

    def busy(self) -> int:
        try:
            with _FileIO(f"{self.directory}/{BUSY}") as file:
                return int(file.readall())
        except FileNotFoundError:
            return self.slots

    def limit(self, most: int) -> None:
        # Another thread may be inside an operation that was planned for the old number.
        may_grow = threading.active_count() == 1
        for library in self.libraries.loaded():
            if library.limit(most, may_grow) and not self.was_limited:
                self.was_limited = True
                write(f"{self.directory}/{LIMITED}")


class Monitor:
    """In the template: counts the busy runners, and tells those with pools."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        # By process id: the processor time of all threads and of the main one, and the last count that it was told.
        self.times: dict[int, tuple[float, float]] = {}
        self.told: dict[int, int] = {}

    def look(self) -> None:
        with contextlib.suppress(OSError):
            pids = [int(name.removeprefix(MEMBER)) for name in _listdir(self.directory) if name.startswith(MEMBER)]
            if pids:
                self.tell({pid: found for pid in pids if (found := self.measure(pid))})

    def measure(self, pid: int) -> tuple[bool, bool] | None:
        """Whether its main thread is running, and whether other threads were. None if the runner was idle, or has ended."""
        whole, main = threads.status(str(pid)), threads.status(f"{pid}/task/{pid}")
        whole_s, main_s = self.times.pop(pid, (0, 0))
        if whole is None or main is None:
            self.told.pop(pid, None)
            _unlink(f"{self.directory}/{MEMBER}{pid}")
            return None
        self.times[pid] = whole.cpu_s, main.cpu_s
        whole_s, main_s = whole.cpu_s - whole_s, main.cpu_s - main_s
        return (main.is_running, is_threaded(main_s, whole_s - main_s)) if whole_s >= limits.POOL_BUSY_S else None

    def tell(self, busy: dict[int, tuple[bool, bool]]) -> None:
        if not busy:
            return
        write(f"{self.directory}/{BUSY}.new", b"%d" % len(busy))
        _rename(f"{self.directory}/{BUSY}.new", f"{self.directory}/{BUSY}")
        has_limits = self.has_limits()
        for pid, (is_running, has_threads) in busy.items():
            is_concerned = (has_threads and len(busy) > 1) or (has_limits and self.told.get(pid) != len(busy))
            # A signal would cut a wait in a library short.
            if is_running and is_concerned:
                self.told[pid] = len(busy)
                _kill(pid, signal.SIGURG)

    def has_limits(self) -> bool:
        return os.access(f"{self.directory}/{LIMITED}", os.F_OK)

    def explain(self) -> None:
        if self.has_limits():
            sys.stderr.write("muster: divided the threads of OpenBLAS among the slots. To choose yourself, set OPENBLAS_NUM_THREADS.\n")
