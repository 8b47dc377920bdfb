#!/usr/bin/env python3
"""Runs pytest, pytest-xdist and muster on real suites, in turns, and prints wall and processor times.

    tools/bench/pytest_suites.py [--muster PATH] [--rounds 3] [--fresh] [--json FILE] [--work DIR] [SUITE ...]

The suites are those of pytest in suites.toml. In each round every contender runs once, one after another, so that a slow phase
of the machine meets all of them; the table has medians. "Best possible" is collecting once plus half of the rest. Processor time
is that of the command and everything that it starts. All write a JUnit file, and tests whose results are not those of plain
pytest are named. At the end stand geometric means, and what is above its limit; then the script exits with 1. Needs Python 3.11
with venv, and PyPI (the first time). Run by root, the tests have no network but loopback.
"""

import dataclasses
import json
import shutil
import statistics
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import common
import measured
import results
import suites

PLAIN, LOAD, WORKSTEAL, FIRST, AGAIN = "pytest", "xdist load", "xdist worksteal", "muster", "muster, with history"
COLLECTING = "collecting"
XDIST = {LOAD: "load", WORKSTEAL: "worksteal"}
CONTENDERS = (PLAIN, LOAD, WORKSTEAL, FIRST, AGAIN)
# At most so many times the processor time of plain pytest, and so much more wall time.
CPU_MAX, EXTRA_S_MAX = 1.1, 0.05
# At most so many times the wall time of the better mode of pytest-xdist: for each suite, and as a geometric mean.
XDIST_MAX, XDIST_MEAN_MAX = 1.0, {FIRST: 0.75, AGAIN: 0.6}
LIMIT_S = 600
NAMED_MAX = 5


@dataclasses.dataclass
class Figures:
    """Medians of one suite by contender, in seconds, and the tests whose results differ from plain pytest's."""

    suite: str
    habit: str
    tests: int
    wall_s: dict[str, float]
    cpu_s: dict[str, float]
    differs: dict[str, dict[str, tuple[str, str]]]

    def ran_suite(self, contender: str) -> bool:
        """False if most tests have no result, as when the workers of pytest-xdist collect different tests."""
        missing = sum(result == results.MISSING for _, result in self.differs.get(contender, {}).values())
        return missing * 2 < self.tests

    def over_xdist(self, contender: str) -> float:
        """Compares with the faster mode that ran the suite, or with plain pytest if neither did."""
        usable = [self.wall_s[mode] for mode in XDIST if self.ran_suite(mode)]
        return self.wall_s[contender] / min(usable, default=self.wall_s[PLAIN])

    def row(self) -> str:
        collecting = self.wall_s[COLLECTING]
        best = collecting + max(0, self.wall_s[PLAIN] - collecting) / suites.SLOTS
        walls = " | ".join(f"{self.wall_s[name]:.2f}" for name in CONTENDERS)
        cpus = " | ".join(f"{self.cpu_s[name]:.2f}" for name in CONTENDERS)
        return f"| {self.suite} | {self.tests:,} | {walls} | {best:.2f} | {cpus} |"

    def above_limits(self) -> Iterable[str]:
        """A sentence for each limit that was not kept."""
        for name in (FIRST, AGAIN):
            cpu, extra_s = self.cpu_s[name] / self.cpu_s[PLAIN], self.wall_s[name] - self.wall_s[PLAIN]
            if cpu > CPU_MAX:
                yield f"{self.suite}: {name} takes {cpu:.2f} times the processor time of pytest, limit {CPU_MAX}"
            if extra_s > EXTRA_S_MAX:
                yield f"{self.suite}: {name} takes {extra_s * 1000:.0f} ms more than pytest, limit {EXTRA_S_MAX * 1000:.0f} ms"
            if self.over_xdist(name) > XDIST_MAX:
                yield f"{self.suite}: {name} takes {self.over_xdist(name):.2f} times the better xdist mode, limit {XDIST_MAX}"


