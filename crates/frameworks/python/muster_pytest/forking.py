"""Whether this process may be forked, and forking it."""

import os
import random
import select
import signal
import sys
import threading
import warnings
import weakref
from collections.abc import Iterator
from time import monotonic
from typing import Any

from muster_pytest import capture, limits, native, threads
from muster_pytest.heap import Heap

_poll, _getppid, _fork = select.poll, os.getppid, os.fork
PR_GET_CHILD_SUBREAPER = 37


class Seeded:
    """Notes which generators of random numbers get a seed while the suite is loaded.

    All runners start from that seed. Generators without one must not give the same numbers in each of them.
    """

    def __init__(self):
        self.original = random.seed
        self.method = random.Random.seed
        self.noted = False
        self.unseeded = {}

    def start(self):
        original, method, unseeded = self.original, self.method, self.unseeded

        def seed(*arguments, **options):
            self.noted = self.noted or bool(arguments and arguments[0] is not None) or bool(options)
            return original(*arguments, **options)

        def seed_other(generator, a=None, version=2):
            if a is None:
                unseeded[id(generator)] = weakref.ref(generator)
            else:
                unseeded.pop(id(generator), None)
            return method(generator, a, version)

        random.seed, random.Random.seed = seed, seed_other

    def stop(self):
        random.seed, random.Random.seed = self.original, self.method

    def differ(self):
        """In a forked process: what had no seed goes on by itself."""
        for reference in self.unseeded.values():
            generator = reference()
            if generator is not None:
                generator.seed()
        reseed_numpy()


def reseed_numpy() -> None:
    """Only if its global generator is still as the import has left it."""
    module = sys.modules.get("numpy.random")
    bits = getattr(getattr(getattr(module, "mtrand", None), "_rand", None), "_bit_generator", None)
    origin = getattr(bits, "_seed_seq", None)
    entropy = getattr(origin, "entropy", None)
    # The system gives 128 bits, and people give few.
    is_unseeded = type(entropy) is int and entropy >> 64 and type(bits) is module.MT19937
    if is_unseeded and (bits.state["state"]["key"] == module.MT19937(origin).state["state"]["key"]).all():
        module.seed()


def reason_against(watch):
    """Why this process must not be forked; empty if it may be. Looked at once."""
    if watch.against is None:
        watch.against = look_at(watch)
    return watch.against


def is_quicker_alone(context, began: float) -> bool:
    """Whether loading the suite again in each slot would take longer than the slots can save."""
    return 0 < context.test_s * (1 - 1 / context.slots) < monotonic() - began


def wants_head_start(processes: object, context: Any, tests: int) -> bool:
    """False if the user asks for parallel tests, or if there are too many to end in time."""
    return not (processes or context.independent) and tests * limits.QUICK_TEST_MS <= context.head_start_ms


def handles_children() -> bool:
    """Whether the end of a child that muster forks would be noticed, or be hidden from muster."""
    return signal.getsignal(signal.SIGCHLD) not in (signal.SIG_DFL, None)


def adopts_orphans() -> bool:
    """Whether the suite has made this process a subreaper. It would get the runners that the keeper must reap."""
    if not any(map(sys.modules.get, ("ctypes", "prctl"))):
        return False
    import ctypes

    adopts = ctypes.c_int()
    ctypes.CDLL(None).prctl(PR_GET_CHILD_SUBREAPER, ctypes.byref(adopts), 0, 0, 0)
    return bool(adopts.value)


def look_at(watch):
    if sys.platform == "darwin":
        return "system libraries of macOS do not survive a fork"
    if watch.readers:
        return f"the suite is loaded differently for each worker: {watch.readers[0]}"
    if opened := of_opened(watch.opened.shared()):
        return opened
    if noticed := watch.fork_aware.reason():
        return noticed
    if handles_children():
        return "SIGCHLD was set while the suite was loaded"
    if adopts_orphans():
        return "the suite has made its process a subreaper"
    if library := native.measured():
        return f"{library} measures its coverage"
    torch = sys.modules.get("torch")
    if torch is not None and getattr(getattr(torch, "cuda", None), "is_initialized", bool)():
        return "CUDA was initialised while the suite was loaded"
    if started := of_threads():
        return started
    if not threads.needed() and os.fork is _fork:
        return ""
    # Libraries that end their own threads before a fork (OpenBLAS does) do so now.
    try:
        try_fork()
    except Exception as error:
        return f"a fork has failed: {error}"
    names = sorted({thread.name.decode(errors="replace") for thread in threads.lasting()})
    return f"a library has started threads while the suite was loaded: {', '.join(names[: limits.LEFT_TOLD_MAX])}" if names else ""


def of_opened(shared: Iterator[str]) -> str:
    first = next(shared, "")
    return first and f"{first} was opened while the suite was loaded"


def of_threads() -> str:
    others = [thread.name for thread in threading.enumerate() if thread is not threading.current_thread()]
    return f"threads were started while the suite was loaded: {', '.join(others)}" if others else ""


def try_fork():
    pid = fork()
    if pid == 0:
        os._exit(0)
    os.waitpid(pid, 0)


def fork(function=None):
    with warnings.catch_warnings():
        # Whether threads run has been looked at.
        warnings.simplefilter("ignore")
        return (function or os.fork)()


def flush_files(opened) -> None:
    """Each forked process would write buffered data again."""
    if opened.has_files((os.devnull,)):
        Heap.now().flush_files()
        native.flush_files()


def fork_away(seeded, announce):
    """Forks a process that is not this one's child: its parent is who reaps orphans above. True in that process.

    `announce` is called with its id, in the process between the two.
    Python seeds `random` anew in a forked process; if the suite has seeded it, its state is kept instead.
    """
    capture.flush()
    state = random.getstate()
    pid = fork()
    if pid == 0:
        between = os.getpid()
        try:
            if child := fork():
                announce(child)
                os._exit(0)
        except OSError as error:
            os._exit(error.errno or 1)
        waiting = _poll()
        while _getppid() == between:
            # Whoever is told of this process takes it for its child.
            waiting.poll(1)
        if seeded.noted:
            random.setstate(state)
        seeded.differ()
        # Older versions of Python leave the parent's id there.
        getattr(threading.current_thread(), "_set_native_id", bool)()
        return True
    _, status = os.waitpid(pid, 0)
    code = os.waitstatus_to_exitcode(status)
    if code:
        raise OSError(code, os.strerror(code) if code > 0 else f"killed by signal {-code}")
    return False
