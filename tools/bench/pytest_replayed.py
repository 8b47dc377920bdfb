#!/usr/bin/env python3
"""Compares how muster and pytest-xdist divide real suites among more processes than this machine has processors.

    tools/bench/pytest_replayed.py [--muster PATH] [--slots 8] [--work DIR] [SUITE ...]

Each suite of suites.toml runs once with pytest. Then it is loaded as usual, but each test only sleeps in proportion to its real
time. The figures are the time from the first test to the last, divided by the shortest possible: an equal share of all tests, or
the longest one. Needs Python 3.11 with venv, and PyPI (the first time).
"""

import argparse
import json
import shutil
import statistics
import sys
from pathlib import Path

import common
import measured
import suites

# The tests of a suite sleep this long for each slot.
SHARE_S = 3
LIMIT_S = 600
COLUMNS = ("xdist worksteal", "muster", "muster, with history", "--independent", "--independent, with history")


def measure(suite: suites.Suite, args: argparse.Namespace) -> list[float]:
    ready = suites.Prepared(suite, args.work)
    ready.renew()
    home = ready.home / "replay"
    # An installed plugin, because muster reads the hooks of a suite's own.
    plugins = home / "site-packages"
    plugins.mkdir(parents=True, exist_ok=True)
    shutil.copy(Path(__file__).with_name("replay_plugin.py"), plugins)
    env = ready.env | {"REPLAY_DIR": str(home), "PYTHONPATH": str(plugins), "PYTEST_PLUGINS": "replay_plugin"}
    durations, times = home / "durations.json", home / "times"
    if not durations.exists():
        measured.run(ready.plain(), ready.at, env, home / "log", LIMIT_S)
    seconds = json.loads(durations.read_text()).values()
    factor = SHARE_S * args.slots / sum(seconds)

    def ratio(argv: list[str]) -> float:
        times.write_text("")
        measured.run(argv, ready.at, env | {"REPLAY_FACTOR": str(factor)}, home / "log", LIMIT_S)
        tests = [[*map(float, line.split())] for line in times.read_text().splitlines()]
        if len(tests) < len(seconds):
            raise OSError(f"{len(tests)} of {len(seconds)} tests have run, see {home / 'log'}")
        return (max(map(max, tests)) - min(map(min, tests))) / max(SHARE_S, max(seconds) * factor)

    ratios = [ratio(ready.plain(f"-n{args.slots}", "--dist=worksteal"))]
    program, command, *words = ready.with_muster(args.muster, args.slots)
    for options in ([], ["--independent"]):
        ready.forget()
        ratios += [ratio([program, command, *options, *words]) for _ in range(2)]
    return ratios


def show(name: str, ratios: list[float]) -> None:
    print(f"| {name} | {' | '.join(f'{ratio:.2f}' for ratio in ratios)} |", flush=True)


def main() -> None:
    options = common.parser(__doc__ or "", "suites")
    options.add_argument("--slots", type=int, default=8)
    every = suites.table("pytest")
    args = common.parse(options, every)
    print(f"| suite | {' | '.join(COLUMNS)} |\n{'|---' * (len(COLUMNS) + 1)}|")
    rows = []
    for name in args.suites:
        try:
            rows.append(measure(every[name], args))
        except OSError as error:
            print(f"{name} cannot be measured: {error}", file=sys.stderr)
            continue
        show(name, rows[-1])
    show("geometric mean", [*map(statistics.geometric_mean, zip(*rows))])
    sys.exit(len(rows) < len(args.suites))


if __name__ == "__main__":
    main()
