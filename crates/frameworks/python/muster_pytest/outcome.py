"""From the reports that pytest made of a test to the one result that is sent."""

import os
import re
from typing import Any

from muster_pytest import limits
from muster_pytest.environment import FOREIGN

_isabs, _join, _normpath = os.path.isabs, os.path.join, os.path.normpath
# Notebooks and some libraries put colours into their errors.
COLOUR = re.compile(r"\x1b\[[0-9;]*m")
# Beginnings of the messages of failed assertions and of `pytest.fail`.
ASSERTED = ("AssertionError", "assert ", "Failed: ")
# The first line of an exception in a traceback of pytest, and in one of an exception group.
EXCEPTION = re.compile(r"(?m)^E +(.+)|Exception Group Traceback.*\n(?: *\|  .*\n)* *\| (.+)")


class Places:
    """Files as people see them: relative to where pytest was called, if they are below it."""

    def __init__(self, config):
        self.root = str(config.rootpath)
        self.start = os.path.join(str(config.invocation_params.dir), "")
        self.known = {}

    def relative(self, path):
        """`path`, if relative, is below the root directory, as pytest's own locations are."""
        short = self.known.get(path)
        if short is None:
            whole = _normpath(path if _isabs(path) else _join(self.root, path))
            short = whole[len(self.start) :] if whole.startswith(self.start) else whole
            self.known[path] = short
        return short

    def of_item(self, item):
        path, line, _ = item.location
        return self.relative(path), (max(0, line + 1) if line is not None else 0)

    def of_crash(self, path):
        """Where an exception was raised: pytest gives such paths as seen from where it was called, or whole."""
        return self.relative(path if _isabs(path) else _join(self.start, path))

    def is_library(self, path: str) -> bool:
        whole = _normpath(_join(self.start, path))
        return whole.startswith(FOREIGN) or "/site-packages/" in whole or "/dist-packages/" in whole


def crash(report):
    """File, line and message of what a report says; the file is empty if it does not say."""
    longrepr = report.longrepr
    if isinstance(longrepr, tuple) and len(longrepr) == 3:
        path, line, message = longrepr
        return str(path), line or 0, str(message)
    place = getattr(longrepr, "reprcrash", None)
    if place is not None:
        shown = last_shown(longrepr) or place
        return str(shown.path), shown.lineno or 0, str(place.message) or leading_reason(report.longreprtext)
    doctests = getattr(longrepr, "reprlocation_lines", None)
    if doctests:
        place = doctests[0][0]
        return str(place.path), place.lineno or 0, str(place.message)
    lookup = getattr(longrepr, "errorstring", None)
    if lookup is not None:
        return str(longrepr.filename), (longrepr.firstlineno or 0) + 1, str(lookup)
    text = report.longreprtext if longrepr is not None else ""
    last = COLOUR.sub("", text.rstrip().rpartition("\n")[2]).strip()
    return "", 0, last if any(map(str.isalnum, last)) else leading_reason(text)


def leading_reason(text: str) -> str:
    """Returns the message for a plugin's report that has none at its end, such as one that ends with a drawn line."""
    text = COLOUR.sub("", text)
    found = EXCEPTION.search(text)
    return first_line(found[1] or found[2] if found else text)


def last_shown(longrepr, wanted=lambda place: True):
    """The last place of the traceback as it is shown: it leaves out frames of unittest and those that hide."""
    entries = getattr(getattr(longrepr, "reprtraceback", None), "reprentries", ())
    places = (getattr(entry, "reprfileloc", None) for entry in reversed(entries))
    return next((place for place in places if place is not None and wanted(place)), None)


def first_line(text):
    for line in text.splitlines():
        if line.strip():
            return line.strip()[: limits.MESSAGE_CHARS_MAX]
    return ""


def reason(message):
    """Why something was skipped, without the name of the exception."""
    return first_line(message[len("Skipped: ") :] if message.startswith("Skipped: ") else message)


def result_of(item, reports, places):
    """The result of a test as far as pytest's reports tell; `reports` are in the order in which they were made."""
    result = {"outcome": "passed"}
    if reports and all(report.outcome == "passed" and "wasxfail" not in report.__dict__ for report in reports):
        result["file"], result["line"] = places.of_item(item)
    else:
        judge(item, reports, places, result)
    properties = reports[-1].user_properties if reports else ()
    if properties:
        result["properties"] = [[prune(key), prune(value)] for key, value in properties[: limits.PROPERTIES_MAX]]
    return result


def judge(item, reports, places, result):
    """Of a test that did not just pass."""
    final = [report for report in reports if report.outcome != "rerun"]
    place = None
    failed = first(final, lambda report: report.failed)
    # The reports of a subtest tell of a part; skipping it skips nothing else.
    skipped = first(final, lambda report: report.skipped and not hasattr(report, "context"))
    if failed is not None:
        place, message = failure(failed, result, places)
        result["outcome"], result["message"] = "failed", message
    elif skipped is not None and hasattr(skipped, "wasxfail"):
        result.update(expectation="xfailed", message=first_line(str(skipped.wasxfail).removeprefix("reason: ")))
    elif skipped is not None:
        path, line, message = crash(skipped)
        place = (path, line) if path else None
        result.update(outcome="skipped", message=reason(message), phase=skipped.when)
    elif not final:
        result.update(outcome="failed", message="pytest made no report of this test", phase="call")
    elif any(report.passed and hasattr(report, "wasxfail") for report in final):
        result["expectation"] = "xpassed"
    if place is not None:
        result["file"], result["line"] = places.of_crash(place[0]), max(0, int(place[1]))
    else:
        result["file"], result["line"] = places.of_item(item)
    reruns = sum(report.outcome == "rerun" for report in reports)
    if reruns:
        result["reruns"] = reruns


def summary(message: str) -> str:
    """The first line, and the next one after a colon: numpy's assertions begin with an empty line."""
    first, _, rest = message.lstrip().partition("\n")
    return first_line(f"{first.rstrip()} {first_line(rest)}" if first.rstrip().endswith(":") else message)


def failure(report, result, places):
    path, line, message = crash(report)
    message = summary(COLOUR.sub("", message))
    if path and message.startswith(ASSERTED) and places.is_library(path):
        # A library only checks for its caller. Other errors keep their place, because it groups them by cause.
        caller = last_shown(report.longrepr, lambda place: not places.is_library(str(place.path)))
        path, line = (str(caller.path), caller.lineno or 0) if caller else ("", 0)
    result["phase"] = report.when
    if report.when != "call":
        message = f"error at {report.when}: {message}"
    return ((path, line) if path else None), message


def duration_us(reports: list[Any]) -> int:
    return max(0, int(sum(report.duration for report in reports) * 1_000_000))


def first(reports, wanted):
    return next((report for report in reports if wanted(report)), None)


def prune(value):
    return str(value)[: limits.PROPERTY_CHARS_MAX]
