"""Takes the warnings of tests from a runner to the template. A deprecated call in a loop may give thousands of equal ones."""

from __future__ import annotations

import importlib
import sys
import warnings
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest

Record = dict[str, Any]
# Their `pytest_warning_recorded` only fills the summary, or does nothing in the template.
KNOWN_LISTENERS = {"_pytest.terminal", "muster_pytest.plugin"}


class Counted:
    """The warnings of one test."""

    def __init__(self) -> None:
        self.times: dict[tuple[Any, ...], int] = {}

    def add(self, warning: warnings.WarningMessage, when: str, nodeid: str, location: Any) -> None:
        place, location = (warning.filename, warning.lineno, warning.line), tuple(location) if location else None
        key = str(warning.message), warning.category.__module__, warning.category.__qualname__, place, when, nodeid, location
        self.times[key] = self.times.get(key, 0) + 1

    def records(self, is_bundled: bool) -> list[Record]:
        """An older muster may read a bundle, and it does not know `count`."""
        found: list[Record] = []
        for (text, module, name, place, when, nodeid, location), times in self.times.items():
            record = {"warning": text, "category": [module, name], "place": [*place], "when": when, "nodeid": nodeid, "location": location}
            found += [record] * times if is_bundled else [{**record, "count": times}]
        return found


class Replay:
    def __init__(self, config: pytest.Config) -> None:
        self.hook = config.hook.pytest_warning_recorded
        is_only_summed = {each.function.__module__ for each in self.hook.get_hookimpls()} == KNOWN_LISTENERS
        self.stats = getattr(config.pluginmanager.get_plugin("terminalreporter"), "stats", {}) if is_only_summed else {}
        # The summary's first entry for each warning.
        self.entries: dict[tuple[object, ...], Any] = {}

    def tell(self, record: Record) -> None:
        """If only the summary listens, pytest formats each warning once."""
        key, times = (record["warning"], *record["category"], *record["place"]), record.get("count", 1)
        while times and key not in self.entries:
            before = len(self.stats.get("warnings", ()))
            self.call_hook(record)
            if len(self.stats.get("warnings", ())) > before:
                self.entries[key] = self.stats["warnings"][-1]
            times -= 1
        if times:
            first = self.entries[key]
            self.stats["warnings"] += [type(first)(**{**vars(first), "nodeid": record["nodeid"]})] * times

    def call_hook(self, record: Record) -> None:
        module, name = record["category"]
        category = UserWarning if record.get("is_foreign") and module not in sys.modules else find_category(module, name)
        filename, lineno, line = record["place"]
        message = warnings.WarningMessage(rebuild(category, record["warning"]), category, filename, lineno, line=line)
        location = tuple(record["location"]) if record["location"] else None
        arguments = {"warning_message": message, "when": record["when"], "nodeid": record["nodeid"], "location": location}
        self.hook.call_historic(kwargs=arguments)


def find_category(module: str, name: str) -> type[Warning]:
    """The class of a warning; a plain one if it cannot be found."""
    try:
        found = importlib.import_module(module)
        for part in name.split("."):
            found = getattr(found, part)
    except (ImportError, AttributeError):
        return UserWarning
    return found if isinstance(found, type) and issubclass(found, Warning) else UserWarning


def rebuild(category: type[Warning], text: str) -> Warning:
    """A warning that reads as the original did."""
    try:
        message = category(text)
    except Exception:  # noqa: BLE001 - its constructor wants something else.
        return UserWarning(text)
    return message if str(message) == text else UserWarning(text)
