#!/usr/bin/env python3
"""Makes random suites of cargo and Go whose tests share memory, and compares muster's results with those of the plain tool.

    tools/bench/compiled_order.py [--muster PATH] [--first 0] [--seeds 30] [--work DIR] [PLACE ...]

Tests need earlier ones, fail because of them, or run side by side. In half of the suites, some end their process or hang. For the plain
tool these only fail, so that the others have results. With retries, some fail once, but not for the plain tool. With `faults`, processes of
the cluster are killed and frozen. Exits with 1 if a result differs or a run hangs; that suite stays in the work directory. Needs Rust and Go.
"""

import argparse
import random
import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import common
import measured
import results
from pytest_order import LIMIT_S, PLACES, SIZES, command

OPTIONS = ("", "", "--retries=1", "--retries=2", "--confirm-failures=off")
TIMEOUT_S, SLEEP_MS_MAX = 2, 4_000
# Set only for muster: a directory in which tests note that they have failed once.
NOTED = "NOTED"
# Of the tests: the share that adds to the stock, and that fails once.
ADDING, FLAKY = 0.3, 0.08
GO_HELPERS = f"""\
package shop
import ("os"; "testing"; "time")
var stock = map[int]bool{{}}
func sleep(ms time.Duration) {{ time.Sleep(ms * time.Millisecond) }}
func die(t *testing.T, how func()) {{ if os.Getenv("{NOTED}") == "" {{ t.Fatal() }}; how() }}
func first(name string) bool {{ return os.Getenv("{NOTED}") != "" && os.Mkdir(os.Getenv("{NOTED}") + name, 0700) == nil }}
func exit() {{ os.Exit(3) }}
"""
RUST_HELPERS = f"""\
#![allow(unused)]
use std::sync::atomic::{{AtomicBool, Ordering::SeqCst}};
static STOCK: [AtomicBool; 100] = [const {{ AtomicBool::new(false) }}; 100];
fn sleep(ms: u64) {{ std::thread::sleep(std::time::Duration::from_millis(ms)) }}
fn die(how: fn()) {{ assert!(std::env::var_os("{NOTED}").is_some()); how() }}
fn first(name: &str) -> bool {{ std::env::var("{NOTED}").is_ok_and(|noted| std::fs::create_dir(noted + name).is_ok()) }}
"""


class Language(NamedTuple):
    """Commands and pieces of source. `{}` stands for a number."""

    plain: list[str]
    args: list[str]
    read: Callable[[str], results.Results]
    manifest: tuple[str, str]
    file: str
    helpers: str
    test: str
    has: str
    add: str
    failures: tuple[str, ...]
    deaths: tuple[str, ...]
    hang: str
    # Begins a test that runs beside others, after the rest.
    parallel: str = ""
    # With threads, the order of tests depends on chance.
    is_ordered: bool = True


GO = Language(
    plain=["go", "test", "-json"],
    args=["-count=1", "-vet=off", "./..."],
    read=lambda printed: results.of_go(printed, "shop"),
    manifest=("go.mod", "module shop\n\ngo 1.19\n"),
    file="p{}/shop_test.go",
    helpers=GO_HELPERS,
    test="func Test{:02}(t *testing.T)",
    has="stock[{}]",
    add="stock[{}] = true",
    failures=("t.Fatal()", "t.Skip()"),
    deaths=("die(t, exit)", "die(t, func() { panic(1) })"),
    hang="die(t, func() { sleep(1000000) })",
    parallel="t.Parallel()",
)
CARGO = Language(
    plain=["cargo", "test"],
    args=["--no-fail-fast", "--", "--test-threads=1"],
    read=lambda printed: results.of_cargo(printed, "shop"),
    manifest=("Cargo.toml", "[package]\nname = 'shop'\nedition = '2024'\n[profile.dev]\ndebug = 0\nstrip = true\n[workspace]\n"),
    file="tests/p{}.rs",
    helpers=RUST_HELPERS,
    test="#[test] fn test_{:02}()",
    has="STOCK[{}].load(SeqCst)",
    add="STOCK[{}].store(true, SeqCst)",
    failures=("panic!()",),
    deaths=("die(|| std::process::exit(3))", "die(|| std::process::abort())"),
    hang="die(|| sleep(1000000))",
)
THREADS = CARGO._replace(args=["--no-fail-fast", "--", "--test-threads=4"], is_ordered=False)


def of_rounds(printed: str) -> results.Results:
    """One result for all rounds of a test. A pass outweighs a skip, and sorts before it."""
    return {name: ends.partition(" and ")[0] for name, ends in GO.read(printed).items()}


ROUNDS = GO._replace(args=["-count=2", "-vet=off", "./..."], read=of_rounds)


