"""A place in which made suites of pytest are written and run."""

import math
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import common
import measured
import suites

# Texts by their paths.
Files = dict[str, str]
LIMIT_S = 60


class Place:
    """Installs pytest below `work`, or exits. muster keeps its history there, too."""

    def __init__(self, work: Path, muster: str) -> None:
        self.work, self.muster = work, muster
        self.python = work / "venv/bin/python"
        self.env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(work / "state")}
        try:
            if not self.python.exists():
                suites.sh([sys.executable, "-m", "venv", str(work / "venv")], work)
            suites.sh([str(self.python), "-m", "pip", "-q", "--disable-pip-version-check", "install", suites.PYTEST], work)
        except (OSError, subprocess.SubprocessError) as error:
            sys.exit(f"cannot install pytest: {error}")

    def make(self, name: str, files: Files) -> Path:
        at = self.work / name
        shutil.rmtree(at, ignore_errors=True)
        for path, text in ({"pytest.ini": "[pytest]\n"} | files).items():
            (at / path).parent.mkdir(parents=True, exist_ok=True)
            (at / path).write_text(text)
        return at

    def seconds(self, at: Path, argv: list[str], history: Path | None = None) -> float:
        """Wall time of a green run; infinite if it was stopped at the limit. `history` is a copy of muster's state to begin with."""
        log = self.work / "log.txt"
        shutil.rmtree(self.work / "state", ignore_errors=True)
        if history:
            shutil.copytree(history, self.work / "state")
        ended = measured.run(argv, at, self.env, log, LIMIT_S)
        if ended.code:
            sys.exit(f"{at.name}, {argv[:2]}: exit code {ended.code}:\n{log.read_text()[-2000:]}")
        return math.inf if ended.code is None else ended.wall_s

    def history_of(self, at: Path, argv: list[str]) -> Path:
        """Runs a command, and returns the state that muster has afterwards."""
        self.seconds(at, argv)
        shutil.rmtree(self.work / "history", ignore_errors=True)
        return (self.work / "state").rename(self.work / "history")

    def row(self, at: Path, commands: Sequence[list[str]], rounds: int, history: Path | None = None) -> str:
        """The shortest time of each command, as a row of a table."""
        times = [[self.seconds(at, argv, history) for argv in commands] for _ in range(rounds)]
        cells = (f"{seconds:.2f}" if seconds < math.inf else f"over {LIMIT_S}" for seconds in map(min, zip(*times, strict=True)))
        return f"| {at.name} | {' | '.join(cells)} |"
