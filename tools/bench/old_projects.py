#!/usr/bin/env python3
"""Runs an empty suite many times, and then measures it in turn with all those runs in its data directory and with a few.

    tools/bench/old_projects.py [--muster PATH] [--rounds 15] [--work DIR] [SUITE ...]

Prints the medians. Fails if each old run adds more than 0.05 ms. Needs Rust, and takes about five minutes.
"""

import shutil
import statistics
import sys
from dataclasses import dataclass
from pathlib import Path

import common

EXTRA_MS_MAX = 0.05


@dataclass(frozen=True)
class Suite:
    files: dict[str, str]
    options: list[str]
    runs: int


CRATE = {"Cargo.toml": '[package]\nname = "old"\nedition = "2021"\n'} | {f"tests/t{n}.rs": "#[test] fn t() {}\n" for n in range(15)}
SUITES = {
    "one-command": Suite({"commands.txt": "true\n"}, ["--cmds", "commands.txt"], 2_000),
    "cargo-15-programs": Suite(CRATE, [], 500),
}


def measure(work: Path, muster: str, name: str, rounds: int) -> bool:
    suite, home = SUITES[name], work / name
    shutil.rmtree(home, ignore_errors=True)
    at = home / "project"
    for path, text in suite.files.items():
        (at / path).parent.mkdir(parents=True, exist_ok=True)
        (at / path).write_text(text)

    def milliseconds(data: str) -> float:
        took, done = common.timed([muster, "run", "--data-dir", str(home / data), *suite.options], at, common.without())
        if done.returncode:
            sys.exit(f"{name}: exit code {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
        return took * 1000

    for _ in range(suite.runs):
        milliseconds("old")
    milliseconds("new")
    new, old = map(statistics.median, zip(*((milliseconds("new"), milliseconds("old")) for _ in range(rounds)), strict=True))
    extra_ms = (old - new) / suite.runs
    print(f"| {name} | {suite.runs:,} | {new:.0f} | {old:.0f} | {extra_ms:.3f} | {common.word(extra_ms <= EXTRA_MS_MAX)} |", flush=True)
    return extra_ms <= EXTRA_MS_MAX


def main() -> None:
    options = common.parser(__doc__ or "", "old")
    options.add_argument("--rounds", type=int, default=15)
    args = common.parse(options, SUITES)
    print(f"| suite | old runs | without them, ms | with them, ms | more for each, ms | limit {EXTRA_MS_MAX} |\n|{'---|' * 6}")
    kept = [measure(args.work, args.muster, name, args.rounds) for name in args.suites]
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
