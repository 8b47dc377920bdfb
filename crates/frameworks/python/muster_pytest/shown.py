"""Which output of a passing test pytest would have printed: all that it has not captured, and with `-rP` the rest, too."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any

from muster_pytest import gathering, journal

if TYPE_CHECKING:
    import pytest

    from muster_pytest.output import Stdio

# Property of a result: the offset from which muster prints its output.
SHOWN_FROM = "muster.shown_from"
# These fixtures can switch the capture off.
CAPTURES = frozenset(("capsys", "capsysbinary", "capteesys", "capfd", "capfdbinary"))


class Shown:
    """The output of a test is what pytest has captured, followed by what `stdio` has got since the last result."""

    def __init__(self, config: pytest.Config, stdio: Stdio) -> None:
        self.config = config
        reporter = config.pluginmanager.get_plugin("terminalreporter")
        self.with_captured = "P" in getattr(reporter, "reportchars", "") and not getattr(config.option, "no_summary", False)
        # What comes before the first test was shown when the suite was first loaded.
        self.start_bytes = stdio.size()
        self.result_bytes = 0

    @cached_property
    def is_of_report_hooks(self) -> bool:
        """Whether uncaptured output probably comes from a hook that the template calls again. It would be shown twice."""
        config, option = self.config, vars(self.config.option)
        has_live_log = "log_cli_level" in option and (option["log_cli_level"] is not None or config.getini("log_cli"))
        if has_live_log or option.get("capture", "no") in ("no", "tee-sys") or not hasattr(config, "workerinput"):
            return False
        hooks = (hook for name in gathering.REPLAYED for hook in getattr(config.hook, name).get_hookimpls())
        return any(not str(getattr(hook.function, "__module__", "")).startswith(journal.INCURIOUS) for hook in hooks)

    def mark(self, result: dict[str, Any], item: object) -> None:
        skipped = max(0, self.start_bytes - self.result_bytes)
        has_uncaptured, self.result_bytes = result["stdio_bytes"] > self.result_bytes + skipped, result["stdio_bytes"]
        if self.with_captured and result["outcome"] == "passed" and result["output_bytes"]:
            offset = 0
        elif has_uncaptured and not (self.is_of_report_hooks and CAPTURES.isdisjoint(getattr(item, "fixturenames", ()))):
            offset = result["output_bytes"] + skipped
        else:
            return
        # Last, so that it displaces none of the test's own.
        result.setdefault("properties", []).append([SHOWN_FROM, str(offset)])
