#!/usr/bin/env python3
"""Runs real suites with their own tools and with muster, and says test by test where muster's answer is another one.

    tools/bench/parity.py [--muster PATH] [--tool pytest|cargo|go] [--slots N | --cluster | --apart | --faults] [--json FILE] [SUITE ...]

The suites stand in suites.toml: Python packages from PyPI, crates, and Go modules out of Debian's packages. Each runs twice
with its own tool and twice with muster, the second time with history, always in a fresh copy of its source. Compared are the
results of all tests by name, whether the exit code is 0, the files in the source tree afterwards, and processes that are left
behind. What differs between the two runs of the plain tool is the suite's own doing, and is left out.

Prints a table for docs/parity.md, and below it what differs. Exits with 1 if anything does. Needs Python 3.11, cargo, Go and
apt-get; the registries are asked only the first time. Run by root, the tests have no network but loopback.
"""

import argparse
import dataclasses
import json
import subprocess
import sys
from pathlib import Path

import common
import faults
import measured
import results
import suites

TOOLS = {"pytest": "pytest", "cargo": "cargo test", "go": "go test"}
LIMIT_S = 300
NAMED_MAX = 5


@dataclasses.dataclass(frozen=True)
class Run:
    """One run of a suite, by either tool."""

    ended: measured.Measured
    results: results.Results
    files: dict[str, str]


@dataclasses.dataclass
class Answer:
    """A row of the table. `differs` has a sentence for each difference; `unfit` says why the suite cannot be compared."""

    suite: str
    tool: str
    version: str
    tests: int = 0
    counts: str = ""
    unfit: str = ""
    differs: list[str] = dataclasses.field(default_factory=list)

    def row(self) -> str:
        said = f"not compared: {self.unfit}" if self.unfit else "; ".join(self.differs) or "same"
        said = said.replace("|", r"\|").replace("\n", " ")
        return f"| {self.suite} | {self.version} | {self.tests:,} | {said} |"


def run(ready: suites.Prepared, muster: list[str] | None, log: Path, limit_s: float = LIMIT_S) -> Run:
    """Runs the suite once, with this command of muster if it is given."""
    ready.renew()
    ready.report.unlink(missing_ok=True)
    ended = measured.run(ready.suite.beside_servers(muster or ready.plain()), ready.at, ready.env, log, limit_s)
    return Run(ended, ready.results(log, by_muster=muster is not None), ready.files())


def compare(plain: tuple[Run, Run], ours: Run) -> list[str]:
    """What a run of muster says other than both runs of the plain tool, a sentence for each kind."""
    first, second = plain
    found = ["a process of the cluster ended by itself"] if ours.ended.code == faults.DIED else []
    green = {one.ended.code == 0 for one in plain}
    if green != {ours.ended.code == 0} and len(green) == 1:
        found.append(f"exit code {code(ours)} instead of {code(first)}")
    tests = results.differences((first.results, second.results), ours.results)
    kinds: dict[tuple[str, str], list[str]] = {}
    for name, ends in tests.items():
        kinds.setdefault(ends, []).append(name)
    found += [f"{mine} instead of {theirs}: {some(names)}" for (theirs, mine), names in kinds.items()]
    touched = first.files.keys() | ours.files.keys()
    steady = {name for name in touched if first.files.get(name) == second.files.get(name)}
    random = ours.files.keys() - first.files.keys() - second.files.keys()
    # A file with a random name is only counted.
    if len(random) == len(first.files.keys() - second.files.keys()):
        steady -= random
    if files := sorted(name for name in steady if first.files.get(name) != ours.files.get(name)):
        found.append(f"other files afterwards: {some(files)}")
    if len(ours.ended.left_behind) > max(len(one.ended.left_behind) for one in plain):
        found.append(f"processes left behind: {some(ours.ended.left_behind)}")
    return found


def code(one: Run) -> str:
    return "none in time" if one.ended.code is None else str(one.ended.code)


def some(names: list[str]) -> str:
    """The number of names, and the first of them."""
    return f"{len(names)} ({', '.join(names[:NAMED_MAX])}{', ...' if len(names) > NAMED_MAX else ''})"


def answer(suite: suites.Suite, args: argparse.Namespace) -> Answer:
    """Runs a suite with both tools, and compares."""
    row = Answer(suite.name, suite.tool, suite.version)
    try:
        ready = suites.Prepared(suite, args.work)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        row.unfit = f"cannot be prepared: {error}"
        return row
    row.version = ready.version()
    logs = [ready.home / f"{name}.log" for name in ("plain-1", "plain-2", "muster-1", "muster-2")]
    ready.forget()
    plain = run(ready, None, logs[0], args.limit), run(ready, None, logs[1], args.limit)
    row.tests, row.counts = len(plain[0].results), results.counts(plain[0].results)
    if not plain[0].results or None in (plain[0].ended.code, plain[1].ended.code):
        row.unfit = f"{TOOLS[suite.tool]} does not end with results, see {logs[0]}"
        return row
    if args.faults:
        argv = ["env", "FAULTS=1", *ready.on_cluster(args.muster, apart=False)]
    elif args.cluster or args.apart:
        argv = ready.on_cluster(args.muster, args.apart)
    else:
        argv = ready.with_muster(args.muster, args.slots)
    ours = run(ready, argv, logs[2], args.limit), run(ready, argv, logs[3], args.limit)
    first, again = (compare(plain, one) for one in ours)
    both = [what for what in first if what in again]
    row.differs = both + [f"{what} (first run)" for what in first if what not in both]
    row.differs += [f"{what} (with history)" for what in again if what not in both]
    return row


def main() -> None:
    options = common.parser(__doc__ or "", "suites")
    options.add_argument("--tool", choices=TOOLS, action="append", help="only suites of this tool")
    options.add_argument("--slots", type=int, default=suites.SLOTS, metavar="N", help="without a cluster [%(default)s]")
    options.add_argument("--cluster", action="store_true", help="muster runs on two workers on loopback")
    options.add_argument("--apart", action="store_true", help="the same, but they cannot see the suite (needs root)")
    options.add_argument("--faults", action="store_true", help="as --cluster, while its processes are killed and frozen")
    options.add_argument("--json", type=Path, metavar="FILE", help="write the rows there, too")
    options.add_argument("--limit", type=float, default=LIMIT_S, metavar="S", help="the most seconds of one run [%(default)s]")
    every = suites.table(*TOOLS, with_servers=True)
    args = common.parse(options, every)
    if args.faults and args.apart:
        options.error("--faults cannot be used with --apart: a restarted worker would see the suite")
    chosen = [every[name] for name in args.suites if not args.tool or every[name].tool in args.tool]
    print("| suite | version | tests | muster's answers |\n|---|---|---|---|")
    rows = []
    for suite in chosen:
        rows.append(answer(suite, args))
        print(rows[-1].row(), flush=True)
        if args.json:
            args.json.write_text(json.dumps([dataclasses.asdict(row) for row in rows], indent=1) + "\n")
    unfit, differ = sum(bool(row.unfit) for row in rows), sum(bool(row.differs) for row in rows)
    print(f"\n{len(rows) - unfit} suites compared: {len(rows) - unfit - differ} the same, {differ} differ; {unfit} not compared")
    sys.exit(1 if differ or unfit else 0)


if __name__ == "__main__":
    main()
