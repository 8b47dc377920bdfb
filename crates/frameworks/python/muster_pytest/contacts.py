"""Recognises failed tests that may have met another slot where muster cannot see it: in a program, or in a compiled library."""

from __future__ import annotations

import contextlib
import re
import sys
from typing import TYPE_CHECKING

from muster_pytest import elsewhere, limits

if TYPE_CHECKING:
    import pytest

    from muster_pytest.usage import Usage

_modules = sys.modules
MARK = "_muster_contact"
# These do not use Python's sockets, and `drivers` does not know them.
WITH_OWN_SOCKETS = frozenset((
    "_mysql_connector", "confluent_kafka", "curl_cffi", "cx_Oracle", "grpc", "mariadb", "oracledb", "pycurl", "pylibmc", "pymssql",
    "pynng", "pyodbc", "uvloop", "zmq",
))  # fmt: skip
IN_USE = re.compile(r"already in use|eaddrinuse|is locked|(could not|couldn't|unable to|failed to) (\w+ ){0,2}(lock|bind)\b")


def note(call: pytest.CallInfo, report: pytest.TestReport, before: Usage) -> None:
    """Called for each exception of a test. `before` is from the test's start."""
    if call.excinfo is None:
        return
    is_unseen = before.has_run_program() or (not WITH_OWN_SOCKETS.isdisjoint(_modules.copy()) and before.has_waited())
    if (is_unseen and call.duration <= limits.TIMED_S) or says_in_use(call.excinfo.value, report):
        setattr(report, MARK, True)


def says_in_use(error: BaseException, report: pytest.TestReport) -> bool:
    texts = [text for _, text in report.sections]
    for cause in elsewhere.causes(error):
        # The suite's own `__str__` may fail.
        with contextlib.suppress(Exception):
            texts.append(str(cause))
    return any(IN_USE.search(text[-limits.IN_USE_CHARS_MAX :].lower()) for text in texts)


def is_noted(reports: list[pytest.TestReport]) -> bool:
    """Also takes the marks away, so that plugins do not store them."""
    return True in [report.__dict__.pop(MARK, False) for report in reports]
