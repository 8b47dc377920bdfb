#!/usr/bin/env python3
"""Runs made suites of pytest that have failing tests, with plain pytest and with two slots.

    tools/bench/pytest_failures.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

muster checks a failure in pytest's order, which green suites do not show. Prints the shortest time of each, and exits with 1
if muster's failures are not pytest's. Needs Python with venv, and PyPI (the first time).
"""

import shutil
import sys
from pathlib import Path

import common
import measured
import results
from made import Files, Place

COLUMNS = ("pytest", "muster", "muster, same failures again")


def module(tests: int, check: str = "True", argument: str = "") -> str:
    """Tests of some milliseconds each."""
    head = f"import pytest\n\n\n@pytest.mark.parametrize('number', range({tests}))\n"
    return f"{head}def test_work(number, {argument}):\n    sum(range(200_000))\n    assert {check}\n"


def modules(check: str = "True", argument: str = "") -> Files:
    return {f"test_{number}.py": module(100, check, argument) for number in range(8)}


SERVER = "import pytest\n\n\n@pytest.fixture(scope='session')\ndef server():\n    open('no-such-socket')\n"
PROGRAM = "not __import__('subprocess').call(['sh', '-c', 'sleep 0.02; false'])"
# The files, and the arguments of pytest.
SUITES: dict[str, tuple[Files, list[str]]] = {
    "one-failure": (modules() | {"test_5.py": module(100, "number < 99")}, []),
    "last-test": (modules() | {"test_7.py": module(100, "number < 99")}, []),
    "long-suite": ({f"test_{number:02}.py": module(100) for number in range(30)} | {"test_25.py": module(100, "number < 99")}, []),
    "exit-first": (modules() | {"test_5.py": module(100, "number < 99")}, ["-x"]),
    "every-tenth": (modules("number % 10"), []),
    "retries": (modules("number % 10"), []),
    "one-file": ({"test_0.py": module(800, "number % 10")}, []),
    "no-server": (modules(argument="server") | {"conftest.py": SERVER}, ["--tb=short"]),
    "broken-program": ({f"test_{number:02}.py": module(20, PROGRAM) for number in range(40)}, ["--tb=short"]),
    "all-broken": ({f"test_{number:02}.py": module(450, "False") for number in range(20)}, ["--tb=line"]),
}
MUSTER_OPTIONS = {"retries": ["--retries", "2"]}


def run(place: Place, at: Path, argv: list[str]) -> tuple[float, set[str]]:
    """Wall time in seconds, and the tests that have failed."""
    report, log = place.work / "report.xml", place.work / "log.txt"
    report.unlink(missing_ok=True)
    ended = measured.run([*argv, f"--junitxml={report}"], at, place.env, log)
    if ended.code != 1:
        sys.exit(f"{at.name}, {argv[:2]}: exit code {ended.code}:\n{log.read_text()[-2000:]}")
    return ended.wall_s, {name for name, end in results.of_junit(report).items() if end not in ("passed", "skipped")}


def measure(place: Place, name: str, rounds: int) -> None:
    files, arguments = SUITES[name]
    at = place.make(name, files)
    plain = [str(place.python), "-m", "pytest", "-q", *arguments]
    muster = [place.muster, "run", "--python", str(place.python), "--slots", "2", *MUSTER_OPTIONS.get(name, ()), "--", *arguments]
    times: list[list[float]] = []
    for _ in range(rounds):
        for history in (place.work / "state", at / ".pytest_cache"):
            shutil.rmtree(history, ignore_errors=True)
        took, failed = zip(*(run(place, at, argv) for argv in (plain, muster, muster)), strict=True)
        if not failed[0] == failed[1] == failed[2]:
            sys.exit(f"{name}: other tests have failed than with pytest: {sorted(failed[0] ^ failed[1] | failed[0] ^ failed[2])}")
        times.append(list(took))
    theirs, *ours = map(min, zip(*times, strict=True))
    cells = " | ".join(f"{seconds:.2f} s ({seconds / theirs:.2f}x)" for seconds in ours)
    print(f"| {name} | {len(failed[0])} | {theirs:.2f} s | {cells} |", flush=True)


def main() -> None:
    options = common.parser(__doc__ or "", "failures")
    options.add_argument("--rounds", type=int, default=3)
    args = common.parse(options, SUITES)
    place = Place(args.work, args.muster)
    print(f"| suite | failures | {' | '.join(COLUMNS)} |\n|{'---|' * 5}")
    for name in args.suites:
        measure(place, name, args.rounds)


if __name__ == "__main__":
    main()
