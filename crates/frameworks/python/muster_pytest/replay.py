"""At the end of a run the template is the controller of its runners: it gives pytest all that they left.

Plugins see what pytest-xdist would show them: reports made again by pytest's own hooks, each with the worker that made
it, and then the end of every worker.
"""

from __future__ import annotations

import os
import warnings
from itertools import repeat
from typing import IO, TYPE_CHECKING, Any

import pytest

from muster_pytest import (
    again,
    beside,
    child,
    databases,
    editable,
    garbage,
    journal,
    last_output,
    nodes,
    processes,
    reordered,
    unpickling,
    unrestored,
    warned,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# As `journal` writes it.
Record = dict[str, Any]


def read(file: IO[bytes], load: Callable[[bytes], Record]) -> Iterator[Record]:
    while True:
        head = file.read(journal.SIZE.size)
        if len(head) < journal.SIZE.size:
            return
        size = journal.SIZE.unpack(head)[0]
        data = file.read(size)
        # The last one of a runner that was killed may be torn.
        if len(data) < size:
            return
        yield load(data)


def of_runner(config: pytest.Config, file: IO[bytes], load: Callable[[bytes], Record]) -> Iterator[Record]:
    """The records of one runner, each with the node of its worker."""
    node = None
    for record in read(file, load):
        if "worker" in record:
            node = child.node_of(config, record["worker"])
        record["node"] = node
        yield record


def journals(directory: str) -> list[str]:
    return [name for name in sorted(os.listdir(directory)) if name.endswith(journal.SUFFIX)] if directory else []


def records(config: pytest.Config, directory: str) -> tuple[list[Record], list[str]]:
    """Of all runners, in the order of their times; and the tests whose runners died."""
    found: list[Record] = []
    for name in journals(directory):
        with open(os.path.join(directory, name), "rb") as file, garbage.paused():
            found += of_runner(config, file, unpickling.load)
    found.sort(key=lambda record: record["at"])
    return found, list(journal.died(directory)) if directory else []


class Replay:
    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.all = journal.wants_all(config)
        self.found: list[Record] = []
        self.warnings = warned.Replay(config)

    def run(self, found: list[Record], died: list[str], tests: dict[str, pytest.Item]) -> None:
        """`tests` by name. A test counts once: of several attempts the last one is told."""
        self.found = found
        self.begin_workers([test.nodeid for test in tests.values() if isinstance(test, pytest.Item)])
        last = {record["test"]: record["at"] for record in found if "test" in record}
        for name in died:
            if name not in last and hasattr(tests.get(name), "location"):
                self.died(tests[name])
        for record in found:
            if "test" in record:
                if last[record["test"]] == record["at"]:
                    self.reports(record)
            elif "warning" in record:
                self.warnings.tell(record)
        if any("full" in record for record in found):
            warnings.warn_explicit("muster: not all reports were kept for this summary", UserWarning, __file__, 0)

    def begin_workers(self, ids: list[str]) -> None:
        """Only those that will also end: some hooks expect an end for each beginning."""
        for node in (record["node"] for record in self.found if "worker" in record):
            for name in ("pytest_testnodeready", "pytest_xdist_node_collection_finished"):
                for implementation in child.own_implementations(self.config, name):
                    try:
                        child.call(implementation, node=node, ids=ids)
                    except Exception as failure:  # noqa: BLE001 - it may need pytest-xdist itself, and all tests have run.
                        print(f"muster: ignored an error of {name} for {node.gateway.id}: {failure!r}")

    def end_workers(self) -> None:
        """Every worker has left what it had to say, or died."""
        processes.tell([name for record in self.found for name in record.get("left", ())])
        last_output.tell(record["last_output"] for record in self.found if "last_output" in record)
        skipped = {record["reordered"][0] for record in self.found if record.get("was_skipped")}
        reordered.remember(self.config, [record["reordered"] for record in self.found if "reordered" in record], skipped)
        reordered.store(self.config, reordered.CONFIRMED, {record["confirmed"] for record in self.found if "confirmed" in record})
        reordered.tell_timed([record["timed"] for record in self.found if "timed" in record])
        plugin: Any = self.config.pluginmanager.get_plugin("muster")
        unchecked = {record["unchecked"] for record in self.found if "unchecked" in record}
        has_crash = sum(record.get("open_crash_checks", 0) for record in self.found) > 0
        reordered.tell_unchecked(unchecked, has_crash, plugin.context.only_worker)
        databases.tell({record["shared_database"] for record in self.found if "shared_database" in record})
        unrestored.tell([record["unrestored"] for record in self.found if "unrestored" in record])
        editable.tell(name for record in self.found for name in record.get("lacking", ()))
        ended: dict[int, tuple[nodes.Node, str | None]] = {}
        for record in self.found:
            if "worker" in record:
                ended[id(record["node"])] = (record["node"], "the process ended before its time")
            if "output" in record:
                record["node"].workeroutput = record["output"]
                again.take_report(record["output"])
                ended[id(record["node"])] = (record["node"], None)
        names: set[str] = set()
        for node, error in ended.values():
            for implementation in child.own_implementations(self.config, "pytest_testnodedown"):
                try:
                    child.call(implementation, node=node, error=error)
                except Exception as failure:
                    # pytest-xdist never uses a name twice, so a hook may fail to remove the same database again.
                    if node.gateway.id not in names or "workeroutput" in implementation.function.__code__.co_names:
                        raise
                    print(f"muster: ignored an error of pytest_testnodedown for another process of {node.gateway.id}: {failure!r}")
            names.add(node.gateway.id)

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
            if "failed_subtests" in record:
                journal.subtest_counts(self.config)[journal.subtest_key(report)] = record["failed_subtests"]
            hook.pytest_runtest_logreport(report=report)
        if self.all:
            hook.pytest_runtest_logfinish(**place)

    def died(self, item: pytest.Item) -> None:
        """A test whose runner died with it has no report: it failed, as with pytest-xdist."""
        message = "the process died that ran this test"
        failure = pytest.TestReport(item.nodeid, item.location, {}, "failed", message, "call")
        # pytest-html counts a test when its teardown is reported.
        for report in (failure, pytest.TestReport(item.nodeid, item.location, {}, "passed", None, "teardown")):
            self.config.hook.pytest_runtest_logreport(report=report)
