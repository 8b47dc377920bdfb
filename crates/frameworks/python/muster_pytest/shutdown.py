"""Shortens Python's own exit, which frees every object of the suite: about a tenth of the time of a small suite."""

from __future__ import annotations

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
        kinds = {kind for kind in set(heap.types) if hasattr(kind, "__del__") and kind.__module__ not in FILE_MODULES}
    except Exception:  # noqa: BLE001 - a metaclass of the suite: nothing is known of its objects.
        return True
    if kinds == {GeneratorType}:
        return any(generator.gi_frame for generator in heap.instances(GeneratorType))
    return bool(kinds)
