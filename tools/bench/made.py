"""A place in which made suites of pytest are written and run."""

import shutil
import subprocess
import sys
from pathlib import Path

import common
import suites

# Texts by their paths.
Files = dict[str, str]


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
