"""Finds tests whose names change with each loading, because a parameter is the time, a UUID, a long random number or a path.

Other differences mean that this machine has other tests, which must not get the results of the listed ones.
"""

from __future__ import annotations

import re
import zlib
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable

    from muster_pytest.moved import Move

NUMBER = re.compile(r"[0-9a-fA-F.-]+")


def masked(name: str) -> str:
    function, _, parameters = name.partition("[")
    may_change = sum(map(str.isdigit, parameters)) >= limits.CHANGING_DIGITS_MIN
    return f"{function}[{NUMBER.sub('0', parameters)}" if may_change else name


def of(names: Iterable[str]) -> str:
    """Equal for lists that differ only in such numbers."""
    return f"{zlib.crc32(chr(0).join(map(masked, names)).encode()):08x}"


class Listed(NamedTuple):
    """What is known of the run's list."""

    # Empty if the positions of its tests are not known.
    shape: str
    move: Move


class Names:
    def __init__(self, tests: Iterable[str], listed: Listed) -> None:
        self.tests = tests
        self.shape, self.move = listed

    @cached_property
    def by_original(self) -> dict[str, str]:
        return {self.move.original_name(name): name for name in self.tests} if self.move else {}

    @cached_property
    def by_position(self) -> list[str]:
        # A list that was made on a worker may have the paths of a copy.
        is_same = self.shape and self.shape in (of(self.tests), of(map(self.move.original_name, self.tests)))
        return list(self.tests) if is_same else []

    def own(self, name: str, position: int) -> str:
        """The name that a listed test has in this process."""
        if name in self.by_original:
            return self.by_original[name]
        same = self.by_position[position : position + 1]
        return same[0] if same and masked(name) in (masked(same[0]), masked(self.move.original_name(same[0]))) else name
