#!/usr/bin/env python3
"""Runs made suites of pytest on six slots: of a local run, and of three workers on loopback.

    tools/bench/pytest_cluster.py [--muster PATH] [--work DIR] [SUITE ...]

The tests sleep, so the processors do not matter. Each suite runs twice: without history and with it. Exits with 1 if the
workers need more than SLOWER_MAX times as long, plus LOADING_S. Needs Python with venv, and PyPI (the first time).
"""

import contextlib
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import common
import suites

WORKERS, SLOTS = 3, 2
# Each worker gets the files, and loads the suite after the client has listed it.
SLOWER_MAX, LOADING_S = 1.25, 1.5
READY_S = 30
FIXTURE = "@pytest.fixture(scope='{}', autouse=True)\ndef shared():\n    time.sleep({})\n    yield\n"


def module(tests: int, seconds: str, fixture: str = "", check: str = "True") -> str:
    test = f"@pytest.mark.parametrize('n', range({tests}))\ndef test_step(n):\n    time.sleep({seconds})\n    assert {check}\n"
    return f"import time\nimport pytest\n{fixture}{test}"


# The number of modules, and the text of each.
SUITES = {
    "few slow tests": (1, module(24, "0.5")),
    "slow tests last": (1, module(300, "1 if n >= 294 else 0.002")),
    "slow first tests": (1, module(30, "4 if n < 2 else 0.4", FIXTURE.format("module", 0))),
    "uneven tests": (30, module(30, "0.002 * (n * 7 % 19 + 1)")),
    "slow module fixtures": (12, module(30, "0.01", FIXTURE.format("module", 0.8))),
    "one large module": (1, module(600, "0.02", FIXTURE.format("module", 0.8))),
    "failures": (12, module(30, "0.05", check="n % 10 != 9")),
}


@contextlib.contextmanager
def cluster(muster: str, data: Path) -> Iterator[str]:
    """Starts a coordinator and its workers. Gives its address."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    lines = [f"coordinator --node-id c --listen {address} --data-dir c"]
    lines += [f"worker --coordinator {address} --name w{n} --slots {SLOTS} --data-dir w{n}" for n in range(WORKERS)]
    data.mkdir(parents=True)
    with contextlib.ExitStack() as stack:
        log = stack.enter_context((data / "log.txt").open("wb"))
        for line in lines:
            process = stack.enter_context(subprocess.Popen([muster, *line.split()], cwd=data, stdout=log, stderr=log))
            stack.callback(process.terminate)
        until = time.monotonic() + READY_S
        listing = [muster, "workers", "--cluster", address, "--output", "json"]
        while len(subprocess.run(listing, check=False, capture_output=True).stdout.splitlines()) < WORKERS:
            if time.monotonic() > until:
                sys.exit(f"the workers did not connect: see {log.name}")
            time.sleep(0.1)
        yield address


def measure(name: str, at: Path, run: list[str], address: str) -> bool:
    """Prints a row. Returns whether the workers kept the limit."""
    modules, text = SUITES[name]
    at.mkdir(parents=True)
    for path, content in {"pytest.ini": "[pytest]\n", **{f"test_{n:02}.py": text for n in range(modules)}}.items():
        (at / path).write_text(content)
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(at.parent / "state")}
    places = (["--slots", str(WORKERS * SLOTS)], ["--cluster", address])
    runs = [common.timed([*run, *place], at, env) for _ in range(2) for place in places]
    counts = [common.ledger(done) for _, done in runs]
    if counts.count(counts[0]) != len(counts):
        sys.exit(f"{name}: the runs differ: {counts}")
    times = [seconds for seconds, _ in runs]
    kept = all(workers <= local * SLOWER_MAX + LOADING_S for local, workers in (times[:2], times[2:]))
    print(f"| {name} | {' | '.join(f'{seconds:.2f}' for seconds in times)} | {common.word(kept)} |", flush=True)
    return kept


def main() -> None:
    args = common.parse(common.parser(__doc__ or "", "cluster"), SUITES)
    python, runs = suites.python_with(args.work, suites.PYTEST), args.work / "runs"
    shutil.rmtree(runs, ignore_errors=True)
    print(f"| suite | local | workers | local, with history | workers, with history | limit |\n|{'---|' * 6}")
    run = [args.muster, "run", "--python", str(python)]
    with cluster(args.muster, runs / "data") as address:
        kept = [measure(name, runs / name.replace(" ", "-"), run, address) for name in args.suites]
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
