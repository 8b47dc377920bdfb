"""Whether a new process can replace this runner, without a cost that a user would notice."""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import limits

if TYPE_CHECKING:
    import pytest

    from muster_pytest.following import Idle


class Setups:
    """What a runner has set up for its whole session."""

    def __init__(self, idle: Idle) -> None:
        self.idle = idle
        self.seconds = 0.0
        self.have_teardown = False

    def add(self, seconds: float, fixture: pytest.FixtureDef[object] | None = None) -> None:
        self.seconds += seconds
        if fixture is not None and not self.idle.gives_nothing_back(fixture):
            self.have_teardown = True

    def keep_process(self) -> bool:
        """Suites count on one teardown for each worker, as with pytest-xdist."""
        return self.have_teardown or self.seconds > limits.SETUPS_REPEATED_S
