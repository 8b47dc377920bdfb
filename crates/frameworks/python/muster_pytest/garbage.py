"""Saves repeated garbage collections at the end of pytest.

pytest collects several times there, to find errors in finalizers. Each full collection walks the whole suite, and would do so
in every runner and once more in the template.
"""

from __future__ import annotations

import gc
import sys
import warnings
from typing import Any

ALL, YOUNG = 2, 1


def collect_until_clean(iterations: int = 5) -> None:
    for _ in range(iterations):
        if not gc.collect():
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
        gc.collect(next(generations, YOUNG))

    module.gc_collect_harder = collect
