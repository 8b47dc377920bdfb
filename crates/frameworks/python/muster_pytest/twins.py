"""Packages that are in the working directory and also installed. `pytest` imports the installed copy, `python -m pytest` the other.

muster does as `pytest` does, unless the options make sense only for the copy in the working directory.
"""

from __future__ import annotations

import importlib
import os
import sys
from importlib.machinery import PathFinder
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    import pytest

MODULES = (".py", ".so")
SITES = frozenset(("site-packages", "dist-packages"))


class Twins:
    def __init__(self) -> None:
        self.here = Path.cwd()
        # The directory of each installed copy, by the package's name.
        self.installed: dict[str, Path] = {}
        for package in self.here.glob("*/__init__.py"):
            spec = PathFinder.find_spec(package.parent.name)
            folder = Path(spec.origin).parent if spec is not None and spec.origin else Path()
            if folder.name == package.parent.name and folder.parent.name in SITES:
                self.installed[folder.name] = folder
        if str(self.here) not in sys.path and not getattr(sys.flags, "safe_path", sys.flags.isolated):
            sys.path.append(str(self.here))

    def follow_arguments(self, arguments: list[str]) -> None:
        """Call before pytest starts: it imports plugins before it reads its options."""
        if "--pyargs" not in arguments:
            # A bare name after an option may be its value.
            self.follow(word for last, word in zip(["", *arguments], arguments) if "/" in word or not last.startswith("-"))

    def follow_options(self, config: pytest.Config) -> None:
        """coverage.py takes a source for a directory if there is one, and would find none of its files executed."""
        sources = getattr(config.known_args_namespace, "cov_source", None)
        if self.installed and sources:
            settings = importlib.import_module("coverage").Coverage(config_file=config.known_args_namespace.cov_config).config
            self.follow((settings.source or ()) if True in sources else sources)

    def follow(self, paths: Iterable[str]) -> None:
        """Puts the working directory first if a path leads into a twin there."""
        named = {os.path.relpath(path or os.curdir, self.here).partition(os.sep)[0] for path in paths}
        if not named.isdisjoint(self.installed) and all(map(self.is_complete, self.installed)):
            sys.path.insert(0, str(self.here))
            self.installed = {}

    def is_complete(self, name: str) -> bool:
        """False if the installed copy has modules that were built or generated."""
        theirs = self.installed[name]
        return all((self.here / name / path.relative_to(theirs)).exists() for path in theirs.rglob("*") if path.suffix in MODULES)

    def lines(self) -> list[str]:
        """A warning for each package whose installed copy is loaded, and is not the code in the working directory."""
        changed = ((name, self.changed_file(name)) for name in self.installed)
        return [
            f"WARNING the tests import the installed {name}, but {file} differs from it: install it again, or set PYTHONPATH=."
            for name, file in changed
            if file
        ]

    def changed_file(self, name: str) -> str:
        prefix = f"{self.installed[name]}{os.sep}"
        for key, module in list(sys.modules.items()):
            file = vars(module).get("__file__") if key.partition(".")[0] == name and type(module) is type(sys) else None
            if isinstance(file, str) and file.startswith(prefix):
                own = self.here / name / file.removeprefix(prefix)
                if own.is_file() and own.read_bytes() != Path(file).read_bytes():
                    return str(own.relative_to(self.here))
        return ""
