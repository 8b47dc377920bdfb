"""Editable installs point at the original project. A worker that can see it must still import its own copy.

A directory stays in use if the copy lacks some of its files: git ignores them, and the suite may need them.
"""

from __future__ import annotations

import glob
import os
import sys
from types import ModuleType
from typing import TYPE_CHECKING

from muster_pytest.outcome import first_line
from muster_pytest.twins import MODULES, SITES

if TYPE_CHECKING:
    from collections.abc import Iterable

    from muster_pytest.moved import Move

# Names of caches, and of what compilers, editors and runs leave behind.
UNUSED = ("__pycache__", ".pyc", ".c", ".cpp", ".o", ".log", ".orig", "~")


def follow(move: Move) -> None:
    if not move:
        return
    sys.path[:] = [place(move, entry, is_package=False) for entry in sys.path]
    for name, module in list(sys.modules.items()):
        # Those of setuptools.
        if name.startswith("__editable___") and name.endswith("_finder"):
            packages = getattr(module, "MAPPING", {})
            packages.update({package: place(move, path, is_package=True) for package, path in packages.items()})
            for paths in getattr(module, "NAMESPACES", {}).values():
                paths[:] = [place(move, path, is_package=True) for path in paths]


def place(move: Move, path: str, is_package: bool) -> str:
    """From where to import instead of `path`."""
    copy = move.in_copy(path) if isinstance(path, str) else ""
    if not copy or not SITES.isdisjoint(copy.removeprefix(move.copy).split(os.sep)):
        return path
    if os.path.isdir(path):
        if not os.path.isdir(copy):
            return path
        if lacking := lacking_file(path, copy, is_package):
            move.lacking[path] = os.path.relpath(lacking, move.copy)
        return path if lacking else copy
    # A finder names a single module without its ending.
    return copy if os.path.isfile(copy) or os.path.isfile(f"{copy}.py") else path


def lacking_file(original: str, copy: str, is_package: bool) -> str:
    """Empty if the copy lacks none. In a package, data counts too. Outside of one, only what Python can import does."""
    try:
        with os.scandir(original) as found:
            entries = [entry for entry in found if not entry.name.startswith(".") and not entry.name.endswith(UNUSED)]
    except (FileNotFoundError, PermissionError):
        # Tests could not read anything there either.
        return ""
    is_package = is_package or any(entry.name == "__init__.py" for entry in entries)
    # Below a directory such as `build` or `node_modules`, the search would be long and find only other copies.
    goes_deeper = is_package or os.path.isdir(copy)
    for entry in entries:
        own = os.path.join(copy, entry.name)
        if not entry.is_dir(follow_symlinks=False):
            lacks = (is_package or entry.name.endswith(MODULES)) and not os.path.lexists(own)
        elif entry.name.endswith(".egg-info"):
            lacks = not os.path.isdir(own) and has_egg_links()
        else:
            own = lacking_file(entry.path, own, is_package) if goes_deeper and (is_package or entry.name.isidentifier()) else ""
            lacks = bool(own)
        if lacks:
            return own
    return ""


def has_egg_links() -> bool:
    """After `setup.py develop`, the only metadata of a package is in the project."""
    return any(glob.glob(os.path.join(glob.escape(entry), "*.egg-link")) for entry in sys.path if isinstance(entry, str))


def causes_of_original(move: Move) -> list[str]:
    """The files for lack of which this process has imported the original project."""
    if not move.lacking:
        return []
    files = [vars(module).get("__file__") for module in list(sys.modules.values()) if type(module) is ModuleType]
    own = [file for file in files if isinstance(file, str) and SITES.isdisjoint(file.split(os.sep))]
    return [name for path, name in move.lacking.items() if any(file.startswith(path + os.sep) and move.in_copy(file) for file in own)]


def tell(causes: Iterable[str]) -> None:
    if name := min(causes, default=""):
        sys.stderr.write(
            f"muster: a worker imported your project itself, because its copy lacks {first_line(name)}.\n"
            "        Coverage may miss that code. Delete the file, or add it to `include` in muster.toml.\n"
        )
