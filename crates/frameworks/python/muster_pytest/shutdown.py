"""Shortens Python's own exit, which frees every object of the suite: about a tenth of the time of a small suite."""

from __future__ import annotations

import _io
import gc
import sys
from types import GeneratorType

from muster_pytest.heap import Heap

# Finalizers of these modules only close files.
FILE_MODULES = frozenset(("_io", "_pytest.capture"))


def skip_freeing() -> None:
    """Keeps Python from collecting objects if that would only free memory. No file of the suite may be open."""
    if sys.implementation.name != "cpython":
        return
    heap = Heap.now()
    if not has_finalizers(heap):
        # The suite may have opened standard output once more.
        heap.flush_files()
        gc.freeze()


def has_finalizers(heap: Heap) -> bool:
    try:
        kinds = {kind for kind in set(heap.types) if hasattr(kind, "__del__") and not only_closes(kind)}
    except Exception:  # noqa: BLE001 - a metaclass of the suite: nothing is known of its objects.
        return True
    if kinds == {GeneratorType}:
        # A generator expression has no `finally`.
        return any(each.gi_frame and each.gi_code.co_name != "<genexpr>" for each in heap.instances(GeneratorType))
    return bool(kinds)


def only_closes(kind: type) -> bool:
    """Also true for a stream that adds nothing to closing, such as the body of a request in Django."""
    names = ("__del__", "close", "flush")
    return kind.__module__ in FILE_MODULES or all(getattr(kind, name, None) is getattr(_io._IOBase, name) for name in names)
