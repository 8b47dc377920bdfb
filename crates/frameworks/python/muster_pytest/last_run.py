"""Corrects what muster concludes from the last run of the same command.

More processes cannot speed up the slowest session fixture. So pytest's cache keeps the time of the tests without it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from muster_pytest import limits

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context

# Rows of a run's id, the seconds of its tests without that fixture, and the seconds of the fixture. Newest last.
KEY = "muster/test_times"


def weigh(config: pytest.Config, context: Context, tests: int) -> None:
    """Call with the number of listed tests, before `context.alone` and `context.test_s` are used."""
    if context.one_slot or not context.last_tests:
        return
    if tests > context.last_tests * limits.LAST_RUN_GROWTH_MAX:
        context.alone, context.test_s = False, 0
    if not context.test_s:
        return
    context.head_start_ms = 0
    for _, tests_s, setup_s in (row for row in rows(config) if row[0] == context.last_run and context.quick_s):
        context.test_s = tests_s
        context.alone |= tests_s <= context.quick_s + setup_s * limits.SETUP_CONTENTION


def remember(config: pytest.Config, context: Context, runners: list[dict[str, Any]]) -> None:
    """Takes the summaries of the `Times` of all runners."""
    setup_s, slowest = max(((seconds, name) for each in runners for name, seconds in each["setups_s"].items()), default=(0, ""))
    if context.quick_s and setup_s >= limits.SETUP_REMEMBERED_S and not context.one_slot and hasattr(config, "cache"):
        tests_s = sum(each["tests_s"] - each["setups_s"].get(slowest, 0) - each["waited_s"] for each in runners)
        config.cache.set(KEY, [*rows(config), [context.run, max(0.0, tests_s), setup_s]][-limits.TIMES_REMEMBERED_MAX :])


def rows(config: pytest.Config) -> list[list[Any]]:
    """Without a cache, or with a damaged one, the time with the fixture counts."""
    found = config.cache.get(KEY, []) if hasattr(config, "cache") else []
    return [row for row in found if isinstance(row, list) and [*map(type, row)] == [str, float, float]] if isinstance(found, list) else []
