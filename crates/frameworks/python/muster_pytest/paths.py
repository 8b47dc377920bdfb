"""Reads from bytecode how a function reaches an object, as in `app.settings().hosts`."""

from __future__ import annotations

import dis
from typing import TYPE_CHECKING, NamedTuple

from muster_pytest import late_imports, stores

if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from types import CodeType

# A global, an argument or an imported module, and then attributes and calls.
Path = tuple[str, ...]
# In a path: a call without arguments.
CALL = "()"
CALLS = ("CALL", "CALL_FUNCTION", "CALL_METHOD")
ATTRIBUTES = ("LOAD_ATTR", "LOAD_METHOD")
LOADS = ("LOAD_FAST", "LOAD_DEREF", "STORE_FAST_LOAD_FAST")
STORES = ("STORE_FAST", "STORE_DEREF")


class Use(NamedTuple):
    path: Path
    # The positions of its first step, and of the step after its last.
    start: int
    end: int


def steps_of(code: CodeType) -> list[dis.Instruction]:
    """Without those that only prepare a call."""
    return [step for step in stores.steps_of(code) if step.opname not in ("PUSH_NULL", "PRECALL")]


def uses(steps: list[dis.Instruction], arguments: Container[str]) -> Iterator[Use]:
    """Of globals, imports and these arguments, also through local variables that hold a part of them."""
    aliases: dict[str, Path] = {}
    use, imported = Use((), 0, 0), late_imports.paths_of(steps)
    for at, step in enumerate(steps):
        # From Python 3.13 on, one step may name two variables.
        names = step.argval if type(step.argval) is tuple else (step.argval,)
        if step.opname.startswith(STORES):
            aliases[names[0]] = use.path if use.end == at else imported.get(at, ())
        if step.opname == "LOAD_GLOBAL":
            root: Path = names
        elif step.opname.startswith(LOADS):
            root = aliases.get(names[-1], names[-1:] if names[-1] in arguments else ())
        else:
            continue
        if root:
            use = extended(root, steps, at)
            yield use


def extended(path: Path, steps: list[dis.Instruction], start: int) -> Use:
    end = start + 1
    while steps[end].opname in ATTRIBUTES or (steps[end].opname in CALLS and not steps[end].arg):
        path, end = (*path, steps[end].argval if steps[end].opname in ATTRIBUTES else CALL), end + 1
    return Use(path, start, end)


def result_of(code: CodeType) -> Path:
    """The way from a global or an import to what code returns or yields; empty if there is none."""
    steps = steps_of(code)
    return next((use.path for use in uses(steps, ()) if steps[use.end].opname in ("RETURN_VALUE", "YIELD_VALUE")), ())
