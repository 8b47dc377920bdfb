"""The number of processes that the options and hooks of pytest-xdist allow."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import pytest

AUTO_HOOK, AUTO_VARIABLE = "pytest_xdist_auto_num_workers", "PYTEST_XDIST_AUTO_NUM_WORKERS"


class Limit(NamedTuple):
    processes: int
    reason: str


def of_auto(config: pytest.Config) -> Limit | None:
    """What the suite makes of `-n auto`; None if it leaves that to the number of processors."""
    if getattr(config.option, "numprocesses", None) not in ("auto", "logical"):
        return None
    hook = getattr(config.hook, AUTO_HOOK, None)
    if hook is not None and len(hook.get_hookimpls()) > 1:
        count = hook(config=config)
        return Limit(count, f"{AUTO_HOOK} returned {count}") if isinstance(count, int) else None
    value = os.environ.get(AUTO_VARIABLE, "").strip()
    return Limit(int(value), f"{AUTO_VARIABLE} is {value}") if value.isdecimal() else None


def given(option: str, value: object) -> Limit | None:
    return Limit(int(str(value)), f"{option} {value} was given") if str(value).isdecimal() else None
