#!/usr/bin/env python3
"""Runs artificial suites whose libraries have thread pools: with pytest, pytest-xdist and muster, on all processors.

    tools/bench/pytest_numerical.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

Prints the shortest time of each, without history. Needs Python with venv, and PyPI (the first time).
"""

import os

import common
import suites
from made import Place

COLUMNS = ("pytest", "pytest-xdist", "muster")
SOLVE = "a = numpy.random.rand(150, 150)\n    for _ in range({}): numpy.linalg.solve(a @ a.T + numpy.eye(150), a)"
FIT = "a = numpy.random.rand(1000, 10)\n    sklearn.ensemble.HistGradientBoostingRegressor(max_iter=20).fit(a, a.sum(1))"
GROUP = "for _ in range(20): pandas.DataFrame({'a': numpy.arange(10_000) % 7, 'b': 1.0}).groupby('a').sum()"
# The imports, the number of tests, and their body.
SUITES = {
    "numpy-short": ("numpy", 200, SOLVE.format(50)),
    "numpy-long": ("numpy", 4, SOLVE.format(2500)),
    "numpy-large": ("numpy", 100, "(numpy.ones(20_000_000) * 2).sum()"),
    "scikit-learn": ("numpy, sklearn.ensemble", 100, FIT),
    "pandas": ("numpy, pandas", 200, GROUP),
}


def measure(place: Place, name: str, rounds: int) -> None:
    imports, tests, body = SUITES[name]
    text = f"import pytest, {imports}\n@pytest.mark.parametrize('number', range({tests}))\ndef test_work(number):\n    {body}\n"
    at, plain = place.make(name, {"test_0.py": text}), [str(place.python), "-m", "pytest", "-q"]
    commands = plain, [*plain, f"-n{len(os.sched_getaffinity(0))}"], [place.muster, "run", "--python", str(place.python)]
    print(place.row(at, commands, rounds), flush=True)


def main() -> None:
    options = common.parser(__doc__ or "", "numerical")
    options.add_argument("--rounds", type=int, default=3)
    args = common.parse(options, SUITES)
    place = Place(args.work, args.muster)
    suites.python_with(args.work, suites.XDIST, "scikit-learn", "pandas", "pyarrow")
    print(f"| suite | {' | '.join(COLUMNS)} |\n|{'---|' * 4}")
    for name in args.suites:
        measure(place, name, args.rounds)


if __name__ == "__main__":
    main()
