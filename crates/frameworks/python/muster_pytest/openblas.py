"""Sets the number of threads of OpenBLAS. numpy, scipy and others each bring their own copy of it."""

from __future__ import annotations

import io
import os
import re
import sys
from typing import Any

_FileIO, _modules = io.FileIO, sys.modules
PATH = re.compile(rb" (/.*openblas[^/\n]*)$", re.MULTILINE)
SYMBOLS = ("scipy_openblas_{}64_", "scipy_openblas_{}", "openblas_{}64_", "openblas_{}")
# Of `get_parallel`. A build for OpenMP would change the threads of all code that uses OpenMP.
OWN_THREADS = 1
HAS_POOL = "blas_server_avail"


class Library:
    def __init__(self, get: Any, put: Any, has_pool: object) -> None:
        """`has_pool` is a variable of the library. After a fork, it is false until an operation is large enough for threads."""
        self.get, self.put, self.has_pool = get, put, has_pool
        # What it would have in pytest, and what it was given last.
        self.wanted = self.given = get()

    def limit(self, most: int, may_grow: bool) -> bool:
        """Returns whether it now has fewer threads than in pytest."""
        if not self.has_pool:
            return False
        if self.get() != self.given:
            self.wanted = self.given = self.get()
        count = min(self.wanted if may_grow else self.given, most)
        if count != self.given:
            self.put(count)
            self.given = count
        return bool(count < self.wanted)


def open_loaded(path: bytes) -> Library | None:
    """None if its threads cannot be set."""
    # numpy has imported it, and a signal handler must import nothing.
    ctypes: Any = _modules.get("ctypes")
    try:
        handle = ctypes and ctypes.CDLL(os.fsdecode(path), os.RTLD_NOLOAD)
    except OSError:
        return None
    for symbol in SYMBOLS:
        kind, get, put = (getattr(handle, symbol.format(name), None) for name in ("get_parallel", "get_num_threads", "set_num_threads"))
        if kind and get and put and kind() == OWN_THREADS:
            return Library(get, put, ctypes.c_int.in_dll(handle, HAS_POOL) if hasattr(handle, HAS_POOL) else True)
    return None


class Libraries:
    def __init__(self) -> None:
        self.by_path: dict[bytes, Library | None] = {}
        self.modules = 0

    def loaded(self) -> list[Library]:
        if self.modules != len(_modules):
            with _FileIO("/proc/self/maps") as file:
                lines = [line for line in file.readall().splitlines() if b"openblas" in line]
            for path in set(PATH.findall(b"\n".join(lines))) - self.by_path.keys():
                self.by_path[path] = open_loaded(path)
            self.modules = len(_modules)
        return [*filter(None, self.by_path.values())]