def run(ready: suites.Prepared, contender: str, muster: str, fresh: bool = False) -> tuple[measured.Measured, results.Results]:
    """Runs a contender once."""
    ready.report.unlink(missing_ok=True)
    for compiled in list(ready.at.rglob("__pycache__")) if fresh else ():
        shutil.rmtree(compiled)
    if contender == FIRST:
        ready.forget()
    if contender in (FIRST, AGAIN):
        argv = ready.with_muster(muster)
    elif contender in XDIST:
        argv = ready.plain("-n", str(suites.SLOTS), "--dist", XDIST[contender])
    else:
        argv = ready.plain(*(["--collect-only"] if contender == COLLECTING else []))
    log = ready.home / f"{contender.replace(', ', '-').replace(' ', '-')}.log"
    return measured.run(argv, ready.at, ready.env, log, LIMIT_S), results.of_junit(ready.report)


def measure(suite: suites.Suite, work: Path, muster: str, rounds: int, fresh: bool) -> Figures:
    """Runs all contenders in turns."""
    ready = suites.Prepared(suite, work)
    ready.renew()
    _, expected = run(ready, PLAIN, muster)  # compiles the tests, and is not counted
    if not expected:
        raise OSError(f"pytest ends without results, see {ready.home}/{PLAIN}.log")
    walls: dict[str, list[float]] = {name: [] for name in (*CONTENDERS, COLLECTING)}
    cpus: dict[str, list[float]] = {name: [] for name in walls}
    differs: dict[str, dict[str, tuple[str, str]]] = {}
    for _ in range(rounds):
        again = expected
        for name, taken in walls.items():
            ended, found = run(ready, name, muster, fresh)
            taken.append(ended.wall_s)
            cpus[name].append(ended.cpu_s)
            if name == PLAIN:
                again = found
            elif name != COLLECTING and (wrong := results.differences((expected, again), found)):
                differs.setdefault(name, {}).update(wrong)
    wall_s, cpu_s = ({name: statistics.median(taken) for name, taken in times.items()} for times in (walls, cpus))
    return Figures(suite.name, suite.habit, len(expected), wall_s, cpu_s, differs)


def conclude(rows: list[Figures]) -> bool:
    """Prints results that differ, means, and what is above its limit. Returns whether all limits were kept."""
    for row in rows:
        for contender, tests in row.differs.items():
            some = [f"{name}: {mine} instead of {theirs}" for name, (theirs, mine) in list(tests.items())[:NAMED_MAX]]
            print(f"{row.suite}: {contender} has {len(tests)} other results than pytest: {'; '.join(some)}")
    above = [sentence for row in rows for sentence in row.above_limits()]
    print("\nGeometric means:")
    for name, limit in XDIST_MEAN_MAX.items():
        mean = statistics.geometric_mean(row.over_xdist(name) for row in rows)
        over_plain = statistics.geometric_mean(row.wall_s[name] / row.wall_s[PLAIN] for row in rows)
        cpu = statistics.geometric_mean(row.cpu_s[name] / row.cpu_s[PLAIN] for row in rows)
        print(f"  {name}: {mean:.2f} x the better xdist mode, limit {limit}: {common.word(mean <= limit)}")
        print(f"    {over_plain:.2f} x the wall time of pytest, {cpu:.2f} x its processor time")
        if mean > limit:
            above.append(f"{name}: a mean of {mean:.2f} times the better xdist mode, limit {limit}")
    print(f"\nAbove their limits: {len(above)}", *above, sep="\n  ")
    return not above


def main() -> None:
    options = common.parser(__doc__ or "", "suites")
    options.add_argument("--rounds", type=int, default=3)
    options.add_argument("--fresh", action="store_true", help="remove the project's bytecode before each run, as in a fresh checkout")
    options.add_argument("--json", type=Path, metavar="FILE", help="write the figures there, too")
    every = suites.table("pytest")
    args = common.parse(options, every)
    columns = [*CONTENDERS, "best possible", *(f"CPU {name}" for name in CONTENDERS)]
    print(f"Seconds, {suites.SLOTS} at once, medians of {args.rounds}\n\n| suite | tests | {' | '.join(columns)} |")
    print("|---" * (len(columns) + 2) + "|", flush=True)
    rows, broken = [], 0
    for name in args.suites:
        try:
            rows.append(measure(every[name], args.work, args.muster, args.rounds, args.fresh))
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            broken += 1
            print(f"{name} cannot be measured: {error}", file=sys.stderr)
            continue
        print(rows[-1].row(), flush=True)
        if args.json:
            args.json.write_text(json.dumps([dataclasses.asdict(row) for row in rows], indent=1) + "\n")
    kept = conclude(rows) if rows else False
    sys.exit(0 if kept and not broken else 1)


if __name__ == "__main__":
    main()
