#!/usr/bin/env python3
"""Runs three coordinators with TLS in network namespaces, far apart or on slow disks, and takes their leader away.

Each cluster is idle first. Then a worker keeps all processors busy with tests, and the leader is killed, stopped and cut off.
Exits with 1 after an election without a fault, a failover above ten round trips and a second, or a test that did not pass at once.
The pause between two results may be half a second longer than the failover, for the worker to connect again.
Last, all nodes restart at new addresses, and must accept a write within five seconds.
Needs root, iproute2, and strace for slow disks.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from namespaces import Network, address

NODES = range(3)
FAULTS = ("killed", "stopped", "cut off")
READY_S = 60
TEST_S = 0.1
WORKER_S = 0.5
MOVE_S = 5
BUSY_TEST = f"timeout {TEST_S} sh -c 'while :; do :; done'; true"
SLOTS = len(os.sched_getaffinity(0))


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + READY_S
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"no {what} after {READY_S} s")
        time.sleep(0.02)


class Cluster:
    def __init__(self, muster: str, folder: Path, network: Network, fsync_ms: int) -> None:
        self.muster, self.folder, self.network, self.fsync_ms = muster, folder, network, fsync_ms
        self.port = 8080
        setup = ["certs init --dir .", "token --tokens tokens.json create --role admin --name bench --out token"]
        setup += [f"certs issue n{node} --role node --host {address(node)} --dir ." for node in NODES]
        for line in setup:
            subprocess.run([muster, *line.split()], cwd=folder, check=True, capture_output=True)
        self.nodes = [self.start(node) for node in NODES]

    def start(self, node: int) -> subprocess.Popen[bytes]:
        peers = ",".join(f"{address(other)}:{self.port}" for other in NODES)
        line = f"coordinator --enable-redundancy --node-id n{node} --listen {address(node)}:{self.port} --peers {peers}"
        line += f" --data-dir n{node} --tls-ca ca.pem --tls-cert n{node}.pem --tls-key n{node}.key --tokens tokens.json"
        slow = f"strace -Df --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit={self.fsync_ms}ms"
        words = [*self.network.on(node), *(slow.split() if self.fsync_ms else ()), self.muster, *line.split()]
        with open(self.folder / f"n{node}.log", "ab") as log:
            return subprocess.Popen(words, cwd=self.folder, stdout=log, stderr=log)

    def client(self, line: str, *nodes: int) -> subprocess.Popen[bytes]:
        urls = ",".join(f"https://{address(node)}:{self.port}" for node in nodes)
        line += f" --cluster {urls} --tls-ca ca.pem --token-file token --output json"
        words = [*self.network.on(self.network.near), self.muster, *line.split()]
        with open(self.folder / "clients.log", "ab") as log:
            return subprocess.Popen(words, cwd=self.folder, stdout=subprocess.PIPE, stderr=log)

    def ask(self, line: str, *nodes: int) -> list[dict[str, Any]]:
        """Empty if the command fails."""
        client = self.client(line, *nodes)
        said = client.communicate(timeout=READY_S)[0]
        return [json.loads(row) for row in said.splitlines()] if client.returncode == 0 else []

    def leader(self) -> tuple[int, int]:
        """The leader and its term, once both others follow it."""
        rows: list[dict[str, Any]] = []

        def agree() -> bool:
            rows[:] = self.ask("nodes", *NODES)
            return sorted(str(row["role"]) for row in rows) == ["follower", "follower", "leader"] and len({row["term"] for row in rows}) == 1

        until("leader", agree)
        return next((int(row["id"][1:]), row["term"]) for row in rows if row["role"] == "leader")

    @contextlib.contextmanager
    def without(self, node: int, fault: str) -> Iterator[None]:
        if fault == "cut off":
            self.network.cut_off = node
        else:
            self.nodes[node].send_signal(signal.SIGKILL if fault == "killed" else signal.SIGSTOP)
        yield
        self.network.cut_off = None
        self.nodes[node].send_signal(signal.SIGCONT)
        if fault == "killed":
            self.nodes[node].wait()
            self.nodes[node] = self.start(node)

    def close(self) -> None:
        for node in self.nodes:
            node.kill()
            node.wait()


@contextlib.contextmanager
def busy(cluster: Cluster, leader: int, seconds: float) -> Iterator[list[float]]:
    """Runs tests on a worker that dials the leader first. Yields the times at which a follower's client sees results."""
    followers, count = [node for node in NODES if node != leader], int(seconds / TEST_S * SLOTS)
    (cluster.folder / "jobs.txt").write_text("".join(f"{BUSY_TEST} {number}\n" for number in range(count)))
    worker = cluster.client(f"worker --slots {SLOTS} --data-dir worker", leader, *followers)
    run = cluster.client("run --cmds jobs.txt --shell --workspace none", *followers)
    times: list[float] = []

    def read() -> None:
        for row in map(json.loads, run.stdout or ()):
            if row["type"] == "result" and len(row["attempts"]) == 1:
                times.append(time.monotonic())

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    yield times
    code = run.wait(READY_S + 10 * seconds)
    reader.join()
    if (code, len(times)) != (0, count):
        raise SystemExit(f"exit code {code}; {len(times)} of {count} tests ended in their first attempt")
    worker.terminate()
    worker.communicate()


