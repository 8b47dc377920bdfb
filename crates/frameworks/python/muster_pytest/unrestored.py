"""Finds tests that leave a setting of the whole process changed. In pytest all later tests suffer from that, but not in other processes."""

from __future__ import annotations

import locale
import logging
import os
import sys
import time
from typing import TYPE_CHECKING

from muster_pytest.outcome import first_line

if TYPE_CHECKING:
    # By setting: the position of the last test that ended with the original, and the position and name of the test that changed it.
    Summary = dict[str, tuple[int, tuple[int, str] | None]]

# Tests replace these.
_getcwd, _setlocale, _logging, _time = os.getcwd, locale.setlocale, logging.root.manager, vars(time)
# In the order of `current`.
CURES = {
    "the working directory": "Use monkeypatch.chdir",
    "logging.disable()": "End with logging.disable(0)",
    "time.time": "Stop the patch or the frozen clock",
    "the time zone": "Restore TZ and call time.tzset()",
    "the locale": "Restore it with locale.setlocale()",
}


def directory() -> str:
    """Empty if it was deleted."""
    try:
        return _getcwd()
    except OSError:
        return ""


def current() -> tuple[object, ...]:
    return directory(), _logging.disable, id(_time.get("time")), _time.get("timezone"), _setlocale(locale.LC_ALL)


class Unrestored:
    """One for each runner."""

    def __init__(self) -> None:
        self.original = self.values = current()
        self.last_unchanged = dict.fromkeys(CURES, -1)
        self.last_all_unchanged = -1
        self.changers: dict[str, tuple[int, str]] = {}

    def after_test(self, position: int, nodeid: str) -> bool:
        """Returns whether this test has changed a setting."""
        values = current()
        has_changed, self.values = values != self.values, values
        if values == self.original:
            self.last_all_unchanged, self.changers = max(self.last_all_unchanged, position), {}
            return has_changed
        for setting, original, now in zip(CURES, self.original, values):
            if now == original:
                self.last_unchanged[setting] = max(self.last_unchanged[setting], position)
                self.changers.pop(setting, None)
            else:
                self.changers.setdefault(setting, (position, nodeid))
        return has_changed

    def summary(self) -> Summary:
        """Call after the last teardown, because a fixture may change back."""
        return {
            each: (max(self.last_unchanged[each], self.last_all_unchanged), None if now == original else self.changers.get(each))
            for each, original, now in zip(CURES, self.original, current())
        }


def tell(summaries: list[Summary]) -> None:
    """Takes the summaries of all runners."""
    for setting, cure in CURES.items():
        runners = [summary[setting] for summary in summaries if setting in summary]
        first = min((changer for _, changer in runners if changer), default=None)
        if first and any(last_unchanged > first[0] for last_unchanged, _ in runners):
            sys.stderr.write(
                f"muster: {first_line(first[1])} does not restore {setting}.\n"
                f"        Later tests may pass here and fail in pytest. {cure}, or check with --slots 1.\n"
            )
