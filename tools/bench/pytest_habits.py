#!/usr/bin/env python3
"""Mixes habits of real suites at random, and compares muster's results on many slots with those of plain pytest.

    tools/bench/pytest_habits.py [--muster PATH] [--cluster] [--first 0] [--seeds 30] [--work DIR] [HABIT ...]

The habits are in habits.toml: fixed ports, a shared database, tests that need their order. A seed chooses the suite, the slots
and the options, but not the timing. Exits with 1 if a result differs or a run hangs; that suite stays in the work directory.
Needs Python with venv, and PyPI (the first time).
"""

import argparse
import random
import shutil
import sys
import tomllib
from pathlib import Path

import common
import measured
import results
import suites

PARTS = tomllib.loads(Path(__file__).with_name("habits.toml").read_text())
SLOTS = (2, 3, 4, 8, 16)
OPTIONS = ("", "", "", "--no-fork", "--retries=1", "--group-by=file", "--group-by=none", "-- --maxprocesses=3")
FIRST_PORT, LIMIT_S = 23_410, 60


def write(at: Path, habits: list[str], chance: random.Random) -> None:
    at.mkdir(parents=True)
    (at / "helpers.py").write_text(PARTS["helpers"])
    (at / "conftest.py").write_text(f"from helpers import *\n{PARTS['fixtures']}")
    for number in range(chance.randint(2, 8)):
        own = chance.sample(habits, chance.randint(1, min(3, len(habits))))
        (at / f"test_{number}.py").write_text("from helpers import *\n" + "".join(map(PARTS["modules"].get, own)))


def compare(seed: int, python: Path, args: argparse.Namespace) -> bool:
    """Prints a row. Returns whether both runs of muster had pytest's results."""
    chance, home = random.Random(seed), args.work / str(seed)
    at, report = home / "project", home / "report.xml"
    shutil.rmtree(home, ignore_errors=True)
    habits = chance.sample(args.suites, min(len(args.suites), chance.randint(2, 5)))
    if "crash" in habits:
        # These would stay behind, and pytest has no such crash.
        habits = [habit for habit in habits if habit not in ("container", "module_directory")]
    write(at, habits, chance)
    slots, options = chance.choice(SLOTS), chance.choice(OPTIONS).split()
    on_worker = ["env", f"SLOTS={slots}", str(suites.ON_CLUSTER), str(home / "cluster"), "1", args.muster, "run"]
    run = on_worker if args.cluster else [args.muster, "run", f"--slots={slots}", f"--head-start={seed % 2 * 500}ms"]
    env = common.without("PYTEST_", "PYTHON")
    env |= {"XDG_STATE_HOME": str(home / "state"), "FIRST_PORT": str(FIRST_PORT), "DATABASE": str(home / "users.db")}
    plain = measured.run([str(python), "-m", "pytest", f"--junitxml={report}"], at, env, home / "pytest.log", LIMIT_S)
    expected, times = results.of_junit(report), [plain.wall_s]
    wrong = [] if expected else ["pytest has no results"]
    for name in ("first", "second"):
        report.unlink(missing_ok=True)
        argv = [*run, "--python", str(python), f"--junit={report}", *options]
        ended = measured.run(argv, at, env, home / f"{name}.log", LIMIT_S)
        times.append(ended.wall_s)
        differences = results.differences((expected, expected), results.of_junit(report))
        if differences or ended.code != plain.code:
            wrong.append(f"{name} run: exit code {ended.code}, {len(differences)} other results {[*differences.items()][:1]}")
    shown = " | ".join(f"{seconds:.1f}" for seconds in times)
    print(f"| {seed} | {' '.join(habits)} | {slots} | {' '.join(options)} | {shown} | {'; '.join(wrong) or 'same'} |", flush=True)
    if not wrong:
        shutil.rmtree(home)
    return not wrong


def main() -> None:
    options = common.seeded_parser(__doc__ or "", "habits")
    options.add_argument("--cluster", action="store_true", help="muster runs on one worker on loopback")
    args = common.parse(options, PARTS["modules"])
    python = suites.python_with(args.work, suites.PYTEST)
    print(f"| seed | habits | slots | options | pytest, s | muster | with history | results |\n|{'---|' * 8}")
    same = [compare(seed, python, args) for seed in range(args.first, args.first + args.seeds)]
    print(f"\n{sum(same)} of {len(same)} suites are the same")
    sys.exit(0 if all(same) else 1)


if __name__ == "__main__":
    main()
