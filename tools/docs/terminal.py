"""Runs commands as a reader types them."""

import json
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

# Only a hang reaches this limit.
DEADLINE_S = 180
SERVER = re.compile(r"(\w+=\S+ )*muster (coordinator|worker) ")


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)


class Job:
    """A command in its own process group, with its output in a file."""

    def __init__(self, command: str, env: dict[str, str], log: Path) -> None:
        self.command, self.log = command, log
        with log.open("w") as file:
            self.process = subprocess.Popen(
                ["bash", "-aeuo", "pipefail", "-c", command],
                cwd=env["PWD"], env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True,
            )

    def wait(self, code: int = 0) -> str:
        actual = self.process.wait(DEADLINE_S)
        output = self.log.read_text()
        assert actual == code, f"exit code {actual} instead of {code}: {self.command}\n{output}"
        return output

    def expect(self, pattern: str) -> str:
        """Waits for output that matches, and returns the match."""
        wait_until(lambda: self.process.poll() is not None or re.search(pattern, self.log.read_text()), pattern)
        match = re.search(pattern, self.log.read_text())
        assert match, f"exited without printing {pattern}: {self.command}\n{self.log.read_text()}"
        return match[0]

    def stop(self, number: int = signal.SIGKILL) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)
            self.process.wait(DEADLINE_S)


class Terminal:
    """Keeps the directory and variables between commands. `pending` has the documented commands that must still run."""

    def __init__(self, scratch: Path, env: dict[str, str], pending: list[str]) -> None:
        self.scratch, self.env, self.pending = scratch, env, pending
        self.jobs: list[Job] = []
        self.servers: list[Job] = []
        self.enter("project")

    def enter(self, project: str) -> None:
        (self.scratch / project).mkdir(exist_ok=True)
        self.env["PWD"] = str(self.scratch / project)

    def path(self, name: str) -> Path:
        return Path(self.env["PWD"], name)

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            self.path(name).parent.mkdir(parents=True, exist_ok=True)
            self.path(name).write_text(text)

    def start(self, command: str) -> Job:
        self.jobs.append(Job(command, self.env, self.scratch / f"job-{len(self.jobs)}.log"))
        return self.jobs[-1]

    def run(self, command: str, code: int = 0) -> str:
        """Checks the exit code, and returns the output. Coordinators and workers keep running, in `servers`."""
        if server := SERVER.match(command):
            self.servers.append(self.start(command))
            return self.servers[-1].expect(r"listens on .*\n" if server[2] == "coordinator" else r"worker .*slot.*\n")
        saved = self.scratch / "environment"
        save = shlex.quote(f"env -0 > {shlex.quote(str(saved))}")
        output = self.start(f"trap {save} EXIT\n{command}").wait(code)
        self.env = dict(entry.split("=", 1) for entry in saved.read_text().split("\0") if entry)
        return output

    def take(self) -> str:
        """Returns the next documented command, which the caller must run."""
        assert self.pending, "the page has fewer commands than its test expects"
        return self.pending.pop(0)

    def type(self, *patterns: str, code: int = 0) -> str:
        """Runs the next documented command, whose output must match all patterns."""
        command = self.take()
        output = self.run(command, code)
        for pattern in patterns:
            assert re.search(pattern, output), f"the output does not match {pattern!r}: {command}\n{output}"
        return output

    def rows(self, arguments: str) -> list[dict[str, Any]]:
        lines = self.run(f"muster {arguments} --output json").splitlines()
        return [json.loads(line) for line in lines if line.startswith("{")]

    def close(self) -> None:
        for job in reversed(self.jobs):
            job.stop()
        # pytest shows this after a failure.
        for job in self.jobs:
            print(f"$ {job.command.splitlines()[-1]}\n{job.log.read_text()[-2000:]}")
