"""Follows imports in functions, and the lazy imports of Python 3.15, to modules that are loaded already. Imports nothing."""

from __future__ import annotations

import dis
import sys
import types
from itertools import accumulate
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType, FunctionType

IMPORT = dis.opmap["IMPORT_NAME"]
LAZY = getattr(types, "LazyImportType", None)


class Imported(str):
    """Begins a path at a module that the function imports itself. A relative name begins with dots."""

    __slots__ = ()


def paths_of(steps: list[dis.Instruction]) -> dict[int, tuple[str, ...]]:
    """The path to what each step of an import gives, by the position of the next step."""
    found: dict[int, tuple[str, ...]] = {}
    module: tuple[str, ...] = ()
    has_names = False
    for at, step in enumerate(steps):
        if step.opcode == IMPORT:
            level, has_names = steps[at - 2].argval, type(steps[at - 1].argval) is tuple
            # `import a.b` gives `a`.
            name = step.argval if has_names else step.argval.partition(".")[0]
            found[at + 1] = module = (Imported("." * (level if type(level) is int else 0) + name),)
        elif step.opname == "IMPORT_FROM":
            found[at + 1] = (*module, step.argval)
            # `import a.b.c as d` goes from part to part.
            module = module if has_names else found[at + 1]
    return found


def packages_of(function: FunctionType) -> list[str]:
    """The names of the packages around a function, from the outermost one."""
    package = function.__globals__.get("__package__")
    return list(accumulate(package.split("."), "{}.{}".format)) if type(package) is str and package else []


def root_of(function: FunctionType, name: str) -> object:
    """The global or the module at which a path begins; None if there is none."""
    if type(name) is not Imported:
        return resolved(name, function.__globals__.get(name))
    rest, packages = name.lstrip("."), packages_of(function)
    level = len(name) - len(rest)
    if level > len(packages):
        return None
    return sys.modules.get(f"{packages[-level]}.{rest}".rstrip(".") if level else rest)


def resolved(name: str, value: object) -> object:
    """The value of the global `name`. For a lazy import: what it will give, or None if that is not loaded."""
    if type(value) is not LAZY:
        return value
    # Nothing else tells its target.
    target = repr(value).partition("'")[2].rpartition("'")[0]
    module, _, member = target.rpartition(".")
    if not module or (name != member and target.startswith(f"{name}.")):
        return sys.modules.get(target.partition(".")[0])
    owner = sys.modules.get(module)
    found = vars(owner).get(member) if type(owner) is types.ModuleType else None
    return sys.modules.get(target) if found is None or type(found) is LAZY else found


def values_in(code: CodeType, beside: FunctionType) -> Iterator[tuple[str, object]]:
    """What code imports, by the last part of each name. `beside` is a function of its module."""
    for root, *names in paths_of([*dis.get_instructions(code)]).values() if IMPORT in code.co_code[::2] else ():
        value = root_of(beside, root)
        for name in names:
            value = vars(value).get(name) if type(value) is types.ModuleType else None
        if value is not None:
            yield (names[-1] if names else str(root)), value
