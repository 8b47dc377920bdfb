"""Finds data that has no usual name or place, such as `~/.shop/notes`.

The signs are weak, and many files that are only read have them too. So such a place counts only once a test changes it.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from muster_pytest import data_names, data_paths, limits

if TYPE_CHECKING:
    from muster_pytest.data_names import DataNames

# Tests may replace this.
_environ = os.environ
# Parts of paths that belong to a tool or to one process, and files that no test builds on.
NOT_DATA = re.compile(
    r"cache|-packages/|/popen-gw|/pytest-of-|/tmp\w{8}|/\.(git|hg|hypothesis|venv|[nt]ox)(/|$)|/\.(coverage|testmon)"
    r"|/(logs?|\.?muster)(/|$)|\.log\b|\.(pyc?|so|lock|pid|tmp)$"
)
# Libraries such as platformdirs add these, and each holds the data of many applications.
COMMON = frozenset((".config", ".local", "share", "state"))
OF_SYSTEM = re.compile(r"HOME|(OLD)?PWD|TMP(DIR)?|TEMP|(PYTHON)?PATH|VIRTUAL_ENV|(XDG|MUSTER|PYTEST)_\w+")
OF_SQLITE = (".db", ".sqlite", ".sqlite3")


def root_of(path: str, project: str) -> str:
    """The project, the home directory or the temporary one. Empty if the path is elsewhere, or cannot be data."""
    roots = (root for root in (project, data_names.HOME, data_paths.TEMPORARY) if root and path.startswith(f"{root}/"))
    root = max(roots, key=len, default="")
    inside = path.removeprefix(root)
    return "" if NOT_DATA.search(inside) or inside.count("/") > limits.DATA_DEPTH_MAX else root


class DataPlaces:
    def __init__(self, names: DataNames) -> None:
        self.names = names
        # Names that `tempfile` has made.
        self.random: set[str] = set()

    def is_named(self, path: str) -> bool:
        """For a file that is known to be a database."""
        root = root_of(path, self.names.project)
        if not (root and self.names.project):
            return False
        self.names.read_new_modules()
        return self.is_spelled(path, root) or (root != data_paths.TEMPORARY and path in self.of_variables())

    def around(self, path: str, is_folder: bool) -> str:
        """The outermost data directory around this path, or the path of a data file; empty if it is neither."""
        names, root = self.names, root_of(path, self.names.project)
        # The driver of SQLite reports those.
        if not root or (path.endswith(OF_SQLITE) and b"sqlite" in names.source):
            return ""
        # Tests put the names from `tempfile` into variables, too.
        given = self.of_variables() if root != data_paths.TEMPORARY else set()
        place, parts = root, path.removeprefix(f"{root}/").split("/")
        for part in parts if is_folder else parts[:-1]:
            place += f"/{part}"
            is_named = place in given or (names.may_list and part not in COMMON and self.is_spelled(place, root))
            if is_named and not f"{names.project}/".startswith(f"{place}/") and not data_names.has_code(place):
                return place
        is_data = not is_folder and names.loaders and (path in given or self.is_spelled(path, root) or self.is_chosen_by_test(path, root))
        return path if is_data else ""

    def is_chosen_by_test(self, path: str, root: str) -> bool:
        """As in `Store("test_orders.json")`, if the application itself opens it."""
        is_data = (data_names.is_for_data(path) or path.endswith(".db")) and data_paths.has_fixed_name(path, self.names.project)
        if not is_data or data_paths.GENERATED.search(path.removeprefix(root)):
            return False
        return self.random.isdisjoint(path.split("/")) and self.names.caller() in self.names.loaders

    def is_spelled(self, path: str, root: str) -> bool:
        """In the project, `__file__` may lead to the directories that are not hidden."""
        *folders, name = parts = path.removeprefix(f"{root}/").split("/")
        if root == self.names.project:
            folders = [folder for folder in folders if folder.startswith(".")]
        if data_names.is_for_data(name) and not self.names.has_name(name):
            # As in f"{table}.json".
            name = name.rpartition(".")[0]
        wanted = [name, *(folder for folder in folders if folder not in COMMON)]
        return data_names.NOT_FOR_DATA.isdisjoint(parts) and all(map(self.has_name, wanted))

    def has_name(self, name: str) -> bool:
        return self.names.has_name(name) or self.names.has_name(name.removeprefix("."))

    def of_variables(self) -> set[str]:
        """The paths in those variables of the environment that the application names."""
        named = (name for name in _environ if self.names.has_name(name) and not OF_SYSTEM.fullmatch(name))
        return {data_paths.absolute(_environ.get(name, "").rpartition(":///")[2]) for name in named}
