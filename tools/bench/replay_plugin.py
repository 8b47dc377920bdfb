"""A pytest plugin for pytest_replayed.py. It records how long each test takes. Once it has done so, tests sleep instead of running."""

import json
import os
import time
from collections import defaultdict
from pathlib import Path

import pytest

DURATIONS, TIMES = (Path(os.environ["REPLAY_DIR"], name) for name in ("durations.json", "times"))
SECONDS: dict[str, float] = json.loads(DURATIONS.read_text()) if DURATIONS.exists() else {}
# Suites replace these.
_sleep, _monotonic = time.sleep, time.monotonic
recorded: dict[str, float] = defaultdict(float)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> bool | None:
    if not SECONDS:
        return None
    began = _monotonic()
    _sleep(SECONDS.get(item.nodeid, 0) * float(os.environ["REPLAY_FACTOR"]))
    item.ihook.pytest_runtest_logreport(report=pytest.TestReport(item.nodeid, item.location, {}, "passed", None, "call"))
    with TIMES.open("a") as file:
        print(began, _monotonic(), file=file)
    return True


class Recorder:
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        recorded[report.nodeid] += report.duration

    def pytest_sessionfinish(self) -> None:
        DURATIONS.write_text(json.dumps(recorded))


def pytest_configure(config: pytest.Config) -> None:
    if not SECONDS:
        config.pluginmanager.register(Recorder())
