#!/usr/bin/env python3
"""Measures how evenly muster divides random suites of sleeping tests: on six local slots, and on three workers on loopback.

    tools/bench/pytest_mixtures.py [--muster PATH] [--work DIR] [SEED ...]

A suite mixes plain modules, module fixtures and classes. The figures are the time from the first test to the last, divided by a
lower bound: an equal share of all work, or the longest test or class with its setup. Needs Python with venv, and PyPI (the first time).
"""

import random
import shutil
import statistics
from dataclasses import dataclass
from pathlib import Path

import common
import pytest_cluster
import suites

SLOTS = pytest_cluster.WORKERS * pytest_cluster.SLOTS
# The tests of a suite sleep this long for each slot.
SHARE_S = 5
SEEDS = [str(seed) for seed in range(24)]
COLUMNS = ("local", "workers", "local, with history", "workers, with history")
CONFTEST = """\
import os, time, pytest
@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    began = time.monotonic()
    try: return (yield)
    finally:
        with open({!r}, 'a') as file: print(began, time.monotonic(), os.getpid(), os.getcwd(), item.nodeid, file=file)
"""


@dataclass(frozen=True)
class Module:
    seconds: list[float]
    setup_s: float | None
    is_class: bool

    def text(self) -> str:
        fixture = "" if self.setup_s is None else pytest_cluster.FIXTURE.format("module", self.setup_s)
        head, indent, own = ("class TestSteps:\n", "    ", "self, ") if self.is_class else ("", "", "")
        test = f"{indent}@pytest.mark.parametrize('n', range({len(self.seconds)}))\n{indent}def test_step({own}n): time.sleep(TIMES[n])\n"
        return f"import time\nimport pytest\nTIMES = {self.seconds}\n{fixture}{head}{test}"

    def longest_s(self) -> float:
        return (self.setup_s or 0) + (sum if self.is_class else max)(self.seconds)


def mixture(seed: int) -> list[Module]:
    chance = random.Random(seed)
    count, spread = chance.choice([1, 2, 4, 10, 25]), chance.choice([0.3, 1, 2])
    sizes = [chance.randint(1, chance.choice([40, 120, 600]) // count + 1) + SLOTS * 2 // count for _ in range(count)]
    weights = [[chance.lognormvariate(0, spread) for _ in range(size)] for size in sizes]
    factor = SHARE_S * SLOTS / sum(map(sum, weights))

    def module(own: list[float]) -> Module:
        is_class = count >= 10 and chance.random() < 0.3
        return Module([round(weight * factor, 4) for weight in own], chance.choice([None, None, 0, 0.1, 0.5]), is_class)

    return [*map(module, weights)]


def measure(seed: str, at: Path, run: list[str], address: str) -> list[float]:
    modules, times = mixture(int(seed)), at.with_name(f"{seed}.times")
    files = {f"test_{n:02}.py": module.text() for n, module in enumerate(modules)}
    at.mkdir()
    for path, text in (files | {"pytest.ini": "[pytest]\n", "conftest.py": CONFTEST.format(str(times))}).items():
        (at / path).write_text(text)
    all_s = sum(sum(module.seconds) + (module.setup_s or 0) for module in modules)
    bound_s = max(all_s / SLOTS, *(module.longest_s() for module in modules))
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(at.parent / "state")}
    ratios = []
    for column, place in enumerate([["--slots", str(SLOTS)], ["--cluster", address]] * 2):
        _, done = common.timed([*run, *place], at, env)
        if common.ledger(done)["passed"] != sum(len(module.seconds) for module in modules):
            raise SystemExit(f"seed {seed}: not all tests have passed:\n{done.stdout[-2000:]}")
        # The file of each run stays, to show which process ran what.
        lines = times.rename(times.with_suffix(f".{column}")).read_text().splitlines()
        edges = [float(word) for line in lines for word in line.split()[:2]]
        ratios.append((max(edges) - min(edges)) / bound_s)
    return ratios


def show(name: str, ratios: list[float]) -> None:
    print(f"| {name} | {' | '.join(f'{ratio:.2f}' for ratio in ratios)} |", flush=True)


def main() -> None:
    args = common.parse(common.parser(__doc__ or "", "cluster"), SEEDS)
    python, runs = suites.python_with(args.work, suites.PYTEST), args.work / "mixtures"
    shutil.rmtree(runs, ignore_errors=True)
    print(f"| seed | {' | '.join(COLUMNS)} |\n{'|---' * (len(COLUMNS) + 1)}|")
    run, rows = [args.muster, "run", "--python", str(python)], []
    with pytest_cluster.cluster(args.muster, runs / "data") as address:
        for seed in args.suites:
            rows.append(measure(seed, runs / seed, run, address))
            show(seed, rows[-1])
    show("geometric mean", [*map(statistics.geometric_mean, zip(*rows))])
    show("worst", [*map(max, zip(*rows))])


if __name__ == "__main__":
    main()
