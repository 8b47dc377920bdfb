"""The list of tests, as the template or a collecting process sends it."""

import platform
from collections import Counter
from types import FunctionType

import pytest
from _pytest.compat import get_real_func
from _pytest.unittest import TestCaseFunction

from muster_pytest import inputs, limits, offer, order, outcome, reordered, scopes, wire


def clean(text):
    """As text goes over the wire."""
    return text.encode("utf-8", "replace").decode("utf-8")


class Stand:
    """Stands for tests that there are not: of a module that was skipped, or could not be loaded."""

    def __init__(self, report, places):
        self.report = report
        self.nodeid = report.nodeid
        path, line, message = outcome.crash(report)
        self.file, self.line = places.relative(path or report.nodeid.split("::")[0]), line
        self.skipped = outcome.reason(message) if report.skipped else ""


class Listing:
    """Gathers what pytest tells while it collects."""

    def __init__(self, config):
        self.config = config
        self.places = outcome.Places(config)
        self.skipped = {}
        self.failed = {}
        self.deselected = 0
        self.tests = {}
        self.lines = []
        # Why all tests must run in one process.
        self.one_process = ""
        self.scheduled: dict[pytest.Item, str] = {}

    def note_report(self, report):
        if report.skipped:
            self.skipped.setdefault(report.nodeid, report)
        elif report.failed:
            self.failed.setdefault(report.nodeid, report)

    def name_tests(self, items, stand_for_failed, maxfail: int):
        """Gives every test its name: its nodeid, numbered from its second appearance on."""
        others = [*items, *(Stand(report, self.places) for report in self.skipped.values())]
        failed = [Stand(report, self.places) for report in self.failed.values() if stand_for_failed]
        # With enough of these, pytest stops before the first test.
        for test in failed + others if 0 < maxfail <= len(failed) else others + failed:
            self.name(test)

    def name(self, test):
        nodeid = clean(test.nodeid)
        name, number = nodeid, 1
        while name in self.tests:
            number += 1
            name = f"{nodeid} #{number}"
        self.tests[name] = test

    def items(self) -> list[pytest.Item]:
        return [test for test in self.tests.values() if not isinstance(test, Stand)]

    def skipped_modules(self) -> dict[str, Stand]:
        return {name: test for name, test in self.tests.items() if isinstance(test, Stand) and test.report.skipped}

    def groups(self, independent: bool, divides: bool = False) -> dict[pytest.Item, str]:
        found = (reordered.remembered(self.config, key) for key in (reordered.FILES, reordered.BEHIND_ALL))
        try:
            ordered, shared = order.groups(self.items(), *found, reads_code=not independent, divides=independent or divides)
        except order.UnreadableCode as error:
            cause = outcome.first_line(repr(error.__cause__))
            self.lines.append(f"all tests are one group: muster could not read their code ({cause}). Add --independent to divide them")
            return dict.fromkeys(self.items(), order.SESSION)
        self.config.stash[inputs.KEY] = inputs.of(shared, [*self.tests.values()])
        return ordered | self.scheduled

    def can_divide(self, name: str) -> bool:
        """Whether --independent would divide the group of this test."""
        test = self.tests.get(name)
        return isinstance(test, pytest.Item) and not scopes.group(test) and test not in self.groups(independent=True)

    def rows(self, tests: dict[str, object], ordered: dict[pytest.Item, str], independent: bool, divides_classes: bool):
        known, files = scopes.Scopes(), {}
        sizes = Counter(map(scopes.class_name, self.items()) if divides_classes else ())
        for name, test in tests.items():
            if isinstance(test, Stand):
                row = {"item": name, "file": test.file, "line": test.line, "scope": "function", "class": "", "mark": ""}
                row["skipped"] = test.skipped
            else:
                path, line = self.place(test, files)
                row = {"item": name, "file": path, "line": line, "scope": known.widest(test)}
                row["class"], row["mark"], row["skipped"] = scopes.class_name(test), ordered.get(test) or scopes.group(test), ""
                if row["class"] and (independent or sizes[row["class"]] > limits.WHOLE_CLASS_TESTS_MAX):
                    row["divisible"] = True
            yield row

    def place(self, test: pytest.Item, files: dict[str, str]) -> tuple[str, int]:
        """pytest is slow to find a place, and no test runs meanwhile. So it is asked once for each file of ordinary functions."""
        function = get_real_func(test.function) if type(test) in (pytest.Function, TestCaseFunction) else None
        if type(function) is not FunctionType or hasattr(function, "place_as") or "location" in vars(test):
            return self.places.of_item(test)
        code = function.__code__
        if code.co_filename not in files:
            files[code.co_filename] = self.places.of_item(test)[0]
        return files[code.co_filename], code.co_firstlineno

    def problems(self):
        for nodeid, report in self.failed.items():
            stand = Stand(report, self.places)
            text = report.longreprtext
            for title, content in report.sections:
                text += f"\n---- {title} ----\n{content}"
            if len(text) > limits.PROBLEM_CHARS_MAX:
                half = limits.PROBLEM_CHARS_MAX // 2
                text = f"{text[:half]}\n... {len(text) - 2 * half} characters left out ...\n{text[-half:]}"
            yield {"type": "problem", "item": clean(nodeid), "file": stand.file, "line": stand.line, "text": text}

    def header(self, wishes):
        message = {
            "type": "header",
            "framework": f"pytest {pytest.__version__}",
            "python": platform.python_version(),
            "rootdir": str(self.config.rootpath),
            "cwd": str(self.config.invocation_params.dir),
            "lines": self.lines + wishes.lines() + self.lines_of_muster(),
            "one_process": self.one_process,
        }
        for wish in ("maxfail", "junitxml", "junit", "end_can_fail", "dist"):
            if getattr(wishes, wish):
                message[wish] = getattr(wishes, wish)
        return message

    def lines_of_muster(self):
        return [f"all tests run in one process: {self.one_process}"] if self.one_process else []

    def note_lines(self, given):
        """What plugins have pytest print before the tests: it asks them once, and they may count on that."""
        for each in reversed(given):
            self.lines += [line for line in ([each] if isinstance(each, str) else each) if line]


class Listener:
    """Who wants the list. If it goes away the list is nobody's; this process serves the keeper, not it."""

    def __init__(self, path):
        self.done = not path
        self.connection = None
        if path:
            self.connection = wire.Connection(path, list)

    def send(self, message):
        if self.connection is None:
            return
        try:
            self.connection.send(message)
        except wire.Gone:
            self.connection = None

    def send_rows(self, rows):
        batch, size = [], 0
        for row in rows:
            batch.append(row)
            size += sum(len(value) for value in row.values() if isinstance(value, str))
            if len(batch) == limits.LISTING_ROWS_MAX or size > limits.LISTING_BYTES_MAX:
                self.send({"type": "items", "items": batch})
                batch, size = [], 0
        if batch:
            self.send({"type": "items", "items": batch})

    def finish(self, message):
        """The last message, `done` or `failed`; only the first counts. Returns true if its offer is accepted."""
        if self.done:
            return False
        self.done = True
        self.send(message)
        if self.connection is None:
            return False
        is_accepted = "offer" in message and offer.is_accepted(self.connection)
        self.connection.close()
        self.connection = None
        return is_accepted


