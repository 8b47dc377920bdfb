"""Groups of tests by the suite's own scheduler for pytest-xdist."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from muster_pytest import options, scopes

if TYPE_CHECKING:
    import pytest


class SilentLog:
    """In place of the debug log, whose class differs between versions of pytest-xdist."""

    def __getattr__(self, _name: str) -> SilentLog:
        return self

    def __call__(self, *_words: object) -> None:
        pass


def groups(session: pytest.Session, wishes: options.Wishes) -> dict[pytest.Item, str]:
    """The scope of each test that shares it with others. Empty unless pytest-xdist would ask such a scheduler."""
    config = session.config
    if not (wishes.processes and options.has_xdist(config) and config.hook.pytest_xdist_make_scheduler.get_hookimpls()):
        return {}
    scheduler = make(config, wishes)
    wishes.has_scheduler = scheduler is not None
    scope_of = getattr(scheduler, "_split_scope", None)
    if scope_of is None:
        if scheduler is not None:
            wishes.ignore("pytest_xdist_make_scheduler")
        return {}

    def name(item: pytest.Item) -> str:
        mark = wishes.dist == "loadgroup" and scopes.group(item)
        return f"{item.nodeid}@{mark}" if mark else item.nodeid

    found = {item: f"scope {scope_of(name(item))}" for item in session.items}
    sizes = Counter(found.values())
    # The scheduler replaces that mode.
    wishes.dist = ""
    return {item: scope for item, scope in found.items() if sizes[scope] > 1}


def make(config: pytest.Config, wishes: options.Wishes) -> object:
    """Calls the hook with the options of a controller of pytest-xdist."""
    count = wishes.processes if isinstance(wishes.processes, int) else 2
    expected = {"numprocesses": count, "tx": ["popen"] * count, "dist": wishes.dist or "load"}
    before = {name: vars(config.option)[name] for name in expected}
    vars(config.option).update(expected)
    try:
        return config.hook.pytest_xdist_make_scheduler(config=config, log=SilentLog())
    finally:
        vars(config.option).update(before)
