"""Plugins whose session fixture deletes the screenshots of the last run. In a later process it would delete those of this run."""

from __future__ import annotations

import contextlib
import os
import shutil
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

# The name of the fixture, by its module.
CLEANERS = {
    "pytest_playwright.pytest_playwright": "delete_output_dir",
    "pytest_playwright_asyncio.pytest_playwright": "delete_output_dir",
    "pytest_playwright_visual_snapshot.plugin": "cleanup_snapshot_failures",
}


@contextlib.contextmanager
def cleaning_once(fixture: Any, directory: str) -> Iterator[None]:
    """Around the setup of a session fixture. All processes of the run share `directory`."""
    if not directory or CLEANERS.get(getattr(fixture.func, "__module__", "")) != fixture.argname or is_first(fixture.argname, directory):
        yield
        return
    original = shutil.rmtree
    vars(shutil)["rmtree"] = lambda *_, **__: None
    try:
        yield
    finally:
        vars(shutil)["rmtree"] = original


def is_first(name: str, directory: str) -> bool:
    """False on a full disk, too: keeping old files does less harm than losing new ones."""
    try:
        os.close(os.open(f"{directory}/cleaned-{name}", os.O_CREAT | os.O_EXCL, 0o600))
    except OSError:
        return False
    return True
