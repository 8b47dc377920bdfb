"""Whether the runners begin to load the suite while the template still does, as workers of pytest-xdist do.

Otherwise a suite that cannot be forked takes twice its loading time before the first test.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import forking

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context


def is_possible(config: pytest.Config, context: Context) -> bool:
    """Whether the whole run is here, and is likely to need all slots."""
    is_narrow = getattr(config.option, "keyword", "") or getattr(config.option, "lf", False) or any("::" in each for each in config.args)
    return context.role == "template" and bool(context.collect) and context.only_worker and not (context.alone or is_narrow)


def is_wanted(processes: object, context: Context, began: float) -> bool:
    """`processes` is the value of `-n`. Without it, loading in several processes at once may never have been tried."""
    return bool(processes) and not forking.is_quicker_alone(context, began)
