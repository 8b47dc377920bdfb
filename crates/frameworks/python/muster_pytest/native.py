"""What compiled libraries write when their process exits: coverage of gcov or LLVM, and buffered files.

Runners usually skip the exit handlers of C. Inherited ones could wait for threads that only the template has.
"""

from __future__ import annotations

import contextlib
import mmap
import os
import re
import struct
import sys
from functools import cache
from typing import Any

# Tests may replace this.
_open = open
# The path in a line of /proc/self/maps, if it is the code of a library.
LIBRARY = re.compile(rb" r-xp [^/\n]*(/.*\.so[.\d]*)\n")
OF_SYSTEM = re.compile(rb"^(/usr)?/lib(64)?/|/lib-dynload/|/libpy(thon|py)3")
# Of a 64-bit little-endian ELF file: its first bytes; the offset, number and names of its sections; type, offset, size and link of one.
ELF, HEADER, SECTION = b"\x7fELF\2\1", struct.Struct("<40xQ12xHH"), struct.Struct("<4xI16xQQI20x")
DYNAMIC_SYMBOLS = 11


def libraries() -> list[bytes]:
    """The loaded ones that belong neither to the system nor to Python. Empty without /proc."""
    try:
        with _open("/proc/self/maps", "rb") as file:
            return [path for path in LIBRARY.findall(file.read()) if not OF_SYSTEM.search(path)]
    except OSError:
        return []


def measured() -> str:
    """The name of a loaded library that measures its coverage; empty if there is none."""
    return os.fsdecode(next(filter(is_instrumented, libraries()), b"")).rpartition("/")[2]


@cache
def is_instrumented(path: bytes) -> bool:
    """Reads only the names of sections and of exported symbols, because libraries can be huge."""
    try:
        with _open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            if data[: len(ELF)] != ELF:
                return False
            start, count, names = HEADER.unpack_from(data)
            sections = [*SECTION.iter_unpack(data[start : start + count * SECTION.size])]
            wanted = [(sections[names], b"__llvm_prf_cnts")]
            # Ordinary libraries, such as that of pyarrow, have weak references to other symbols of gcov.
            wanted += [(sections[link], b"__gcov_master") for kind, _, _, link in sections if kind == DYNAMIC_SYMBOLS]
            return any(word in data[offset : offset + size] for (_, offset, size, _), word in wanted)
    except (OSError, ValueError, IndexError, struct.error):
        # It is gone, or has no sections.
        return False


def libc() -> Any:
    import ctypes

    # Destructors of C++ may use objects of Python, so the GIL stays held.
    return getattr(ctypes, "PyDLL", ctypes.CDLL)(None)


def flush_files() -> None:
    if "ctypes" in sys.modules or libraries():
        # Some builds of Python lack ctypes.
        with contextlib.suppress(ImportError, OSError):
            libc().fflush(None)


def exit_if_measured(code: int) -> None:
    """Ends the process through the exit handlers of C, if one of them writes coverage."""
    if measured():
        libc().exit(code)
