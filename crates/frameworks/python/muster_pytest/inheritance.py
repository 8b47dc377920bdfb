"""Workers of pytest-xdist inherit what their controller has changed in its environment before it collects."""

from __future__ import annotations

import os
from typing import NamedTuple

# muster and pytest set these in each process.
OWN = (b"MUSTER_", b"PYTEST_XDIST_", b"PYTEST_VERSION", b"COV_CORE_", b"COVERAGE_FILE")


class Inherited(NamedTuple):
    # None removes a variable.
    values: dict[bytes, bytes | None]
    # Without `-n`, `setdefault` may never have met the values of a controller. It then makes one for each worker.
    give_way: bool


class Changes:
    """The controller's side."""

    def __init__(self) -> None:
        self.before = dict(os.environb)
        self.values: dict[bytes, bytes | None] = {}

    def skip(self) -> None:
        self.before = dict(os.environb)

    def note(self) -> None:
        before, now = self.before, dict(os.environb)
        names = (name for name in {*before, *now} if before.get(name) != now.get(name) and not name.startswith(OWN))
        self.values.update({name: now.get(name) for name in names})


def take(values: dict[bytes, bytes | None], give_way: bool) -> None:
    """Call in a runner, before it loads anything. `Role.stop` restores `setdefault`."""
    new, original = {os.fsdecode(name) for name in values if name not in os.environb}, os.environ.setdefault
    for name, value in values.items():
        if value is None:
            os.environb.pop(name, None)
        else:
            os.environb[name] = value

    def setdefault(key: str, value: str) -> str:
        if key in new and os.environb.get(os.fsencode(key)) == values[os.fsencode(key)]:
            new.remove(key)
            os.environ[key] = value
        return original(key, value)

    if give_way and new:
        vars(os.environ)["setdefault"] = setdefault
