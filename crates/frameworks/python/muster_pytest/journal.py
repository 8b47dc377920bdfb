"""What a runner leaves to the template, so that at the end pytest and its plugins have seen every report.

One file per runner, only ever appended to: records, each with its size before it and the time at which it was written.
`replay.py` reads them. Where nobody but pytest would look at them, reports of tests that passed are not kept.
"""

import json
import mmap
import os
import pickle
import struct
import sys
import time

import pytest

from muster_pytest import beside, junit, limits, warned

_open, _write, _close, _stat, _file = os.open, os.write, os.close, os.stat, open
# Tests set the clock that tells the time of day, or stop it.
_clock, _steady = time.clock_gettime_ns, time.CLOCK_MONOTONIC
_flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
_pickle = pickle.dumps
SIZE = struct.Struct(">Q")
_encode = json.JSONEncoder(separators=(",", ":")).encode
SUFFIX = ".journal"
FLIGHT = ".flight"
FAILING = "failing"

# Hooks whose implementations may want every report, and who is known not to.
CURIOUS = (
    "pytest_runtest_logreport",
    "pytest_runtest_logstart",
    "pytest_runtest_logfinish",
    "pytest_terminal_summary",
    "pytest_sessionfinish",
    "pytest_unconfigure",
)
INCURIOUS = (
    "_pytest.",
    "muster_pytest",
    "anyio",
    "flaky",
    "pytest_asyncio",
    "pytest_cov",
    "pytest_django.",
    "pytest_mock.",
    "pytest_rerunfailures",
    "pytest_timeout",
    "xdist",
)


def wants_all(config):
    """Whether somebody beyond pytest itself would look at the reports of tests that passed."""
    option = config.option
    if getattr(option, "durations", None) is not None or getattr(option, "stepwise", False) or junit.is_written_by_pytest(config):
        return True
    for name in CURIOUS:
        for implementation in getattr(config.hook, name).get_hookimpls():
            module = implementation.function.__module__ or ""
            if module == "_hypothesis_pytestplugin":
                if getattr(option, "hypothesis_show_statistics", False):
                    return True
            elif not module.startswith(INCURIOUS):
                return True
    return False


def names_known_to_fail(config):
    plugin = config.pluginmanager.getplugin("lfplugin")
    return frozenset(str(name) for name in getattr(plugin, "lastfailed", ()) or ())


def subtest_counts(config: pytest.Config) -> dict[object, int]:
    """How many subtests of each test have failed. By this, pytest's reporter turns a test that has passed into a failure."""
    key = getattr(sys.modules.get("_pytest.subtests"), "failed_subtests_key", None)
    return {} if key is None else config.stash.get(key, {})


def subtest_key(test: "pytest.Item | pytest.TestReport") -> object:
    return getattr(test, "id" if hasattr(pytest.Item, "id") else "nodeid")


def failed_subtests(item: pytest.Item, reports: "list[pytest.TestReport]") -> int:
    """As pytest had counted them when the test's call ended. Its own count includes the teardown and muster's earlier attempts."""
    calls = (index for index, report in enumerate(reports) if report.when == "call" and not hasattr(report, "context"))
    failed = sum(report.failed and hasattr(report, "context") for report in reports[: max(calls, default=0)])
    return failed and min(failed, subtest_counts(item.config).get(subtest_key(item), 0))


def encode(record):
    """As bytes. Of what lives only in the process of the test, such as an open file, the text is kept."""
    try:
        return _pickle(record, 5)
    except Exception:  # Whatever the object's own code raises.
        return _pickle(portable(record), 5)


def framed(record: dict[str, object]) -> bytes:
    data = encode(record)
    return SIZE.pack(len(data)) + data


def portable(value):
    if isinstance(value, dict):
        return {portable(key): portable(item) for key, item in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(portable, value))
    try:
        _pickle(value, 5)
    except Exception:
        return repr(value)
    return value


