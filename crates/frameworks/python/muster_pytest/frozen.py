"""Keeps the garbage collector away from the modules of pytest and muster, until the suite could notice that.

They have most objects of a small suite, and stay to the end. Each full collection would walk them, and copy their pages in a runner.
Objects of the suite and of its plugins are never frozen.
"""

from __future__ import annotations

import gc
import sys
from typing import Any

# These functions would show that objects are frozen. Looking one up thaws all.
REVEALING = ("collect", "get_objects", "get_referrers", "freeze", "unfreeze", "get_freeze_count")
# For muster itself: they thaw nothing.
collect, get_objects = gc.collect, gc.get_objects

_space = vars(gc)
_originals = {name: _space[name] for name in REVEALING if name in _space}


def freeze() -> None:
    """Call before any plugin is loaded."""
    if sys.implementation.name != "cpython":
        return
    gc.freeze()
    for name in _originals:
        del _space[name]
    _space.update(__getattr__=look_up, __dir__=names)


def thaw() -> None:
    """Leaves the module `gc` as it was."""
    if _space.get("__getattr__") is not look_up:
        return
    _originals["unfreeze"]()
    for name, function in _originals.items():
        # The suite may have put its own there.
        _space.setdefault(name, function)
    for name in ("__getattr__", "__dir__"):
        _space.pop(name, None)


def look_up(name: str) -> Any:
    # `from gc import *` asks for `__all__` first.
    if name in _originals or name == "__all__":
        thaw()
    if name in _space:
        return _space[name]
    raise AttributeError(f"module 'gc' has no attribute {name!r}")


def names() -> list[str]:
    thaw()
    return list(_space)
