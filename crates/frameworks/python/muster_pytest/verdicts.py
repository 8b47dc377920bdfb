"""Last hooks of the suite that may fail the run because of what tests have done in their process.

The template has run no test, so such a hook would find nothing there, and the run would be green.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from muster_pytest import environment, gathering

if TYPE_CHECKING:
    import pytest

# Attributes of the session by which a hook fails the run.
VERDICTS = frozenset(("exitstatus", "testsfailed"))
# Names that a hook mentions together, and what it then looks at.
TRACES = (
    ({"threading", "enumerate"}, "the threads"),
    ({"active_count"}, "the threads"),
    ({"active_children"}, "the child processes"),
    ({"Process", "children"}, "the child processes"),
    ({"sys", "modules"}, "the imported modules"),
    ({"getbasetemp"}, "the temporary files"),
)


def reason(session: pytest.Session) -> str:
    """In one line; empty if there is no such hook. One that only asks whether it is in a worker counts, too."""
    for hook in session.config.hook.pytest_sessionfinish.get_hookimpls():
        end = gathering.unwrap(hook.function)
        if end is None or environment.installed(end.__code__.co_filename):
            continue
        functions = gathering.Functions(hook.plugin, end.__globals__)
        codes = [functions.functions[name] for name in functions.reached(["pytest_sessionfinish"])]
        names = {name for code in codes for name in gathering.names_in(code)}
        if "workeroutput" in names or all(VERDICTS.isdisjoint(gathering.stored_in(code)) for code in codes):
            continue
        place = f"pytest_sessionfinish in {os.path.basename(end.__code__.co_filename)}"
        if traces := next((what for signs, what in TRACES if signs <= names), ""):
            return f"{place} may fail the run because of {traces} that tests leave"
        if name := functions.gathered(session):
            return f"{place} uses {name}, which is filled while tests run"
    return ""
