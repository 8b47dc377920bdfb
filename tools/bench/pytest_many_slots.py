#!/usr/bin/env python3
"""Compares how muster and pytest-xdist divide made suites among many processes.

    tools/bench/pytest_many_slots.py [--muster PATH] [--slots 16] [--work DIR] [SUITE ...]

The tests sleep, and the time runs from the start of the first test to the end of the last. So few processors are enough, and
loading the suite does not count. Exits with 1 if muster needs more than SLOWER_MAX times the faster mode of pytest-xdist.
Needs Python with venv, and PyPI (the first time).
"""

import argparse
import random
import shutil
import sys
from pathlib import Path

import common
import results
import suites
from pytest_cluster import FIXTURE, module

SLOWER_MAX = 1.25
CONFTEST = """\
import time
import pytest
def note():
    with open({!r}, 'a') as file:
        print(time.monotonic(), file=file)
@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol():
    note()
    result = yield
    note()
    return result
"""


def uneven(number: int, fixture: str = "", check: str = "True") -> str:
    """A module in which, as in real suites, a few tests take most of the time."""
    chance = random.Random(number)
    usual = chance.lognormvariate(-3, 0.8)
    seconds = [round(min(2, usual * chance.lognormvariate(0, 1)), 3) for _ in range(chance.randint(3, 40))]
    return module(len(seconds), f"{seconds}[n]", fixture, check)


def one_class(tests: int, seconds: float = 0.2) -> str:
    methods = "".join(f"    def test_{number}(self):\n        time.sleep({seconds})\n" for number in range(tests))
    return f"import time\nimport unittest\nclass Test(unittest.TestCase):\n{methods}"


# More text for conftest.py, and the modules.
SUITES = {
    "uneven tests": ("", [uneven(n) for n in range(30)]),
    "slow tests last": ("", [module(600, "2 if n >= 584 else 0.03")]),
    "slow tests in the middle": ("", [module(600, "2 if 300 <= n < 316 else 0.03")]),
    "quick session fixture": (FIXTURE.format("session", 0.4).replace("yield", "return"), [uneven(n) for n in range(30)]),
    "slow session fixture": (FIXTURE.format("session", 2), [uneven(n) for n in range(30)]),
    "module fixtures": ("", [uneven(n, FIXTURE.format("module", 0.5)) for n in range(30)]),
    "16 large classes": ("", [one_class(600, 0.02)] * 16),
    "classes": ("", [one_class(tests) for tests in (10, 30, 100, 20, 60, 20)]),
    "one failure": ("", [module(50, "0.2", check="n != 45" if n == 3 else "True") for n in range(6)]),
    "many failures": ("", [uneven(n, check="n % 10 != 9") for n in range(30)]),
}


def measure(name: str, python: Path, args: argparse.Namespace) -> bool:
    """Prints a row. Returns whether muster kept the limit."""
    home = args.work / name.replace(" ", "-")
    at, times, report = home / "project", home / "times", home / "report.xml"
    shutil.rmtree(home, ignore_errors=True)
    at.mkdir(parents=True)
    more, modules = SUITES[name]
    (at / "conftest.py").write_text(CONFTEST.format(str(times)) + more)
    for number, text in enumerate(modules):
        (at / f"test_{number:02}.py").write_text(text)
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(home / "state")}
    xdist = [str(python), "-m", "pytest", f"-n{args.slots}", f"--junitxml={report}", "--dist"]
    muster = [args.muster, "run", "--python", str(python), f"--slots={args.slots}", f"--junit={report}"]
    spans, found = [], []
    for argv in ([*xdist, "load"], [*xdist, "worksteal"], muster, muster, [*muster, "--independent", f"--data-dir={home / 'own'}"]):
        common.timed(argv, at, env)
        noted = [*map(float, times.read_text().split())]
        spans.append(max(noted) - min(noted))
        found.append(results.of_junit(report))
        times.unlink()
        report.unlink()
    if found.count(found[0]) != len(found):
        sys.exit(f"{name}: the results differ: {[*map(results.counts, found)]}")
    kept = max(spans[2:]) <= SLOWER_MAX * min(spans[:2])
    print(f"| {name} | {' | '.join(f'{span:.2f}' for span in spans)} | {common.word(kept)} |", flush=True)
    return kept


def main() -> None:
    options = common.parser(__doc__ or "", "many-slots")
    options.add_argument("--slots", type=int, default=16)
    args = common.parse(options, SUITES)
    python = suites.python_with(args.work, suites.PYTEST, suites.XDIST)
    print(f"| suite | xdist load | xdist worksteal | muster | muster, with history | muster --independent | limit |\n|{'---|' * 7}")
    kept = [measure(name, python, args) for name in args.suites]
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
