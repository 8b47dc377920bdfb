#!/usr/bin/env python3
"""Runs artificial suites of many empty tests that print or fail: with their plain tool and with muster, in turn.

    tools/bench/large_suites.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

Prints the shortest times. Fails if muster's exceeds the plain tool's by more than 1 ms for each test, as it does if
something grows faster than the number of tests. Needs Rust, Go, Python with venv, and PyPI (the first time).
"""

import sys
from dataclasses import dataclass

import common
from made import Files, Place

EXTRA_MS_MAX = 1.0
CARGO_TESTS, GO_TESTS, PYTEST_TESTS = 16_000, 8_000, 4_000
CRATE = {
    "Cargo.toml": '[package]\nname = "large"\nedition = "2021"\n[lib]\ndoctest = false\n[profile.dev]\ndebug = 0\n',
    "src/lib.rs": '#![cfg(test)]\nfn check(n: u32) { println!("{n}"); assert!(std::env::var_os("FAIL").is_none()) }\n'
    + "".join(f"#[test] fn test_{number}() {{ check({number}) }}\n" for number in range(CARGO_TESTS)),
}
MODULE = {
    "go.mod": "module large\n\ngo 1.19\n",
    "large_test.go": 'package large\nimport ("os"; "testing")\n'
    'func check(t *testing.T) { if os.Getenv("PARALLEL") != "" { t.Parallel() }; t.Log("done") }\n'
    + "".join(f"func Test{number}(t *testing.T) {{ check(t) }}\n" for number in range(GO_TESTS)),
}
PACKAGE = {
    f"test_{number}.py": f"import pytest\n@pytest.mark.parametrize('n', range({PYTEST_TESTS // 4}))\ndef test_it(n): print(n)\n"
    for number in range(4)
}
PROJECTS: dict[str, tuple[Files, int]] = {"cargo": (CRATE, CARGO_TESTS), "go": (MODULE, GO_TESTS), "pytest": (PACKAGE, PYTEST_TESTS)}


@dataclass(frozen=True)
class Suite:
    framework: str
    options: str = ""
    # A variable that changes what the tests do.
    variable: str = "NOTHING"


SUITES = {
    "cargo": Suite("cargo"),
    "cargo-nocapture": Suite("cargo", "-- --nocapture"),
    "cargo-failures": Suite("cargo", variable="FAIL"),
    "go": Suite("go", "-count=1 -vet=off"),
    "go-json": Suite("go", "-count=1 -vet=off -json"),
    "go-parallel": Suite("go", "-count=1 -vet=off -v", "PARALLEL"),
    "pytest-junit-logging": Suite("pytest", "--junitxml=junit.xml -o junit_logging=all"),
}


def measure(place: Place, name: str, rounds: int) -> bool:
    suite = SUITES[name]
    files, tests = PROJECTS[suite.framework]
    at = place.work / suite.framework
    if not at.exists():
        place.make(suite.framework, files)
    is_pytest, options = suite.framework == "pytest", suite.options.split()
    plain = [str(place.python), "-m", "pytest"] if is_pytest else [suite.framework, "test"]
    muster = [place.muster, "run", "--framework", suite.framework, *(["--python", str(place.python)] if is_pytest else []), "--"]
    env = place.env | {suite.variable: "1", "RUST_BACKTRACE": "0"}

    def seconds(argv: list[str]) -> float:
        took, done = common.timed([*argv, *options], at, env)
        if bool(done.returncode) != (suite.variable == "FAIL"):
            sys.exit(f"{name}, {argv[0]}: exit code {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
        return took

    seconds(plain)  # compiles
    theirs, ours = map(min, zip(*((seconds(plain), seconds(muster)) for _ in range(rounds)), strict=True))
    extra_ms = (ours - theirs) * 1000 / tests
    print(f"| {name} | {tests:,} | {theirs:.2f} | {ours:.2f} | {extra_ms:.2f} | {common.word(extra_ms <= EXTRA_MS_MAX)} |", flush=True)
    return extra_ms <= EXTRA_MS_MAX


def main() -> None:
    options = common.parser(__doc__ or "", "large")
    options.add_argument("--rounds", type=int, default=3)
    args = common.parse(options, SUITES)
    place = Place(args.work, args.muster)
    print(f"| suite | tests | plain tool, s | muster, s | more for each test, ms | limit {EXTRA_MS_MAX} |\n|{'---|' * 6}")
    kept = [measure(place, name, args.rounds) for name in args.suites]
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
