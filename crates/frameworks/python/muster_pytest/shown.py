"""Which output of a passing test pytest would have printed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest

# Property of a result: the offset from which muster prints its output.
SHOWN_FROM = "muster.shown_from"
# These fixtures can switch the capture off.
CAPTURES = frozenset(("capsys", "capsysbinary", "capteesys", "capfd", "capfdbinary"))


class Shown:
    def __init__(self, config: pytest.Config) -> None:
        option = vars(config.option)
        has_live_log = "log_cli_level" in option and (option["log_cli_level"] is not None or config.getini("log_cli"))
        self.is_live = option.get("capture", "no") in ("no", "tee-sys") or has_live_log
        reporter = config.pluginmanager.get_plugin("terminalreporter")
        self.has_captured = "P" in getattr(reporter, "reportchars", "") and not option.get("no_summary")

    def mark(self, result: dict[str, Any], item: object, has_uncaptured: bool) -> None:
        """The output of a test is what pytest has captured, followed by the rest."""
        if self.has_captured and result["outcome"] == "passed" and (result["output_bytes"] or has_uncaptured):
            offset = 0
        elif has_uncaptured and (self.is_live or not CAPTURES.isdisjoint(getattr(item, "fixturenames", ()))):
            offset = result["output_bytes"]
        else:
            return
        # Last, so that it displaces none of the test's own.
        result.setdefault("properties", []).append([SHOWN_FROM, str(offset)])
