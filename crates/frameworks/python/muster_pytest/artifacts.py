"""Keeps the screenshots and Allure's results of a run as pytest would have left them."""

from __future__ import annotations

import contextlib
import os
import shutil
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

# Session fixtures that delete the screenshots of the last run, by their module. In a later process they would delete those of this run.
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


def clean_allure_once(option: Any, role: str, directory: str) -> None:
    """Each process that loads the suite would delete the results of the earlier ones."""
    if getattr(option, "clean_alluredir", False) and (directory or role == "report"):
        option.clean_alluredir = role == "collect" or (role != "report" and is_first("allure", directory))


def is_first(name: str, directory: str) -> bool:
    """False on a full disk, too: keeping old files does less harm than losing new ones."""
    try:
        os.close(os.open(f"{directory}/cleaned-{name}", os.O_CREAT | os.O_EXCL, 0o600))
    except OSError:
        return False
    return True


class Screenshots:
    """pytest-playwright takes a test that moves to another runner for a failure, and keeps its screenshot and trace."""

    def __init__(self) -> None:
        self.folder = ""

    def before_teardown(self, item: Any) -> None:
        """Only the plugin's own fixture names a folder for each test."""
        self.folder = ""
        if "output_path" in (getattr(item, "funcargs", None) or ()):
            *_, fixture = item._request._arg2fixturedefs.get("output_path") or [None]
            if fixture and getattr(fixture.func, "__module__", "").startswith("pytest_playwright"):
                self.folder = item.funcargs["output_path"]

    def discard(self) -> None:
        if self.folder:
            shutil.rmtree(self.folder, ignore_errors=True)
        self.folder = ""
