"""pytest may leave a class, file or package and return to it, as with `--ff` or a random order. Its fixtures are then set up anew.

A runner may have the tests before and after such a gap, and none of those in it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from _pytest.nodes import Node

    from muster_pytest.runner import Runner


def prefix_of(node: Node) -> str:
    """How the names of its tests begin."""
    return node.nodeid + ("/" if isinstance(node, pytest.Package) else "::")


def next_item(runner: Runner, following: pytest.Item | None, name: str) -> pytest.Item | None:
    """`nextitem` for the test in flight, if `following` runs next under this name: a test of the gap that ends what they share."""
    sequence = runner.checks.sequence
    first, last = sorted((sequence.last, sequence.positions.get(name, -1)))
    if last - first < 2 or first < 0 or runner.context.independent or not isinstance(following, pytest.Item):
        return following
    in_flight = runner.tests[sequence.names[sequence.last]].nodeid
    for node in following.listchain():
        start = prefix_of(node)
        if isinstance(node, (pytest.Package, pytest.File, pytest.Class)) and in_flight.startswith(start):
            gap = (runner.tests[each] for each in sequence.names[first + 1 : last] if not each.startswith(start))
            if outside := next((test for test in gap if isinstance(test, pytest.Item) and not test.nodeid.startswith(start)), None):
                return outside
    return following
