#!/usr/bin/env python3
"""Upgrades a cluster of three coordinators and a worker from one muster to another while a run is going on.

  tools/upgrade.py [OLD] NEW      both are binaries; without OLD, the first release is built, once

In each order of the nodes, with snapshots from the old muster to the new one and back: every task of the run must pass in
its first attempt, no request may fail meanwhile, and all nodes must have the same state.
Exit code 0: so it was.
"""

from __future__ import annotations

import argparse
import itertools
import json
import os
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

# Few and long: between two of them the log stands still, and all nodes can be compared.
TASKS = 480
SLOTS = 4
SNAPSHOTS_KEPT = 2
READY_S = 30
RELEASE = "7e6b29f"
ROOT = Path(__file__).resolve().parents[1]


def released() -> Path:
    """The binary of the first release, built from this repository's history and kept below target/."""
    source = ROOT / "target" / "released" / RELEASE
    binary = source / "target/debug/muster"
    if not binary.exists():
        source.mkdir(parents=True, exist_ok=True)
        archive = subprocess.run(["git", "archive", RELEASE], cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x"], cwd=source, input=archive, check=True)
        env = os.environ | {"CARGO_TARGET_DIR": str(source / "target")}
        subprocess.run(["cargo", "build", "--locked"], cwd=source, env=env, check=True)
    return binary


def free_addresses(count: int) -> list[str]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    addresses = [f"127.0.0.1:{one.getsockname()[1]}" for one in sockets]
    for one in sockets:
        one.close()
    return addresses


class Cluster:
    """Three coordinators and a worker."""

    def __init__(self, folder: Path, binary: str) -> None:
        self.folder = folder
        self.addresses = free_addresses(3)
        self.nodes = [self.coordinator(binary, node) for node in range(3)]
        self.wait(binary)
        self.worker = self.start(binary, "worker", "--coordinator", self.all(), "--name", "w", "--slots", str(SLOTS))

    def all(self) -> str:
        return ",".join(self.addresses)

    def start(self, binary: str, *words: str) -> subprocess.Popen[bytes]:
        data = self.folder / "-".join(words[:1] + words[2:3])
        with open(f"{data}.log", "ab") as log:
            return subprocess.Popen([binary, *words, "--data-dir", str(data)], stdout=log, stderr=log)

    def coordinator(self, binary: str, node: int) -> subprocess.Popen[bytes]:
        peers = ",".join(address for other, address in enumerate(self.addresses) if other != node)
        own = self.addresses[node]
        words = ("--node-id", f"n{node}", "--listen", own, "--enable-redundancy", "--peers", peers)
        return self.start(binary, "coordinator", *words)

    def ask(self, binary: str, *words: str) -> subprocess.CompletedProcess[str]:
        words = (binary, *words, "--cluster", self.all())
        return subprocess.run(words, check=False, capture_output=True, text=True, timeout=60)

    def nodes_now(self, binary: str, *words: str) -> list[dict[str, Any]]:
        told = self.ask(binary, "nodes", "--output", "json", *words)
        return [json.loads(line) for line in told.stdout.splitlines()] if told.returncode == 0 else []

    def wait(self, binary: str) -> None:
        """Until all nodes answer and have what one of them has now."""
        until, wanted = time.monotonic() + READY_S, 1
        while True:
            applied = [node["applied"] or 0 for node in self.nodes_now(binary) if node["reachable"]]
            if len(applied) == 3 and min(applied) >= wanted:
                return
            wanted = max([wanted, *applied]) if wanted == 1 else wanted
            if time.monotonic() > until:
                raise SystemExit(f"only {applied} of {wanted} entries are applied after {READY_S} s")
            time.sleep(0.05)

    def states(self, binary: str) -> set[str]:
        """Checksums of all nodes at one entry."""
        while True:
            nodes = self.nodes_now(binary, "--checksum")
            if len(nodes) == 3 and len({node["checksum_applied"] for node in nodes}) == 1:
                return {node["checksum"] for node in nodes}
            time.sleep(0.1)

    def restart(self, binary: str, node: int) -> None:
        """Ends a node and starts it with this binary; it gets a snapshot, since what it misses has left the logs."""
        self.nodes[node].terminate()
        self.nodes[node].wait()
        for _ in range(SNAPSHOTS_KEPT):
            self.ask(binary, "admin", "snapshot").check_returncode()
        self.nodes[node] = self.coordinator(binary, node)
        self.wait(binary)

    def end(self) -> None:
        for process in [self.worker, *self.nodes]:
            process.kill()
            process.wait()


def requests(cluster: Cluster, binary: str, stop: threading.Event, failed: list[str]) -> None:
    while not stop.is_set():
        told = cluster.ask(binary, "runs", "--output", "json")
        if told.returncode != 0:
            failed.append(told.stderr.strip())


def check(run: subprocess.Popen[str], cluster: Cluster, binary: str, name: str) -> list[str]:
    said, _ = run.communicate(timeout=300)
    wrong = [] if run.returncode == 0 else [f"run {name}: exit code {run.returncode}: {said[-500:]}"]
    tasks = [json.loads(line) for line in cluster.ask(binary, "tasks", name, "--output", "json").stdout.splitlines()]
    if len(tasks) != TASKS:
        wrong.append(f"run {name} has {len(tasks)} tasks, not {TASKS}")
    again = [task["name"] for task in tasks if task["result"] != "passed" or len(task["attempts"]) != 1]
    if again:
        wrong.append(f"run {name}: {len(again)} tasks did not pass in their first attempt, such as {again[0]}")
    return wrong


def run(cluster: Cluster, binary: str, name: str, jobs: Path) -> subprocess.Popen[str]:
    words = [binary, "run", "--cluster", cluster.all(), "--run-id", name, "--cmds", str(jobs), "--workspace", "none"]
    return subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def upgrade(old: str, new: str, order: tuple[int, ...]) -> list[str]:
    with tempfile.TemporaryDirectory(prefix="muster-upgrade-") as folder:
        jobs = Path(folder) / "jobs.txt"
        jobs.write_text("sleep 0.25\n" * TASKS)
        cluster = Cluster(Path(folder), old)
        stop, failed = threading.Event(), list[str]()
        asking = threading.Thread(target=requests, args=(cluster, old, stop, failed))
        try:
            asking.start()
            during = run(cluster, old, "during", jobs)
            wrong = []
            for upgraded, node in enumerate(order, 1):
                if upgraded == len(order):
                    cluster.restart(old, node)
                cluster.restart(new, node)
                if len(cluster.states(new)) != 1:
                    wrong.append(f"states differ with {upgraded} nodes upgraded")
            is_over = during.poll() is not None
            wrong += check(during, cluster, new, "during")
            wrong += check(run(cluster, new, "after", jobs), cluster, new, "after")
            if is_over:
                wrong.append("the run was over before all nodes were upgraded: nothing was shown")
        finally:
            stop.set()
            asking.join()
            cluster.end()
        return wrong + [f"{len(failed)} requests failed, such as: {failed[0]}"] if failed else wrong


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", nargs="?")
    parser.add_argument("new")
    parser.add_argument("--orders", type=int, default=6, help="how many of the six orders")
    given = parser.parse_args()
    old, is_wrong = Path(given.old or released()), False
    for order in list(itertools.permutations(range(3)))[: given.orders]:
        wrong = upgrade(str(old.resolve()), str(Path(given.new).resolve()), order)
        print(f"n{order[0]}, n{order[1]}, n{order[2]}: {'; '.join(wrong) or 'right'}", flush=True)
        is_wrong |= bool(wrong)
    return int(is_wrong)


if __name__ == "__main__":
    raise SystemExit(main())
