"""The whole suite in the process that has loaded it, as pytest itself runs it: no fork, no worker, one session."""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import capture, child
from muster_pytest.runner import Runner

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context
    from muster_pytest.wire import Connection


class NoJournal:
    """Pytest and its plugins see every report as it is made: nothing is left to anybody."""

    def begin(self, name: str) -> None:
        pass

    def end(self) -> None:
        pass

    def keep(self, item: pytest.Item, reports: list[pytest.TestReport]) -> None:
        pass

    def keep_warning(self, warning: object, when: str, nodeid: str, location: object) -> None:
        pass


class WholeSession(Runner):
    """Executes tests in pytest's own session."""

    def __init__(
        self, session: pytest.Session, context: Context, tests: dict[str, pytest.Item], connection: Connection
    ) -> None:
        super().__init__(session, context, tests, NoJournal())
        self.connection = connection
        # Those of the suite itself: Python waits for them when it exits.
        self.output = capture.Moved(session.config, context.stdio)
        capture.write_through()
        self.guard(child.show_stacks(session.config))

    def new_sequence(self) -> None:
        return None

    def serve(self) -> None:
        super().serve()
        # What pytest prints at its end is not a test's.
        self.output.restore()

    def ended_by_pytest(self) -> None:
        """Raises what pytest's own loop raises where a plugin, or an option, has ended the session."""
        if self.session.shouldfail:
            raise self.session.Failed(self.session.shouldfail)
        if self.session.shouldstop:
            raise self.session.Interrupted(self.session.shouldstop)
