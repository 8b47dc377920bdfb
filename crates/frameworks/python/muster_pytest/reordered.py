"""What the checks of failures out of order have found. pytest's cache remembers it for later runs."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

from muster_pytest import limits
from muster_pytest.outcome import first_line

if TYPE_CHECKING:
    import pytest

# Files with a test that passed only in order. They are not divided again.
FILES = "muster/ordered_files"
# Files for which that was not enough. They run behind all earlier files.
BEHIND_ALL = "muster/dependent_files"
# Failures and skips of the last run that happened in order, too.
CONFIRMED = "muster/confirmed_failures"
# Parts of a message that differ each time: an address, a test's `tmp_path`, and a name from `tempfile`.
VARYING = re.compile(r"0x[0-9a-f]{8,}|/pytest-\d+(/popen-gw[\d-]+)?/\w*|/tmp[a-z0-9_]{8}")


def signature(nodeid: str, result: dict[str, object]) -> str:
    return ascii((nodeid, result["line"], VARYING.sub("", str(result["message"]))))


def remembered(config: pytest.Config, key: str) -> set[str]:
    """Empty without a cache. Such failures are then checked anew."""
    values = config.cache.get(key, []) if hasattr(config, "cache") else []
    return set(map(str, values)) if isinstance(values, list) else set()


def store(config: pytest.Config, key: str, values: set[str]) -> None:
    if hasattr(config, "cache") and values != remembered(config, key):
        config.cache.set(key, sorted(values))


def remember(config: pytest.Config, passed: list[tuple[str, bool]], skipped: set[str]) -> None:
    """Takes the tests that passed only in order, and whether all earlier files ran first. Names the first test of each file."""
    files: dict[str, list[str]] = {}
    for nodeid, _ in passed:
        files.setdefault(nodeid.partition("::")[0], []).append(nodeid)
    for first, *others in list(files.values())[: limits.REORDERED_TOLD_MAX]:
        more = f" and {len(others)} more of its file" if others else ""
        before = "was skipped" if first in skipped else "failed"
        sys.stderr.write(f"muster: {before} in another order, but passed in pytest's: {first_line(first)}{more}\n")
    if len(files) > limits.REORDERED_TOLD_MAX:
        sys.stderr.write(f"muster: the same happened in {len(files) - limits.REORDERED_TOLD_MAX} more files\n")
    known = remembered(config, FILES)
    again = known.intersection(nodeid.partition("::")[0] for nodeid, behind_all in passed if behind_all)
    store(config, BEHIND_ALL, remembered(config, BEHIND_ALL) | again)
    store(config, FILES, known.union(files))


def tell_timed(passed: list[str]) -> None:
    """They are not remembered: keeping their files together would not help."""
    for nodeid in passed[: limits.REORDERED_TOLD_MAX]:
        sys.stderr.write(f"muster: failed while other tests were running, but passed alone: {first_line(nodeid)}\n")
    if len(passed) > limits.REORDERED_TOLD_MAX:
        sys.stderr.write(f"muster: the same happened to {len(passed) - limits.REORDERED_TOLD_MAX} more tests\n")


def tell_unchecked(failed: set[str], has_crash: bool, is_local: bool) -> None:
    failures = "1 failure" if len(failed) == 1 else f"{len(failed)} failures"
    tests = " and ".join(words for words, applies in ((failures, bool(failed)), ("a crash", has_crash)) if applies)
    if tests:
        cure = "--slots 1" if is_local else "--slots 1 without a cluster"
        sys.stderr.write(f"muster: not all earlier tests ran before {tests}. If pytest has another result, use {cure}.\n")