class Journal:
    """The runner's side."""

    def __init__(self, config, directory, runner, all_wanted=None):
        self.config = config
        self.path = os.path.join(directory, f"{runner}{SUFFIX}") if directory else ""
        self.lists_xfails = not set(getattr(config.option, "reportchars", None) or "").isdisjoint("aAxX")
        self.lists_xfails |= getattr(config.option, "xfail_tb", False)
        self.all = wants_all(config) if all_wanted is None else all_wanted
        self.registries = beside.registries(config) if self.all else []
        self.failing = Failing(directory, names_known_to_fail(config))
        self.flight = Flight(f"{self.path}{FLIGHT}") if directory else None
        self.size = 0
        self.bundled = config.pluginmanager.get_plugin("muster").context.bundles
        # Under which the test in flight was given.
        self.name = ""
        # Its warnings, which count only together with its reports.
        self.warnings = warned.Counted()

    def begin(self, name):
        if not self.size:
            # Who this is, before anything else.
            self.append({"worker": dict(self.config.workerinput)})
        if self.bundled:
            # The submitting command counts these records to notice missing reports.
            self.append({"began": name})
        self.name, self.warnings = name, warned.Counted()
        if self.flight is not None:
            self.flight.put(name)

    def end(self):
        if self.flight is not None:
            self.flight.put("")

    def keep(self, item, reports):
        if not self.path:
            return
        if self.warnings.times:
            self.append(*self.warnings.records(self.bundled))
        nodeid = item.nodeid
        failed = [report for report in reports if report.failed]
        if failed:
            self.failing.add(nodeid)
        if not (self.all or self.failing.has(nodeid) or any(report.outcome == "rerun" for report in reports)):
            reports = [report for report in reports if report.failed or (self.lists_xfails and hasattr(report, "wasxfail"))]
        if reports:
            serialise = self.config.hook.pytest_report_to_serializable
            kept = [serialise(config=self.config, report=report) for report in reports]
            record = {"test": self.name, "nodeid": nodeid, "location": item.location, "reports": kept}
            if failed and (count := failed_subtests(item, reports)):
                record["failed_subtests"] = count
            if self.registries:
                record["beside"] = [beside.of(report, self.registries) for report in reports]
            self.append(record)

    def keep_warning(self, warning, when, nodeid, location):
        self.warnings.add(warning, when, nodeid, location)

    def keep_workeroutput(self, workeroutput):
        # One that ran nothing has nothing to say.
        if self.size:
            self.append({"output": dict(workeroutput)})

    def keep_reordered(self, nodeid: str, behind_all: bool, was_skipped: bool = False) -> None:
        self.append({"reordered": (nodeid, behind_all), "was_skipped": was_skipped})

    def keep_timed(self, nodeid: str) -> None:
        self.append({"timed": nodeid})

    def keep_confirmed(self, failure: str) -> None:
        self.append({"confirmed": failure})

    def keep_unchecked(self, nodeid: str) -> None:
        self.append({"unchecked": nodeid})

    def keep_open_crash_checks(self, change: int) -> None:
        """Counts the checks of crashes that lack earlier tests: 1 as one begins, and -1 if its process survives."""
        self.append({"open_crash_checks": change})

    def keep_shared_database(self, name: str) -> None:
        self.append({"shared_database": name})

    def keep_summaries(self, unrestored: object, times: object) -> None:
        if self.size:
            self.append({"unrestored": unrestored, "times": times})

    def keep_lacking(self, names: list[str]) -> None:
        if names and self.size:
            self.append({"lacking": names})

    def keep_good_exit(self) -> None:
        self.append({"exited_well": True})

    def keep_stop(self, should_fail: object, should_stop: object) -> None:
        self.append({"stop": (str(should_fail or ""), str(should_stop or ""))})

    def keep_left(self, names: list[str]) -> None:
        if names:
            self.append({"left": names})

    def append(self, *records):
        if not self.path:
            return
        at = _clock(_steady)
        data = b"".join(framed({**record, "at": at}) for record in records)
        if self.size + len(data) > limits.JOURNAL_BYTES_MAX:
            data = framed({"full": True, "at": at})
            self.path, path = "", self.path
        else:
            path = self.path
        descriptor = _open(path, _flags, 0o600)
        try:
            self.size += _write(descriptor, data)
        finally:
            _close(descriptor)


class Failing:
    """Tests that have failed before: in earlier runs, or in any runner of this one. That they pass is news."""

    def __init__(self, directory, known):
        self.path = os.path.join(directory, FAILING)
        self.names = set(known)
        self.size = 0
        if directory:
            os.close(_open(self.path, _flags, 0o600))
            self.names.update(died(directory))

    def add(self, name):
        descriptor = _open(self.path, _flags, 0o600)
        try:
            _write(descriptor, (_encode(name) + "\n").encode())
        finally:
            _close(descriptor)

    def has(self, name):
        try:
            size = _stat(self.path).st_size
        except OSError:
            size = 0
        if size > self.size:
            with _file(self.path, "rb") as file:
                file.seek(self.size)
                lines = [line for line in file if line.endswith(b"\n")]
            self.size += sum(map(len, lines))
            self.names.update(map(json.loads, lines))
        return name in self.names


class Flight:
    """The name of the test in flight, in a file that is mapped: it costs no call to note, and outlives the process."""

    def __init__(self, path):
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.ftruncate(descriptor, limits.NAME_BYTES_MAX)
            self.memory = mmap.mmap(descriptor, limits.NAME_BYTES_MAX)
        finally:
            os.close(descriptor)

    def put(self, name):
        data = name.encode("utf-8", "replace")[: limits.NAME_BYTES_MAX - 1] + b"\0"
        self.memory[: len(data)] = data


def died(directory):
    """Tests in flight when their runners died, by the name under which they were given."""
    for name in sorted(os.listdir(directory)):
        if name.endswith(FLIGHT):
            with _file(os.path.join(directory, name), "rb") as file:
                test = file.read().split(b"\0", 1)[0].decode("utf-8", "replace")
            if test:
                yield test
