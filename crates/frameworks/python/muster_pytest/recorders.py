"""Hooks of the suite that write each report down, or send it somewhere.

The template gets all reports once. If the runners called such a hook too, every test would be recorded twice.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import gathering, records, state

if TYPE_CHECKING:
    import pytest
    from pluggy import HookImpl

HOOKS = ("pytest_runtest_logreport", "pytest_runtest_logstart", "pytest_runtest_logfinish", "pytest_warning_recorded")
RECORDING = (records.WRITING | {"post", "put", "send", "sendall", "urlopen", "execute"}) - {"print", "dumps"}
# With these a hook changes a result or the rest of the run, which it can do only in a runner.
STEERING = frozenset(("outcome", "longrepr", "wasxfail", "shouldstop", "shouldfail"))


def only_records(hook: HookImpl, name: str) -> bool:
    """False also if it shares a variable with fixtures or with hooks that run during tests, such as a browser for screenshots."""
    function = gathering.unwrap(hook.function)
    if function is None or not gathering.is_own(function) or hook.hookwrapper or getattr(hook, "wrapper", False):
        return False
    functions = gathering.Functions(hook.plugin, function.__globals__)
    own = [functions.functions[each] for each in functions.reached([name])]
    others = [functions.functions[each] for each in functions.during_tests()]
    used, used_by_others = ({word for code in codes for word in gathering.names_in(code)} for codes in (own, others))
    stored, stored_by_others = ({word for code in codes for word in gathering.stored_in(code)} for codes in (own, others))
    containers = {word for word in used & used_by_others if issubclass(type(functions.space.get(word)), state.CONTAINERS)}
    is_entangled = containers or used & stored_by_others or stored & (used_by_others | STEERING) or "exit" in used
    return bool(used & RECORDING) and not is_entangled


def leave_to_template(config: pytest.Config) -> None:
    """Call in a runner."""
    for name in HOOKS:
        for hook in getattr(config.hook, name).get_hookimpls():
            if only_records(hook, name):
                hook.function = lambda *_: None
