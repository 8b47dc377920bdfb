"""Results for names that are no tests of pytest: modules that were not loaded, and tests that this worker lacks."""

from __future__ import annotations

from difflib import get_close_matches
from itertools import islice
from typing import TYPE_CHECKING, Any

from muster_pytest import limits, outcome

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

    from muster_pytest.listing import Stand


def result_of(runner: Any, entry: dict[str, Any], stand: Stand | None) -> tuple[dict[str, object], str]:
    """Returns the output, too."""
    if stand is None:
        return of_missing(entry["item"], runner.tests, runner.config.rootpath), ""
    result = of_module(stand)
    if stand.report.skipped:
        return result, ""
    runner.stop_if_due(result)
    return result, runner.renderer.render([stand.report], "", entry.get("color"))


def nearest(name: str, others: Collection[str]) -> list[str]:
    """The names most like it: of the same function with other parameters first, then of the same file."""
    found: list[str] = []
    for end in ("[", "::"):
        begin = name.partition(end)[0]
        same = (other for other in others if other.partition(end)[0] == begin and other not in found)
        found += get_close_matches(name, list(islice(same, limits.NEAREST_COMPARED_MAX)), limits.NEAREST_MAX, cutoff=0)
    return found[: limits.NEAREST_MAX]


def of_missing(name: str, tests: Collection[str], root: Path) -> dict[str, object]:
    message = f"there is no such test here: {len(tests)} tests were collected from {root}"
    near = nearest(name, tests)
    if near:
        message += f", the most like it are {', '.join(near)}"
    return {"outcome": "env", "message": message[: limits.MESSAGE_CHARS_MAX], "phase": "setup"}


def of_module(stand: Stand) -> dict[str, object]:
    place = {"file": stand.file, "line": stand.line, "phase": "setup"}
    if stand.report.skipped:
        return {**place, "outcome": "skipped", "message": stand.skipped}
    _, _, message = outcome.crash(stand.report)
    return {**place, "outcome": "failed", "message": f"error while loading: {outcome.first_line(message)}"}
