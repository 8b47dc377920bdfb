#!/usr/bin/env python3
"""Makes random suites whose tests need earlier files, and compares muster's results with those of plain pytest.

    tools/bench/pytest_order.py [--muster PATH] [--first 0] [--seeds 30] [--work DIR] [PLACE ...]

The code of the tests does not show what they share, so only the check of a failure can give the right result. Some tests fail
in any order. A test of a class has another result if it lacks the earlier ones. With `faults`, processes of the cluster are killed
and frozen. Exits with 1 if a result differs or a run hangs; that suite stays in the work directory. Needs Python with venv, and PyPI
(the first time).
"""

import argparse
import random
import shutil
import sys
from pathlib import Path

import common
import measured
import results
import suites

PLACES = ("local", "cluster", "faults")
# Workers, and the slots of each.
SIZES = ((1, 2), (2, 1), (2, 2), (3, 1), (3, 2))
OPTIONS = ("", "", "--no-fork", "--retries=1", "--confirm-failures=off", "--max-fail=1")
SHOP = "import time\ndef stock(): return vars(time).setdefault('stock', set())\n"
CONFTEST = """\
import pytest
@pytest.fixture(scope="class")
def begun(): return set()
@pytest.fixture
def follows(begun):
    def follows(number):
        begun.add(number)
        if not begun.issuperset(range(number)): pytest.xfail("apart from its class")
    return follows
"""
LIMIT_S = 120
# In a longer suite, a check would repeat only a sample of the earlier tests.
SLEEP_S_MAX = 3.0
# Of the tests: the share that adds to the stock. Of the files: the share that is one class.
ADDING, CLASSES = 0.3, 0.5


def write(at: Path, chance: random.Random, is_green: bool) -> None:
    (at / "shop").mkdir(parents=True)
    (at / "pytest.ini").write_text("[pytest]\npythonpath = shop\n")
    (at / "shop/shop.py").write_text(SHOP)
    (at / "conftest.py").write_text(CONFTEST)
    failing, needing = 0 if is_green else chance.choice((0, 0, 0.02, 0.3)), chance.choice((0.02, 0.1, 0.5))
    seconds = chance.choice((0, 0.003, 0.015, 0.04))
    items: list[str] = []
    left_s = SLEEP_S_MAX
    for file in range(chance.randint(2, 10)):
        is_class = chance.random() < CLASSES
        lines = ["import time", "from shop import stock", *["class TestShop:"] * is_class]
        for number in range(chance.randint(1, 30)):
            left_s -= seconds
            steps = [*[f"follows({number})"] * is_class, f"time.sleep({seconds if left_s > 0 else 0})"]
            if items and chance.random() < needing:
                steps.append(f"assert {chance.choice(items)!r} in stock()")
            if chance.random() < failing:
                steps.append("assert False")
            elif chance.random() < ADDING:
                items.append(f"{file}.{number}")
                steps.append(f"stock().update([{items[-1]!r}])")
            lines.append(f"{'    ' * is_class}def test_{number}({'self, follows' * is_class}): {'; '.join(steps)}")
        (at / f"test_{file}.py").write_text("\n".join([*lines, ""]))


def command(place: str, muster: str, home: Path, workers: int, slots: int) -> list[str]:
    if place == "local":
        return [muster, "run", f"--slots={workers * slots}", "--head-start=0"]
    faults = ["FAULTS=1"] * (place == "faults")
    return ["env", f"SLOTS={slots}", *faults, str(suites.ON_CLUSTER), str(home / place), str(workers), muster, "run"]


def compare(seed: int, python: Path, args: argparse.Namespace) -> bool:
    """Prints a row. Returns whether muster had pytest's results in all places."""
    chance, home = random.Random(seed), args.work / str(seed)
    at, report = home / "project", home / "report.xml"
    shutil.rmtree(home, ignore_errors=True)
    (workers, slots), options = chance.choice(SIZES), chance.choice(OPTIONS).split()
    # It would depend on chance which tests run after a failure.
    write(at, chance, is_green="--max-fail=1" in options)
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(home / "state")}
    plain = measured.run([str(python), "-m", "pytest", f"--junitxml={report}"], at, env, home / "pytest.log", LIMIT_S)
    expected, times = results.of_junit(report), [plain.wall_s]
    wrong = [] if expected else ["pytest has no results"]
    for place in args.suites:
        report.unlink(missing_ok=True)
        # It would keep the files together that the last run has found.
        shutil.rmtree(at / ".pytest_cache", ignore_errors=True)
        argv = [*command(place, args.muster, home, workers, slots), "--python", str(python), f"--junit={report}", *options]
        ended = measured.run(argv, at, env, home / f"{place}.log", LIMIT_S)
        times.append(ended.wall_s)
        differences = results.differences((expected, expected), results.of_junit(report))
        if differences or ended.code != plain.code:
            wrong.append(f"{place}: exit code {ended.code}, {len(differences)} other results {[*differences.items()][:1]}")
    cells = [seed, len(expected), f"{workers} x {slots}", " ".join(options), *(f"{seconds:.1f}" for seconds in times)]
    print(f"| {' | '.join(map(str, cells))} | {'; '.join(wrong) or 'same'} |", flush=True)
    if not wrong:
        shutil.rmtree(home)
    return not wrong


def main() -> None:
    options = common.seeded_parser(__doc__ or "", "order")
    args = common.parse(options, PLACES)
    python = suites.python_with(args.work, suites.PYTEST)
    columns = ["seed", "tests", "slots", "options", "pytest, s", *args.suites, "results"]
    print(f"| {' | '.join(columns)} |\n|{'---|' * len(columns)}")
    same = [compare(seed, python, args) for seed in range(args.first, args.first + args.seeds)]
    print(f"\n{sum(same)} of {len(same)} suites are the same")
    sys.exit(0 if all(same) else 1)


if __name__ == "__main__":
    main()
