#!/usr/bin/env python3
"""Runs a command of muster, and meanwhile kills, freezes and deposes processes of a cluster on this machine.

    tools/bench/faults.py DIR MUSTER ARGUMENT...

DIR is that of `muster cluster up`. Each fault is printed. The exit code is that of the command, or 99 if a process of the cluster
has ended by itself.
"""

import json
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

DIED = 99
PAUSE_S = (0.2, 1.2)
FROZEN_S = (0.1, 1.0)
COMMAND_S_MAX = 60
# A test that is lost more often ends as an infrastructure failure.
WORKER_LOSSES_MAX = 2


class Cluster:
    """A cluster of `muster cluster up`."""

    def __init__(self, directory: str, muster: str) -> None:
        self.directory, self.muster = directory, muster
        self.losses = 0
        self.read_status()

    def ask(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.muster, *words], check=False, capture_output=True, text=True, timeout=COMMAND_S_MAX)

    def read_status(self) -> None:
        status = json.loads(self.ask("cluster", "status", "--dir", self.directory, "--output", "json").stdout)
        self.address: str = status["cluster"]
        self.nodes: dict[str, int | None] = {node["id"]: node["pid"] for node in status["nodes"]}
        self.workers: dict[str, int | None] = {worker["name"]: worker["pid"] for worker in status["workers"]}

    def dead(self) -> list[str]:
        self.read_status()
        return [name for name, pid in (self.nodes | self.workers).items() if not pid]

    def restart(self, name: str) -> None:
        for verb in ("kill", "start"):
            done = self.ask("cluster", verb, name, "--dir", self.directory)
            if done.returncode:
                raise RuntimeError(f"cannot {verb} {name}: {done.stderr}")

    def disturb(self) -> None:
        """Causes one fault. All processes run again afterwards."""
        name, pid = random.choice(list((self.nodes | self.workers).items()))
        assert pid, "the caller has checked that all run"
        if name in self.nodes:
            fault = random.choice(["kill", "freeze", "hand over to", "freeze and hand over to"])
        else:
            fault = random.choice(["kill", "kill the keeper of", "freeze"]) if self.losses < WORKER_LOSSES_MAX else "freeze"
            self.losses += fault != "freeze"
        print(f"fault at {time.strftime('%T')}: {fault} {name}", flush=True)
        if fault == "kill":
            self.restart(name)
        elif fault == "kill the keeper of":
            subprocess.run(["pkill", "-KILL", "--parent", str(pid), "--full", " keeper "], check=False)
        elif fault == "freeze":
            os.kill(pid, signal.SIGSTOP)
            time.sleep(random.uniform(*FROZEN_S))
        else:
            if fault.startswith("freeze"):
                os.kill(pid, signal.SIGSTOP)
            # A frozen node cannot lead, so this may fail.
            self.ask("admin", "transfer-leader", name, "--cluster", self.address)
        if fault.startswith("freeze"):
            os.kill(pid, signal.SIGCONT)


def main() -> int:
    directory, muster, *arguments = sys.argv[1:]
    cluster = Cluster(directory, muster)
    with subprocess.Popen([muster, *arguments]) as command:
        while True:
            try:
                code = command.wait(random.uniform(*PAUSE_S))
            except subprocess.TimeoutExpired:
                code = None
            if dead := cluster.dead():
                print(f"ended by itself: {', '.join(dead)}; see {Path(directory) / 'logs'}", flush=True)
                command.kill()
                return DIED
            if code is not None:
                return code
            cluster.disturb()


if __name__ == "__main__":
    sys.exit(main())
