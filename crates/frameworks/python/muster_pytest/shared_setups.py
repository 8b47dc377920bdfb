"""Surrounds the setup of a fixture that several tests share. Another runner may have a copy of it."""

from __future__ import annotations

import contextlib
from time import monotonic as _monotonic
from typing import TYPE_CHECKING, Any

import pytest

from muster_pytest import artifacts, copies, elsewhere, usage

if TYPE_CHECKING:
    from collections.abc import Generator


def surround(runner: Any, fixturedef: pytest.FixtureDef[object]) -> Generator[None, Any, None]:
    began, waited_s, copy, runner.setups.is_new = _monotonic(), 0.0, None, True
    if not runner.is_whole and runner.context.directory and copies.is_same_everywhere(fixturedef, runner.item):
        copy = copies.Copy(runner.context.directory, fixturedef)
        if runner.has_others:
            copy.let_first_begin(runner.checks.sequence, runner.tests.values())
        waited_s, began = _monotonic() - began, _monotonic()
        copy.begin()
        if runner.has_others and copy.is_taken():
            copy.end(is_made=False)
            runner.gave_way = True
            pytest.fail(f"another slot has {copy.name}", pytrace=False)
    waiting = elsewhere.Waiting(copy) if runner.has_others and elsewhere.may_wait() else contextlib.nullcontext()
    with waiting, contextlib.ExitStack() as stack:
        if fixturedef.scope == "session":
            stack.enter_context(artifacts.cleaning_once(fixturedef, runner.checks.repairs.directory))
            stack.enter_context(runner.ports.paused())
            stack.enter_context(runner.databases.session_setup(fixturedef))
        raised = (yield).excinfo
    if fixturedef.scope == "session":
        runner.setups.add(_monotonic() - began, fixturedef)
        if copies.is_same_everywhere(fixturedef, runner.item):
            runner.checks.times.pending[copies.full_name(fixturedef)] = _monotonic() - began, waited_s
        # Its programs count only if another runner has a copy.
        runner.used_before = usage.now()
    if copy is not None:
        # A command may have changed the database before this runner was refused.
        copy.end(is_made=raised is None or (runner.databases.refused is not None and copy.has_run_command()))
        runner.copies.append(copy)
    if raised is not None and runner.has_others and runner.databases.refused is None:
        runner.gave_way |= elsewhere.is_skip_for_taken(raised[1]) or (copy is not None and copy.is_made_elsewhere())
