#!/usr/bin/env python3
"""Runs cargo test and muster on artificial workspaces with doc tests, in turns, and prints the medians.

    tools/bench/cargo_doc_tests.py [--muster PATH] [--rounds 5] [--work DIR] [SUITE ...]

Everything but the doc tests is built before it is timed. Exits with 1 if muster is slower than a suite's limit allows.
"""

import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import common

CARGO, MUSTER = "cargo test", "muster"
WAITS = "std::thread::sleep(std::time::Duration::from_secs(1));"
COMPUTES = "for n in 0..10_000_000u64 { std::hint::black_box(n); }"
WRITES = f'{WAITS} std::fs::write("output.txt", "").unwrap();'


class Suite(NamedTuple):
    edition: int
    packages: int
    # These three describe each package.
    examples: int
    tests: int
    test: str
    # At most so many times the time of cargo test.
    limit: float


SUITES = {
    "workspace": Suite(2024, 8, 20, 4, "", 0.8),
    "one-slow-test": Suite(2024, 1, 100, 1, WAITS, 0.8),
    # Little or nothing can be gained in these.
    "workspace-2021": Suite(2021, 8, 4, 4, "", 1.1),
    "busy-tests": Suite(2024, 1, 100, 40, COMPUTES, 1.1),
    "test-writes-a-file": Suite(2024, 1, 100, 1, WRITES, 1.1),
}


def write(at: Path, suite: Suite) -> None:
    shutil.rmtree(at, ignore_errors=True)
    for package in (f"p{number}" for number in range(suite.packages)):
        (at / package / "src").mkdir(parents=True)
        (at / package / "Cargo.toml").write_text(f"[package]\nname = '{package}'\nversion = '0.1.0'\nedition = '{suite.edition}'\n")
        functions = (
            f"/// ```\n/// assert_eq!({package}::f{n}(), [{n}]);\n/// ```\npub fn f{n}() -> Vec<u32> {{ vec![{n}] }}\n"
            for n in range(suite.examples)
        )
        tests = (f"#[test] fn t{n}() {{ {suite.test} }}\n" for n in range(suite.tests))
        (at / package / "src/lib.rs").write_text("".join([*functions, *tests]))
    (at / "Cargo.toml").write_text("[workspace]\nresolver = '2'\nmembers = ['p*']\n")


def make(work: Path, muster: str) -> Callable[[str, int], bool]:
    env = common.without("CARGO_TARGET", "CARGO_BUILD") | {"XDG_STATE_HOME": str(work / "state")}
    contenders = {CARGO: ["cargo", "test"], MUSTER: [muster, "run"]}

    def run(argv: list[str], at: Path) -> float:
        took, done = common.timed(argv, at, env)
        if done.returncode:
            sys.exit(f"{' '.join(argv)} fails in {at}:\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}")
        return took

    def measure(name: str, rounds: int) -> bool:
        write(work / name, SUITES[name])
        run(["cargo", "test", "--no-run"], work / name)
        times: dict[str, list[float]] = {contender: [] for contender in contenders}
        for _ in range(rounds):
            for contender, argv in contenders.items():
                times[contender].append(run(argv, work / name))
        return common.judge(common.show(name, times), MUSTER, CARGO, SUITES[name].limit)

    return measure


if __name__ == "__main__":
    common.main(__doc__, "cargo-doc-tests", SUITES, make)
