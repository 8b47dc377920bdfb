"""Saves garbage collections while the suite is loaded, and at the end of pytest.

pytest collects several times at its end, to find errors in finalizers. Each full collection walks the whole suite, and would
do so in every runner and once more in the template.
"""

from __future__ import annotations

import gc
import sys
import warnings
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from muster_pytest import frozen, limits

if TYPE_CHECKING:
    from collections.abc import Iterator

ALL, YOUNG = 2, 1


class Loading:
    """Collects rarely while the suite is loaded, which makes many objects and little garbage. The suite sees the usual thresholds."""

    def __init__(self) -> None:
        self.usual: tuple[int, ...] | None = None

    def start(self) -> None:
        if sys.implementation.name != "cpython":
            return
        self.get, self.set = gc.get_threshold, gc.set_threshold
        usual = self.get()
        if 0 < usual[0] < limits.LOADING_OBJECTS:
            self.usual = usual
            self.set(limits.LOADING_OBJECTS)
            vars(gc).update(get_threshold=self.get_threshold, set_threshold=self.set_threshold)

    def get_threshold(self) -> tuple[int, ...]:
        return self.usual or self.get()

    def set_threshold(self, *thresholds: int) -> None:
        self.stop()
        self.set(*thresholds)

    def stop(self, generation: int | None = None) -> None:
        """Collects this generation first, so that no test is blamed for an error in a finalizer of the loading's garbage."""
        if generation == ALL or (generation is not None and self.usual is not None and gc.isenabled()):
            frozen.collect(generation)
        if self.usual is not None:
            self.set(*self.usual)
            self.usual = None
            for name, original in (("get_threshold", self.get), ("set_threshold", self.set)):
                # The suite may have replaced it for good.
                if getattr(gc, name) == getattr(self, name):
                    setattr(gc, name, original)


@contextmanager
def paused() -> Iterator[None]:
    """For making many objects that all stay."""
    collects = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if collects:
            gc.enable()


def collect_until_clean(iterations: int = 5) -> None:
    for _ in range(iterations):
        if not frozen.collect():
            return


def spare_collections(ran_tests: bool, exact: bool) -> None:
    """Call after the last test. A runner keeps one full collection, unless it is `exact` or what they find can fail the run."""
    module: Any = sys.modules.get("_pytest.unraisableexception")
    if not hasattr(module, "gc_collect_harder") or sys.implementation.name != "cpython":
        return
    if exact or (ran_tests and any(action == "error" for action, *_ in warnings.filters)):
        module.gc_collect_harder = collect_until_clean
        return
    # The template had a full collection before it was forked.
    generations = iter([ALL] if ran_tests else [])

    def collect(*_: object) -> None:
        frozen.collect(next(generations, YOUNG))

    module.gc_collect_harder = collect
