"""Installed plugins that only take reports, and know nothing of workers.

The template gives them all reports. If runners did so too, a plugin that writes at once would record each test twice.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from muster_pytest import anew, attempts, gathering, recorders, unaware

if TYPE_CHECKING:
    import pytest

# Signs that a plugin is needed where the tests run.
TAKING_PART = re.compile(rb"fixture|runtest_log(start|finish)|should(stop|fail)|\bexit\(|\.(outcome|longrepr|wasxfail) *=[^=]")


def packages(config: pytest.Config) -> set[str]:
    taking = {unaware.package_of(function) for _, function in unaware.implementations(config, recorders.HOOKS)}
    watching = {unaware.package_of(function) for _, function in unaware.implementations(config, unaware.WATCHING if taking else ())}
    return {package for package in taking - watching if not (unaware.mentions_workers(package) or unaware.mentions(package, TAKING_PART))}


def leave_to_template(config: pytest.Config, is_forked: bool) -> None:
    """Call in a runner. It still ends what a plugin has begun in this very process."""
    found = packages(config)
    if not found:
        return
    ended = found - anew.asking_packages(config) if is_forked else set()
    for names, silent in ((recorders.HOOKS, found), (gathering.ENDS, ended)):
        for hook in (hook for name in names for hook in getattr(config.hook, name).get_hookimpls()):
            function = gathering.unwrap(hook.function)
            if function is not None and unaware.package_of(function) in silent:
                attempts.silence(hook)