def fail_over(cluster: Cluster, fault: str) -> tuple[float, float]:
    """Seconds until a new command has written through a follower, and the longest time without a result."""
    leader, _ = cluster.leader()
    with busy(cluster, leader, 6) as times:
        until("results", lambda: len(times) >= 15 * SLOTS)
        before, began = len(times), time.monotonic()
        with cluster.without(leader, fault):
            until("write", lambda: cluster.ask("tenants set bench --weight 2", (leader + 1) % len(NODES)))
            written = time.monotonic()
            until("results", lambda: len(times) >= before + 20 * SLOTS)
    return written - began, max(later - earlier for earlier, later in itertools.pairwise(times[before - 1 :]))


def move(cluster: Cluster) -> float:
    """Seconds from a restart of all nodes at new addresses until a command has written."""
    cluster.close()
    cluster.port += 1
    began = time.monotonic()
    cluster.nodes = [cluster.start(node) for node in NODES]
    until("write", lambda: cluster.ask("tenants set bench --weight 2", *NODES))
    return time.monotonic() - began


def measure(cluster: Cluster, round_trip_ms: int, seconds: int, trials: int) -> bool:
    """Prints a row. True if it keeps the limits."""
    leader, term = cluster.leader()
    time.sleep(seconds)
    with busy(cluster, leader, seconds):
        pass
    elections = cluster.leader()[1] - term
    if not trials:
        print(f"| {round_trip_ms} ms | {cluster.fsync_ms} ms | {elections} |{' - |' * (len(FAULTS) + 3)}", flush=True)
        return elections == 0
    failovers = [[fail_over(cluster, fault) for _ in range(trials)] for fault in FAULTS]
    writes = [max(write for write, _ in each) for each in failovers]
    silence = max(silence for each in failovers for _, silence in each)
    limit = 1 + round_trip_ms / 100
    moved = move(cluster)
    cells = " | ".join(f"{figure:.2f} s" for figure in (*writes, limit, silence, moved))
    print(f"| {round_trip_ms} ms | {cluster.fsync_ms} ms | {elections} | {cells} |", flush=True)
    return elections == 0 and max(writes) <= limit and silence <= max(writes) + WORKER_S and moved <= MOVE_S


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", default=["0", "5", "20", "80", "200", "5+100"], help="round trip in ms, or ROUND_TRIP+FSYNC")
    parser.add_argument("--muster", default="target/release/muster", type=os.path.abspath)
    parser.add_argument("--seconds", type=int, default=60, help="length of the idle phase, and of the busy one [%(default)s]")
    parser.add_argument("--trials", type=int, default=3, help="failovers of each kind; the worst counts [%(default)s]")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep data and logs below this directory")
    args = parser.parse_args()
    print(f"| round trip | added to fsyncs | elections | {' | '.join(FAULTS)} | limit | no results for | new addresses |\n{'|---' * 9}|")
    kept = []
    for row in args.rows:
        round_trip, _, fsync = row.partition("+")
        with contextlib.ExitStack() as stack:
            folder = (args.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))) / row
            folder.mkdir(parents=True)
            network = stack.enter_context(contextlib.closing(Network(len(NODES), int(round_trip) / 2_000)))
            cluster = stack.enter_context(contextlib.closing(Cluster(args.muster, folder, network, int(fsync or 0))))
            kept.append(measure(cluster, int(round_trip), args.seconds, args.trials))
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
