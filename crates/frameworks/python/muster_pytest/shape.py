"""Finds tests whose names change with each loading, because a parameter is the time, a UUID or a long random number.

Other differences mean that this machine has other tests, which must not get the results of the listed ones.
"""

from __future__ import annotations

import re
import zlib
from functools import cached_property
from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    from collections.abc import Iterable

NUMBER = re.compile(r"[0-9a-fA-F.-]+")


def masked(name: str) -> str:
    function, _, parameters = name.partition("[")
    may_change = sum(map(str.isdigit, parameters)) >= limits.CHANGING_DIGITS_MIN
    return f"{function}[{NUMBER.sub('0', parameters)}" if may_change else name


def of(names: Iterable[str]) -> str:
    """Equal for lists that differ only in such numbers."""
    return f"{zlib.crc32(chr(0).join(map(masked, names)).encode()):08x}"


class Names:
    """`listed` is the shape of the run's list; empty if the positions of its tests are not known."""

    def __init__(self, tests: Iterable[str], listed: str) -> None:
        self.tests = tests
        self.listed = listed

    @cached_property
    def by_position(self) -> list[str]:
        return list(self.tests) if self.listed and self.listed == of(self.tests) else []

    def own(self, name: str, position: int) -> str:
        """The name that a listed test has in this process."""
        same = self.by_position[position : position + 1]
        return same[0] if same and masked(same[0]) == masked(name) else name
