"""Last hooks and teardowns of the suite that may fail the run because of what tests have done in their process.

The template has run no test, so such a hook would find nothing there, and the run would be green.
"""

from __future__ import annotations

import dis
import inspect
import os
from typing import TYPE_CHECKING

from muster_pytest import environment, gathering, records

if TYPE_CHECKING:
    import pytest

# Attributes of the session by which a hook fails the run.
VERDICTS = frozenset(("exitstatus", "testsfailed"))
# Other ways to fail it. pytest rewrites `assert` to code that names `AssertionError`.
FAILING = frozenset(("AssertionError", "exit", "fail"))
# Names that a hook mentions together, and what it then looks at.
TRACES = (
    ({"threading", "enumerate"}, "the threads"),
    ({"active_count"}, "the threads"),
    ({"active_children"}, "the child processes"),
    ({"Process", "children"}, "the child processes"),
    ({"sys", "modules"}, "the imported modules"),
    ({"ru_maxrss"}, "the memory"),
    ({"memory_info"}, "the memory"),
)
# A fixture is more likely to look at files of its own.
TRACES_FOR_HOOKS = (*TRACES, ({"getbasetemp"}, "the temporary files"))


def reason(session: pytest.Session) -> str:
    """In one line; empty if there is no such code."""
    return of_hooks(session) or of_fixtures(session.items)


def of_fixtures(items: list[pytest.Item]) -> str:
    for _, definition in records.fixtures(items):
        function = gathering.unwrap(definition.func) if definition.scope == "session" else None
        if function is None or not inspect.isgeneratorfunction(function) or FAILING.isdisjoint(function.__code__.co_names):
            continue
        steps = [*dis.get_instructions(function)] if gathering.is_own(function) else []
        pause = next((at for at, step in enumerate(steps) if step.opname == "YIELD_VALUE"), 0)
        names = {step.argval for step in steps[pause:] if type(step.argval) is str}
        if not FAILING.isdisjoint(names) and (traces := next((what for signs, what in TRACES if signs <= names), "")):
            return f"the fixture {definition.argname} may fail the run because of {traces} that tests leave"
    return ""


def of_hooks(session: pytest.Session) -> str:
    """One that only asks whether it is in a worker counts, too."""
    for hook in session.config.hook.pytest_sessionfinish.get_hookimpls():
        end = gathering.unwrap(hook.function)
        if end is None or environment.installed(end.__code__.co_filename):
            continue
        functions = gathering.Functions(hook.plugin, end)
        codes = [functions.functions[name] for name in functions.reached(["pytest_sessionfinish"])]
        names = {name for code in codes for name in gathering.names_in(code)}
        stores_verdict = not all(VERDICTS.isdisjoint(gathering.stored_in(code)) for code in codes)
        if "workeroutput" in names or not (stores_verdict or names & FAILING):
            continue
        place = f"pytest_sessionfinish in {os.path.basename(end.__code__.co_filename)}"
        if traces := next((what for signs, what in TRACES_FOR_HOOKS if signs <= names), ""):
            return f"{place} may fail the run because of {traces} that tests leave"
        if name := functions.gathered(session):
            return f"{place} uses {name}, which is filled while tests run"
    return ""
