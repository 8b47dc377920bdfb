"""Finds the files and directories that the project's code names in places where other programs write too, such as /tmp."""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from functools import cached_property
from itertools import islice

from muster_pytest import limits, state, tree

# Tests replace these.
_scan, _FileIO, _environ, _modules = os.scandir, io.FileIO, os.environ, sys.modules
# A whole string, or a whole part of a path.
NAME = re.compile(rb"""(?<=["'/])[\w.-]{3,100}(?=["'/])""")
IN_HOME = (".config", ".cache", ".local/share", ".local/state", "Library/Application Support", "Library/Caches")


def common_folders() -> set[str]:
    """Tests may have set these variables."""
    home = _environ.get("HOME", "")
    named = (_environ.get(name, "") for name in ("TMPDIR", "XDG_CONFIG_HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME"))
    in_home = (f"{home}/{folder}" for folder in IN_HOME if home)
    return {folder.rstrip("/") for folder in ("/tmp", "/var/tmp", home, *named, *in_home) if folder.rstrip("/")}


class NamedPlaces:
    """`own` is a directory of muster's, in which runners write all the time."""

    def __init__(self, project: str, own: str) -> None:
        self.project, self.own = project, own

    @cached_property
    def names(self) -> set[str]:
        names: set[bytes] = set()
        left = limits.NAMED_SOURCE_BYTES_MAX
        for module in filter(state.is_own_module, _modules.copy().values()):
            with contextlib.suppress(OSError), _FileIO(vars(module)["__file__"]) as file:
                source = file.read(left)
                left -= len(source)
                names.update(NAME.findall(source))
        return {name.decode() for name in names} - tree.IGNORED - {".coverage"}

    def search(self) -> set[str]:
        """Takes only hidden names in the project, whose others are watched anyway, and at home, whose others are the user's."""
        found: set[str] = set()
        common = common_folders()
        inner = (*common, self.project, self.own)
        for folder in common | {self.project}:
            with contextlib.suppress(OSError), _scan(folder) as entries:
                for entry in islice(entries, limits.NAMED_ENTRIES_MAX):
                    is_named = entry.name in self.names and (entry.name.startswith(".") or folder not in (self.project, _environ.get("HOME")))
                    if is_named and not any(f"{each}/".startswith(f"{entry.path}/") for each in inner):
                        found.add(entry.path)
        return found
