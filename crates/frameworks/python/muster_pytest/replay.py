"""At the end of a run the template is the controller of its runners: it gives pytest all that they left.

Plugins see what pytest-xdist would show them: reports made again by pytest's own hooks, each with the worker that made
it, and then the end of every worker.
"""

from __future__ import annotations

import importlib
import os
import pickle
import warnings
from itertools import repeat
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import beside, child, journal, processes, reordered

if TYPE_CHECKING:
    from collections.abc import Iterator

# As `journal` writes it.
Record = dict[str, Any]


def read(path: str) -> Iterator[Record]:
    """The records of one runner."""
    with open(path, "rb") as file:
        while True:
            head = file.read(journal.SIZE.size)
            if len(head) < journal.SIZE.size:
                return
            size = journal.SIZE.unpack(head)[0]
            data = file.read(size)
            # The last one of a runner that was killed may be torn.
            if len(data) < size:
                return
            yield pickle.loads(data)


def records(config: pytest.Config, directory: str) -> list[Record]:
    """Of all runners, in the order of their times, each with the node of its worker."""
    found: list[Record] = []
    for name in sorted(os.listdir(directory)):
        if name.endswith(journal.SUFFIX):
            node = None
            for record in read(os.path.join(directory, name)):
                if "worker" in record:
                    node = child.node_of(config, record["worker"])
                record["node"] = node
                found.append(record)
    found.sort(key=lambda record: record["at"])
    return found


class Replay:
    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.all = journal.wants_all(config)
        self.found: list[Record] = []

    def run(self, directory: str, tests: dict[str, pytest.Item]) -> None:
        """`tests` by name. A test counts once: of several attempts the last one is told."""
        found = self.found = records(self.config, directory) if directory else []
        last = {record["test"]: record["at"] for record in found if "test" in record}
        for name in journal.died(directory) if directory else ():
            if name not in last and hasattr(tests.get(name), "location"):
                self.died(tests[name])
        for record in found:
            if "test" in record:
                if last[record["test"]] == record["at"]:
                    self.reports(record)
            elif "warning" in record:
                self.warning(record)
        if any("full" in record for record in found):
            warnings.warn_explicit("muster: not all reports were kept for this summary", UserWarning, __file__, 0)

    def end_workers(self) -> None:
        """Every worker has left what it had to say, or died."""
        processes.tell([name for record in self.found for name in record.get("left", ())])
        reordered.remember(self.config, [record["reordered"] for record in self.found if "reordered" in record])
        reordered.store(self.config, reordered.CONFIRMED, {record["confirmed"] for record in self.found if "confirmed" in record})
        ended: dict[int, tuple[child.Node, str | None]] = {}
        for record in self.found:
            if "worker" in record:
                ended[id(record["node"])] = (record["node"], "the process ended before its time")
            if "output" in record:
                record["node"].workeroutput = record["output"]
                ended[id(record["node"])] = (record["node"], None)
        for node, error in ended.values():
            for implementation in child.own_implementations(self.config, "pytest_testnodedown"):
                child.call(implementation, node=node, error=error)

    def reports(self, record: Record) -> None:
        hook, node = self.config.hook, record["node"]
        place: dict[str, Any] = {"nodeid": record["nodeid"], "location": tuple(record["location"])}
        if self.all:
            hook.pytest_runtest_logstart(**place)
        kept_beside = record.get("beside") or repeat(())
        for data, kept in zip(record["reports"], kept_beside):
            report = hook.pytest_report_from_serializable(config=self.config, data=data)
            if node is not None:
                report.node = node
                report.worker_id, report.testrunuid = node.workerinput["workerid"], node.workerinput["testrunuid"]
            beside.restore(report, kept)
            hook.pytest_runtest_logreport(report=report)
        if self.all:
            hook.pytest_runtest_logfinish(**place)

    def died(self, item: pytest.Item) -> None:
        """A test whose runner died with it has no report: it failed, as with pytest-xdist."""
        message = "the process died that ran this test"
        report = pytest.TestReport(item.nodeid, item.location, {}, "failed", message, "call")
        self.config.hook.pytest_runtest_logreport(report=report)

    def warning(self, record: Record) -> None:
        category = find_category(*record["category"])
        filename, lineno, line = record["place"]
        message = warnings.WarningMessage(rebuild(category, record["warning"]), category, filename, lineno, line=line)
        location = tuple(record["location"]) if record["location"] else None
        self.config.hook.pytest_warning_recorded.call_historic(
            kwargs={
                "warning_message": message,
                "when": record["when"],
                "nodeid": record["nodeid"],
                "location": location,
            }
        )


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
