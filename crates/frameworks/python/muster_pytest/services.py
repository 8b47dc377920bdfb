"""Plugins that send each test to a service, such as Datadog or ReportPortal, from the process that runs it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from muster_pytest import child, nodes
from muster_pytest.unaware import package_of

if TYPE_CHECKING:
    import pytest
    from pluggy import HookImpl

    from muster_pytest.environment import Context

PACKAGES = frozenset(("_logfire_sdk", "ddtrace", "logfire", "pytest_mergify", "pytest_opentelemetry", "pytest_reportportal", "qase"))


def hooks(config: pytest.Config) -> list[HookImpl]:
    # Before pytest 9, `config.hook` is a proxy that has only those used so far.
    callers = vars(config.pluginmanager.hook).values()
    return [hook for caller in callers for hook in caller.get_hookimpls() if package_of(hook.function) in PACKAGES]


def before_collection(config: pytest.Config, context: Context) -> None:
    """ReportPortal pickles its state for the workers, which fails once that has the tests."""
    for hook in child.own_implementations(config, "pytest_configure_node"):
        if package_of(hook.function) == "pytest_reportportal" and context.role == "template" and not context.alone:
            identity = child.identity(config, context)
            early = nodes.Node(config, dict(identity))
            child.call(hook, node=early)
            added = {key: value for key, value in early.workerinput.items() if key not in identity}
            hook.function = lambda node, added=added: node.workerinput.update(added)  # type: ignore[misc]
