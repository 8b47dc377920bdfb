"""Shortens Python's own exit, which frees every object of the suite: about a tenth of the time of a small suite."""

from __future__ import annotations

import gc
import sys
from itertools import compress, repeat
from operator import is_
from types import GeneratorType

from muster_pytest import opened

# Finalizers of these modules only close files.
FILE_MODULES = frozenset(("_io", "_pytest.capture"))


def skip_freeing() -> None:
    """Keeps Python from collecting objects if that would only free memory. No file of the suite may be open."""
    if sys.implementation.name == "cpython" and not has_finalizers():
        # The suite may have opened standard output once more.
        opened.write_out()
        gc.freeze()


def has_finalizers() -> bool:
    objects = gc.get_objects()
    # These loops run in C, because a suite has hundreds of thousands of objects.
    types = list(map(type, objects))
    try:
        kinds = {kind for kind in set(types) if hasattr(kind, "__del__") and kind.__module__ not in FILE_MODULES}
    except Exception:  # noqa: BLE001 - a metaclass of the suite: nothing is known of its objects.
        return True
    if kinds == {GeneratorType}:
        return any(generator.gi_frame for generator in compress(objects, map(is_, types, repeat(GeneratorType))))
    return bool(kinds)
