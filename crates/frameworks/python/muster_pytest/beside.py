"""What plugins keep beside a report rather than in it: in a dictionary with weak keys, as pytest-bdd does for its scenarios.

Such a value would stay in the process of the test. It is carried with the report, and kept beside the one made from it.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

if TYPE_CHECKING:
    import pytest

# Module and name of such a dictionary, and the value.
Kept = tuple[str, str, object]


def registries(config: pytest.Config) -> list[tuple[str, str, WeakKeyDictionary]]:
    """Those of the plugins that have a say in reports."""
    makers = config.hook.pytest_runtest_makereport.get_hookimpls()
    packages = {(hook.function.__module__ or "").partition(".")[0] for hook in makers} - {"_pytest", "muster_pytest", ""}
    found: dict[int, tuple[str, str, WeakKeyDictionary]] = {}
    for name, module in list(sys.modules.items()) if packages else ():
        if name.partition(".")[0] in packages:
            for key, value in vars(module).items():
                if type(value) is WeakKeyDictionary:
                    found.setdefault(id(value), (name, key, value))
    return list(found.values())


def of(report: pytest.TestReport, known: list[tuple[str, str, WeakKeyDictionary]]) -> list[Kept]:
    # The report of a subtest cannot be a key.
    known = known if type(report).__hash__ is not None else []
    return [(module, name, registry[report]) for module, name, registry in known if report in registry]


def restore(report: pytest.TestReport, kept: list[Kept]) -> None:
    for module, name, value in kept:
        getattr(sys.modules[module], name)[report] = value
