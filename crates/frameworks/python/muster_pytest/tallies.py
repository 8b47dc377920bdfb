"""Lists of tests that a worker hands to its controller at the end. What a check repeats must not be in them twice.

The entries stay until the session ends, because later tests may need them.
"""

from __future__ import annotations

import re
import sys
from collections import deque
from itertools import islice
from time import monotonic as _monotonic
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import gathering, limits, records, state, unaware

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# These would take the snapshots of repeated tests for unused.
SPARED = frozenset(("inline_snapshot", "syrupy"))
SEPARATORS = r"[\s,;|]+|: "


def parts_of(value: Any) -> Iterable[object]:
    """Runs no code of the suite."""
    kind = type(value)
    if issubclass(kind, dict):
        return [*dict.values(value)]
    if issubclass(kind, tuple):
        return tuple.__iter__(value)
    if issubclass(kind, list):
        return list.__iter__(value)
    return [*(vars(value) if kind is ModuleType else state.space_of(value) if issubclass(kind, type) else state.fields_of(value)).values()]


def is_about(entry: Any, names: set[str], depth: int = 0) -> bool:
    """Other entries may be things to clean up, such as processes."""
    if issubclass(type(entry), (pytest.TestReport, pytest.Item)):
        return entry.nodeid in names
    if type(entry) is str:
        return not names.isdisjoint((entry, *re.split(SEPARATORS, entry), *re.findall(r"::(\w+)", entry)))
    parts = islice(parts_of(entry), limits.TALLY_FIELDS_MAX if depth < limits.TALLY_ENTRY_DEPTH_MAX else 0)
    return any(is_about(part, names, depth + 1) for part in parts)


def module_of(value: Any) -> str:
    if type(value) is ModuleType:
        return str(vars(value).get("__name__"))
    return str(state.space_of(value if issubclass(type(value), type) else type(value)).get("__module__"))


def session_fixtures(session: pytest.Session) -> list[Any]:
    """Those that are set up."""
    return [fixture for _, fixture in records.fixtures(session.items) if fixture.scope == "session" and fixture.cached_result]


def lists_of(session: pytest.Session) -> Iterator[list[object]]:
    """Those of the suite's hooks and session fixtures, and of installed plugins that sum up."""
    config = session.config
    packages = {unaware.package_of(end) for _, end in unaware.implementations(config, gathering.ENDS)} - SPARED

    def counts(value: object) -> bool:
        module = module_of(value)
        is_own = state.is_own_module(value if type(value) is ModuleType else sys.modules.get(module))
        return is_own or module.partition(".")[0] in packages

    values = (fixture.cached_result[0] for fixture in session_fixtures(session))
    roots: list[Any] = [*config.pluginmanager.get_plugins(), *values, vars(config), vars(session), config.stash._storage]
    waiting = deque((root, 0) for root in roots)
    seen: set[int] = set()
    while waiting and len(seen) < limits.TALLY_OBJECTS_MAX:
        value, depth = waiting.popleft()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if issubclass(type(value), list):
            yield value
        elif depth < limits.TALLY_DEPTH_MAX and (issubclass(type(value), dict) or counts(value)):
            waiting.extend((part, depth + 1) for part in (*parts_of(value), type(value)))


class Tallies:
    """One for each runner."""

    def __init__(self, runner: Any) -> None:
        self.runner = runner
        self.lists: list[list[object]] = []
        self.next_search, self.is_complete = 0.0, False
        # By their ids. The lists are kept, so that no other object gets one of those.
        self.lengths: dict[int, tuple[list[object], int]] = {}
        self.surplus: list[tuple[list[object], int, object]] = []
        # The test in flight, if this is its check and another attempt has its entries already.
        self.checked: pytest.Item | None = None

    def search(self) -> None:
        began = _monotonic()
        self.lists = [*lists_of(self.runner.session)]
        self.next_search = began + (_monotonic() - began) * limits.TALLY_SEARCH_PAUSES

    def begin(self, checked: pytest.Item | None = None) -> None:
        # A session of its own reports only what it has run itself. With many checks, most use the lists that are known.
        self.is_complete = not self.runner.is_whole and _monotonic() >= self.next_search
        if self.is_complete:
            self.search()
        self.checked, self.lengths = checked, {id(each): (each, len(each)) for each in self.lists}

    def end(self, tests: list[pytest.Item]) -> None:
        """What these have added since `begin` does not count."""
        names = {name for test in tests for name in (test.nodeid, test.name, getattr(test, "originalname", test.name))}
        if self.is_complete:
            # Then the lists that it finds now are new.
            self.search()
        for each in self.lists:
            first = self.lengths.get(id(each), (each, 0))[1]
            self.surplus += [(each, index, entry) for index, entry in enumerate(each[first:], first) if is_about(entry, names)]

    def end_repeats(self, tests: list[pytest.Item]) -> None:
        is_first = not self.surplus
        self.end(tests)
        # Their teardowns may write the lists.
        for fixture in session_fixtures(self.runner.session) if is_first and self.surplus else ():
            fixture.addfinalizer(self.drop)

    def end_check(self) -> None:
        """Call after each test. A check that passes is news, so its entries stay."""
        checked, self.checked = self.checked, None
        if checked is not None and checked is self.runner.item and not all(report.passed for report in self.runner.reports):
            self.end([checked])

    def drop(self) -> None:
        checked = self.checked
        self.end_check()
        while self.surplus:
            each, index, entry = self.surplus.pop()
            if index < len(each) and each[index] is entry:
                del each[index]
        if checked is not None:
            # This is its teardown, and more entries may follow.
            self.begin(checked)
