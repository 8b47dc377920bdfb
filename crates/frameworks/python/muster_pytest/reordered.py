"""Files with a test that failed out of order and passed in order. pytest's cache remembers them, and they are not divided again."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from muster_pytest import limits
from muster_pytest.outcome import first_line

if TYPE_CHECKING:
    import pytest

KEY = "muster/ordered_files"


def remembered(config: pytest.Config) -> set[str]:
    """Empty without a cache. Such failures are then checked anew."""
    files = config.cache.get(KEY, []) if hasattr(config, "cache") else []
    return set(map(str, files)) if isinstance(files, list) else set()


def remember(config: pytest.Config, nodeids: list[str]) -> None:
    """Also names the first such test of each file."""
    files: dict[str, list[str]] = {}
    for nodeid in nodeids:
        files.setdefault(nodeid.partition("::")[0], []).append(nodeid)
    for first, *others in list(files.values())[: limits.REORDERED_TOLD_MAX]:
        more = f" and {len(others)} more of its file" if others else ""
        sys.stderr.write(f"muster: failed in another order, but passed in pytest's: {first_line(first)}{more}\n")
    if len(files) > limits.REORDERED_TOLD_MAX:
        sys.stderr.write(f"muster: the same happened in {len(files) - limits.REORDERED_TOLD_MAX} more files\n")
    if files and hasattr(config, "cache"):
        config.cache.set(KEY, sorted(remembered(config).union(files)))
