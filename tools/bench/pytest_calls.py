#!/usr/bin/env python3
"""Runs artificial suites that do nothing but one call which muster watches or records: with pytest, and with two slots.

    tools/bench/pytest_calls.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

Prints the shortest time of each, without history. Needs Python with venv, and PyPI (the first time).
"""

import common
from made import Place

# muster watches the files of an application like this one.
APPLICATION = """\
import json, os
def load(): return json.load(open('tasks.json')) if os.path.exists('tasks.json') else []
def save(tasks): json.dump(tasks, open('tasks.json', 'w'))
"""
TESTS = """\
import {}, pytest
@pytest.mark.parametrize('number', range(300))
def test_calls(number):
    for turn in range({}): {}
"""
# The tests, and the arguments of pytest.
SUITES = {
    "equal-warnings": (TESTS.format("warnings", 300, "warnings.warn('old', DeprecationWarning)"), []),
    "different-warnings": (TESTS.format("warnings", 100, "warnings.warn(f'old {turn}', DeprecationWarning)"), []),
    "logging": (TESTS.format("logging", 200, "logging.warning('sold')"), []),
    "uncaptured-lines": (TESTS.format("sys", 2000, "print(turn)"), ["-s"]),
    "missing-files": (TESTS.format("os, shop", 1000, "os.path.exists(f'old/{turn}.json')"), []),
}


def main() -> None:
    options = common.parser(__doc__ or "", "calls")
    options.add_argument("--rounds", type=int, default=3)
    args = common.parse(options, SUITES)
    place = Place(args.work, args.muster)
    commands = [str(place.python), "-m", "pytest", "-q"], [place.muster, "run", "--python", str(place.python), "--slots", "2", "--"]
    print("| suite | pytest | muster |\n|---|---|---|")
    for name in args.suites:
        tests, arguments = SUITES[name]
        at = place.make(name, {"shop.py": APPLICATION, "test_0.py": tests})
        print(place.row(at, [[*command, *arguments] for command in commands], args.rounds), flush=True)


if __name__ == "__main__":
    main()
