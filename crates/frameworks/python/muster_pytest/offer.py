"""A template that cannot be forked offers to run all tests itself, because each runner would have to load the suite again.

muster decides, because it knows the durations of the tests.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

import pytest

from muster_pytest import limits, wire

if TYPE_CHECKING:
    from muster_pytest.environment import Context


def is_possible(context: Context, tests: int) -> bool:
    return context.role == "template" and context.only_worker and 0 < tests <= limits.OFFER_TESTS_MAX


def terms(tests: dict[str, object], context: Context, began: float) -> dict[str, object]:
    skipped = [at for at, test in enumerate(tests.values()) if isinstance(test, pytest.Item) and has_skip_mark(test)]
    return {"load_ms": int((monotonic() - began) * 1000), "slots": context.slots, "skipped": skipped}


def has_skip_mark(test: pytest.Item) -> bool:
    """Conditions that would have to be evaluated do not count."""
    return any(mark.name == "skip" or (mark.name == "skipif" and any(each is True for each in mark.args)) for mark in test.iter_markers())


def is_accepted(connection: wire.Connection) -> bool:
    """muster declines by closing the connection."""
    try:
        return bool(connection.receive().get("type") == "accept")
    except wire.Gone:
        return False
