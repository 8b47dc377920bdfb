"""Whether the runners begin to load the suite while the template still does, as workers of pytest-xdist do.

Otherwise a suite that cannot be forked takes twice its loading time before the first test.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from muster_pytest import forking, limits

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context
    from muster_pytest.opened import Opened


def is_possible(config: pytest.Config, context: Context) -> bool:
    """Whether the whole run is here, and is likely to need all slots."""
    is_narrow = getattr(config.option, "keyword", "") or getattr(config.option, "lf", False) or any("::" in each for each in config.args)
    return context.role == "template" and bool(context.collect) and context.only_worker and not (context.alone or is_narrow)


def advice(began: float) -> str:
    """Ends the sentence about a suite that the runners will load only now. Empty if that is quick."""
    seconds = monotonic() - began
    if seconds < limits.BOTTLENECK_S:
        return ""
    return f". If the suite works with pytest-xdist, -- -n auto can save up to {seconds:.0f} s"


class Lookout:
    """Looks for threads and connections while the suite is loaded, but not for each of its files and classes."""

    def __init__(self) -> None:
        self.due = 0.0

    def reason_against_fork(self, opened: Opened) -> str:
        began = monotonic()
        if began < self.due:
            return ""
        # Not shared memory: until the suite is loaded, muster has some of its own.
        found = forking.of_opened(opened.shared_descriptors()) or forking.of_threads()
        self.due = began + limits.EARLY_LOOK_PAUSES * (monotonic() - began)
        return found