def program(language: Language, chance: random.Random, can_die: bool, has_retries: bool) -> str:
    tests, stock = chance.randint(1, 30), list[int]()
    failing, needing = chance.choice((0, 0, 0.05, 0.3)), chance.choice((0.05, 0.2, 0.6))
    sleep_ms = min(chance.choice((0, 5, 50, 300)), SLEEP_MS_MAX // tests)
    dying = chance.sample(range(tests), min(tests, chance.randint(0, 3))) if can_die else []
    parallel = chance.choice((0, 0.5)) if language.parallel else 0
    lines = [language.helpers]
    for number in range(tests):
        is_parallel = chance.random() < parallel
        steps = [*[language.parallel] * is_parallel, f"sleep({sleep_ms})"]
        if stock and chance.random() < needing:
            # A suspect of a crash runs alone, and a failure there is final.
            otherwise = language.failures[-1] if is_parallel and can_die else chance.choice(language.failures + language.deaths)
            steps.append(f"if !{language.has.format(chance.choice(stock))} {{ {otherwise} }}")
        if number in dying:
            steps.append(chance.choice((*language.deaths * 2, language.hang)))
        elif chance.random() < failing:
            # After a death, the plain tool has no result that a pass could differ from.
            cause = language.has.format(chance.choice(stock)) if stock and not can_die else "true"
            steps.append(f"if {cause} {{ {language.failures[0]} }}")
        elif has_retries and chance.random() < FLAKY:
            steps.append(f'if first("/{chance.getrandbits(32)}") {{ {language.failures[0]} }}')
        elif language.is_ordered and not is_parallel and chance.random() < ADDING:
            stock.append(number)
            steps.append(language.add.format(number))
        lines.append(f"{language.test.format(number)} {{\n" + "".join(f"    {step};\n" for step in steps) + "}")
    return "\n".join([*lines, ""])


def write(at: Path, language: Language, chance: random.Random, has_retries: bool) -> None:
    can_die = chance.choice((False, True))
    names = [language.file.format(number) for number in range(chance.randint(1, 3))]
    programs = [(name, program(language, chance, can_die, has_retries)) for name in names]
    for name, text in (language.manifest, (".gitignore", "/target\n"), *programs):
        (at / name).parent.mkdir(parents=True, exist_ok=True)
        (at / name).write_text(text)


def compare(seed: int, args: argparse.Namespace) -> bool:
    """Prints a row. Returns whether muster had the results of the plain tool in all places."""
    chance, home = random.Random(seed), args.work / str(seed)
    at, report = home / "project", home / "report.xml"
    shutil.rmtree(home, ignore_errors=True)
    language, (workers, slots), options = chance.choice((GO, ROUNDS, CARGO, THREADS)), chance.choice(SIZES), chance.choice(OPTIONS)
    write(at, language, chance, has_retries="--retries" in options)
    env = common.without("CARGO_TARGET", "CARGO_BUILD", "RUST_BACKTRACE") | {"XDG_STATE_HOME": str(home / "state")}
    plain = measured.run([*language.plain, *language.args], at, env, home / "plain.log", LIMIT_S)
    expected, times = language.read((home / "plain.log").read_text()), [plain.wall_s]
    wrong = [] if expected else ["the plain tool has no results"]
    for place in args.suites:
        report.unlink(missing_ok=True)
        argv = [*command(place, args.muster, home, workers, slots), f"--timeout={TIMEOUT_S}s", f"--junit={report}", *options.split()]
        noted = home / f"{place}.noted"
        noted.mkdir()
        ended = measured.run([*argv, "--", *language.args], at, env | {NOTED: str(noted)}, home / f"{place}.log", LIMIT_S)
        times.append(ended.wall_s)
        differences = results.differences((expected, expected), results.of_junit(report))
        if differences or ended.code != int(plain.code != 0):
            wrong.append(f"{place}: exit code {ended.code}, {len(differences)} other results {[*differences.items()][:1]}")
    cells = [seed, language.plain[0], len(expected), f"{workers} x {slots}", options, *(f"{seconds:.1f}" for seconds in times)]
    print(f"| {' | '.join(map(str, cells))} | {'; '.join(wrong) or 'same'} |", flush=True)
    if not wrong:
        shutil.rmtree(home)
    return not wrong


def main() -> None:
    args = common.parse(common.seeded_parser(__doc__ or "", "compiled-order"), PLACES)
    columns = ["seed", "tool", "tests", "slots", "options", "plain, s", *args.suites, "results"]
    print(f"| {' | '.join(columns)} |\n|{'---|' * len(columns)}")
    same = [compare(seed, args) for seed in range(args.first, args.first + args.seeds)]
    print(f"\n{sum(same)} of {len(same)} suites are the same")
    sys.exit(0 if all(same) else 1)


if __name__ == "__main__":
    main()
