"""What the template leaves to runners that load the suite themselves: who they are to plugins, and how tests are called."""

from __future__ import annotations

import os
import pickle
import sys
import zlib
from collections import deque
from pathlib import Path
from typing import TYPE_CHECKING, Any

from muster_pytest import child, inheritance, journal, limits
from muster_pytest.inputs import KEY, Input

if TYPE_CHECKING:
    import pytest

    from muster_pytest.environment import Context
    from muster_pytest.listing import Listing
    from muster_pytest.wire import Connection

# What a runner needs before it loads the suite, and afterwards.
WORKERS, TESTS = "handover", "handover-tests"


def prepare_workers(config: pytest.Config, context: Context, inherited: inheritance.Inherited | None, has_asked: bool) -> bool:
    """False if a hook fails that plain pytest would not call. With `-n`, the user `has_asked` for workers.

    `inherited` is None if workers are forked.
    """
    try:
        if inherited is not None:
            leave_workers(config, context, inherited)
        elif any(child.own_implementations(config, "pytest_configure_node")):
            child.first_inputs[context.slot, context.slots] = child.worker_input(config, context)
    except Exception as failure:
        # These may only mean that muster lacks a part of pytest-xdist.
        if has_asked and not isinstance(failure, (AttributeError, KeyError)):
            raise
        print(f"muster: tests stayed in one process, because pytest_configure_node failed: {failure!r}", flush=True)
        return False
    return True


def leave_workers(config: pytest.Config, context: Context, inherited: inheritance.Inherited) -> None:
    if not context.directory:
        return
    inputs = []
    for slot in range(context.slots):
        context.slot = slot
        inputs.append(child.worker_input(config, context))
    write(context, WORKERS, {"inputs": inputs, "basetemp": str(context.basetemp or ""), "variables": tuple(inherited)})


def inherit_variables(context: Context) -> None:
    """Call in a runner, before it loads anything."""
    inheritance.take(*read(context, WORKERS).get("variables", ({}, False)))


def leave_tests(config: pytest.Config, context: Context, names: list[str]) -> None:
    shared_files = [(each.path, [*each.readers], [*each.writers]) for each in config.stash.get(KEY, [])]
    if context.directory:
        write(context, TESTS, {"names": names, "shared_files": shared_files, "all": journal.wants_all(config)})


def write(context: Context, name: str, given: dict[str, object]) -> None:
    """A runner that waits for the file must not see a part of it."""
    path = os.path.join(context.directory, name)
    with open(f"{path}.new", "wb") as file:
        file.write(journal.encode(given))
    os.replace(f"{path}.new", path)


def read(context: Context, name: str) -> dict[str, Any]:
    path = os.path.join(context.directory, name)
    if not (context.directory and os.path.exists(path)):
        return {}
    with open(path, "rb") as file:
        return dict(pickle.load(file))


class Given:
    """The runner's side. Where no template has loaded the suite on this machine nothing was left."""

    def __init__(self, config: pytest.Config, context: Context) -> None:
        found = read(context, WORKERS)
        self.has_template = bool(found)
        self.names: list[str] = []
        self.wants_all: bool | None = None
        inputs = found.get("inputs", [])
        own = inputs[context.slot] if context.slot < len(inputs) else {}
        # Without a template there is still one seed for all workers of the run.
        own.setdefault("randomly_seed", zlib.crc32(context.run.encode("utf-8", "replace")))
        self.workerinput = {**own, **child.identity(config, context)}
        if found.get("basetemp"):
            context.basetemp = Path(found["basetemp"])

    def read_tests(self, config: pytest.Config, context: Context, keeper: Connection) -> None:
        """Waits for a template that is still loading. Until then, the keeper speaks only to end this runner."""
        found = read(context, TESTS)
        while self.has_template and not found and not keeper.poll.poll(limits.HANDOVER_LOOK_MS):
            found = read(context, TESTS)
        self.names, self.wants_all = found.get("names", []), found.get("all")
        config.stash[KEY] = [Input(path, *map(frozenset, users)) for path, *users in found.get("shared_files", [])]

    def tell_missing(self, listing: Listing) -> bool:
        """Prints why this process lacks tests that the template has. True if it does."""
        tests, known = self.rename(listing.tests), set(self.names)
        missing = next((name for name in self.names if name not in tests), None)
        if missing is not None:
            errors = [problem["text"] for problem in listing.problems() if problem["item"] not in known]
            print(f"muster: {missing} is missing there", *errors, sep="\n", file=sys.__stderr__, flush=True)
        return missing is not None

    def rename(self, tests: dict[str, pytest.Item]) -> dict[str, pytest.Item]:
        """Tests by the names that they have in the list. Where parameters are made anew in each process, such as random
        numbers, those of one function are told apart by their order."""
        known = set(self.names)
        missing = [name for name in self.names if name not in tests]
        if not missing:
            return tests
        spare: dict[str, deque[str]] = {}
        for name in tests:
            if name not in known:
                spare.setdefault(name.partition("[")[0], deque()).append(name)
        listed = {}
        for name in missing:
            same = spare.get(name.partition("[")[0])
            if same:
                listed[same.popleft()] = name
        return {listed.get(name, name): test for name, test in tests.items()}
