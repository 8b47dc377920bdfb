"""Finds a test that leaves the working directory changed. In pytest the later tests suffer from that, but not in other processes."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

from muster_pytest.outcome import first_line

if TYPE_CHECKING:
    # The position of the last test that ended in the original directory, and the position and name of the test that left it.
    Summary = tuple[int, tuple[int, str] | None]

_getcwd = os.getcwd


def current() -> str:
    """Empty if the directory was deleted."""
    try:
        return _getcwd()
    except OSError:
        return ""


class WorkDir:
    """The working directory of one runner."""

    def __init__(self) -> None:
        self.original = current()
        self.last_unchanged = -1
        self.changer: tuple[int, str] | None = None

    def after_test(self, position: int, nodeid: str) -> None:
        if current() == self.original:
            self.last_unchanged, self.changer = max(self.last_unchanged, position), None
        elif self.changer is None:
            self.changer = (position, nodeid)

    def summary(self) -> Summary:
        """Call after the last teardown, because a fixture may change back."""
        return self.last_unchanged, None if current() == self.original else self.changer


def tell(summaries: list[Summary]) -> None:
    """Takes the summaries of all runners."""
    first = min((changer for _, changer in summaries if changer), default=None)
    if first and any(last_unchanged > first[0] for last_unchanged, _ in summaries):
        sys.stderr.write(
            f"muster: {first_line(first[1])} does not restore the working directory.\n"
            "        Later tests may pass here and fail in pytest. Use monkeypatch.chdir, or check with --slots 1.\n"
        )
