"""Notices slow work that each process does on first use, such as a cached function that loads a model."""

from __future__ import annotations

from typing import TYPE_CHECKING
from zlib import crc32

from muster_pytest import limits

if TYPE_CHECKING:
    from muster_pytest.scoreboard import Scoreboard

# In the scoreboard's traces, this value and all above it stand for the global that a slow test has filled.
FIRST_MARK = 2


class WarmUp:
    """One for each runner. It knows only its first slow test that has filled a global."""

    def __init__(self, board: Scoreboard) -> None:
        self.board = board
        self.mark, self.seconds = 0, 0.0
        self.others, self.others_s = 0, 0.0

    def note(self, position: int, filled: list[str], seconds: float) -> None:
        """Call after a test, with the names of the globals that it has filled."""
        if filled and not self.mark and seconds > limits.SETUPS_REPEATED_S:
            self.mark, self.seconds = FIRST_MARK + crc32(ascii(filled[0]).encode()) % (256 - FIRST_MARK), seconds
            self.board.traces[position] = self.mark
        else:
            self.others, self.others_s = self.others + 1, self.others_s + seconds

    def is_repeated(self) -> bool:
        """Whether that test was far slower than the others here, and another process was slow to fill the same global."""
        if not (self.mark and self.others):
            return False
        usual_s = limits.WARM_UP_TIMES * self.others_s / self.others
        return self.seconds - usual_s > limits.SETUPS_REPEATED_S and bytes(self.board.traces).count(self.mark) > 1
