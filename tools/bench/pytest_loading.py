#!/usr/bin/env python3
"""Runs artificial suites that load slowly and cannot be forked: with pytest, pytest-xdist and muster, in two processes.

    tools/bench/pytest_loading.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

Prints the shortest time of each, without history. Needs Python with venv, and PyPI (the first time).
"""

import common
import suites
from made import Place

COLUMNS = ("pytest", "pytest-xdist", "muster", "muster with `-n 2`")
WORKER = "import os\nDATABASE = 'shop_' + os.environ.get('PYTEST_XDIST_WORKER', 'main')\n"
THREAD = "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n"
# Loading takes 3 s, and so do all tests together.
TESTS = """\
import pytest, time
def spend(seconds):
    {}
spend(3)
@pytest.mark.parametrize('number', range(100))
def test_work(number): spend(0.03)
"""
SUITES = {
    "computing": (WORKER, "end = time.process_time() + seconds\n    while time.process_time() < end: pass"),
    "waiting": (WORKER, "time.sleep(seconds)"),
    "thread": (THREAD, "time.sleep(seconds)"),
}


def main() -> None:
    options = common.parser(__doc__ or "", "loading")
    options.add_argument("--rounds", type=int, default=3)
    args = common.parse(options, SUITES)
    place = Place(args.work, args.muster)
    suites.python_with(args.work, suites.XDIST)
    plain = [str(place.python), "-m", "pytest", "-q"]
    muster = [place.muster, "run", "--python", str(place.python), "--slots", "2"]
    print(f"| suite | {' | '.join(COLUMNS)} |\n|{'---|' * 5}")
    for name in args.suites:
        conftest, spend = SUITES[name]
        at = place.make(name, {"conftest.py": conftest, "test_0.py": TESTS.format(spend)})
        print(place.row(at, (plain, [*plain, "-n2"], muster, [*muster, "--", "-n2"]), args.rounds), flush=True)


if __name__ == "__main__":
    main()
