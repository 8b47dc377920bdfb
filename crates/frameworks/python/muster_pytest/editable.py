"""Editable installs point at the original project. A worker that can see it must still import its own copy.

A directory stays in use if the copy lacks some of its files: git ignores them, and the suite may need them.
"""

from __future__ import annotations

import glob
import os
import sys
from typing import TYPE_CHECKING

from muster_pytest.twins import MODULES, SITES

if TYPE_CHECKING:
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
        return copy if os.path.isdir(copy) and not lacks_files(path, copy, is_package) else path
    # A finder names a single module without its ending.
    return copy if os.path.isfile(copy) or os.path.isfile(f"{copy}.py") else path


def lacks_files(original: str, copy: str, is_package: bool) -> bool:
    """In a package, data counts too. Outside of one, only what Python can import does."""
    try:
        with os.scandir(original) as found:
            entries = [entry for entry in found if not entry.name.startswith(".") and not entry.name.endswith(UNUSED)]
    except (FileNotFoundError, PermissionError):
        # Tests could not read anything there either.
        return False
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
            lacks = goes_deeper and (is_package or entry.name.isidentifier()) and lacks_files(entry.path, own, is_package)
        if lacks:
            return True
    return False


def has_egg_links() -> bool:
    """After `setup.py develop`, the only metadata of a package is in the project."""
    return any(glob.glob(os.path.join(glob.escape(entry), "*.egg-link")) for entry in sys.path if isinstance(entry, str))
