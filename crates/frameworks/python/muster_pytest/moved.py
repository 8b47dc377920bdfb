"""On a worker, the project may have another path than on the machine that submitted the run."""

from __future__ import annotations

import os
import re
from functools import cached_property
from typing import Any

import _pytest.python


def escaped(path: str) -> str:
    """As pytest writes a parameter into the name of a test."""
    return path.encode("unicode_escape").decode("ascii")


class Move:
    """Both roots are empty if the project has not moved."""

    def __init__(self, original: str, copy: str) -> None:
        self.original = original
        # Python knows its working directory, and so the files of tests, only by the real path.
        self.copy = copy and os.path.realpath(copy)
        # Directories of the original that Python still imports from, each with a file that its copy lacks.
        self.lacking: dict[str, str] = {}

    def __bool__(self) -> bool:
        return bool(self.original and self.copy)

    def in_copy(self, path: str) -> str:
        """Empty for a path outside of the original."""
        root, real = os.path.realpath(self.original), os.path.realpath(path)
        is_inside = os.path.isabs(path) and f"{real}/".startswith(f"{root}/") and not f"{real}/".startswith(f"{self.copy}/")
        return self.copy + real.removeprefix(root) if is_inside else ""

    @cached_property
    def roots(self) -> re.Pattern[str]:
        """Also finds the original, whose path may contain that of the copy."""
        paths = sorted({self.copy, escaped(self.copy), escaped(self.original)}, key=len, reverse=True)
        return re.compile(rf"(?:{'|'.join(map(re.escape, paths))})(?!\w)")

    def original_name(self, name: str) -> str:
        """The name that a test of the copy has in the original."""
        return self.roots.sub(lambda _: escaped(self.original), name) if self else name

    def original_argument(self, word: str) -> str:
        """The worker has replaced the path also in the parameters of a test that an argument names."""
        function, bracket, parameters = word.partition("[")
        return function + bracket + self.original_name(parameters) if "::" in function else word

    def keep_names(self) -> None:
        """Makes pytest name parameters as in the original, so that its reports have those names too."""
        if not self:
            return
        known = vars(_pytest.python)
        call: Any = known.get("CallSpec") or known.get("CallSpec2")
        maker: Any = known.get("IdMaker")
        add: Any = getattr(call, "setmulti", None)
        shorten: Any = getattr(maker, "_apply_long_str_strategy", None)

        def add_original(*arguments: object, **options: object) -> object:
            if isinstance(name := options.get("id"), str):
                options["id"] = self.original_name(name)
            return add(*arguments, **options)

        def shorten_original(maker: object, value: object, *arguments: object, **options: object) -> object:
            # From pytest 9.2 on, a long value gets another name, and the path of a copy is long.
            if isinstance(value, str) and self.copy in value:
                value = self.roots.sub(lambda _: self.original, value)
            return shorten(maker, value, *arguments, **options)

        if add is not None:
            call.setmulti = add_original
        if shorten is not None:
            maker._apply_long_str_strategy = shorten_original
