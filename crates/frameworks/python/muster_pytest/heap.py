"""Finds objects by their type. A pass over all objects is slow, so there are few."""

from __future__ import annotations

import _io
import io
from itertools import compress, count, repeat
from typing import Any

from muster_pytest import frozen

# Files that keep what is written to them for a while.
BUFFERED = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)


class Heap:
    """Objects that the garbage collector knows, except for the frozen ones."""

    def __init__(self, objects: list[Any]) -> None:
        self.objects = objects
        self.types = list(map(type, objects))

    @classmethod
    def now(cls) -> Heap:
        # A heap among its own objects would be a cycle. Each forked process would free it, and so copy every page.
        return cls(frozen.get_objects())

    def instances(self, kind: type | tuple[type, ...]) -> list[Any]:
        # This loop runs in C, and touches only the types.
        return [self.objects[at] for at in compress(count(), map(issubclass, self.types, repeat(kind)))]

    def flush_files(self) -> None:
        """A forked process would write buffered data again, and one that ends without Python's own end would lose it."""
        for file in self.instances(_io._IOBase):
            if issubclass(type(file), BUFFERED):
                try:
                    file.flush()
                except (OSError, ValueError):
                    # Closed, or only read.
                    continue
