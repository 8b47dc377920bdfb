#!/usr/bin/env python3
"""Runs artificial suites that load slowly and cannot be forked: with pytest, pytest-xdist and muster, in two processes.

    tools/bench/pytest_loading.py [--muster PATH] [--rounds 3] [--work DIR] [SUITE ...]

Prints the shortest time of each. Only "one-file" has history, from a run of the whole suite.
Needs Python with venv, and PyPI (the first time).
"""

import common
import suites
from made import Files, Place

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
COMPUTING = TESTS.format("end = time.process_time() + seconds\n    while time.process_time() < end: pass")
WAITING = TESTS.format("time.sleep(seconds)")
FEW = """\
import pytest, test_0
@pytest.mark.parametrize('number', range(10))
def test_work(number): test_0.spend(0.03)
class TestWork:
    @pytest.mark.parametrize('number', range(10))
    def test_work(self, number): test_0.spend(0.03)
"""
# The files of each, and the tests that are selected.
SUITES: dict[str, tuple[Files, list[str]]] = {
    "computing": ({"conftest.py": WORKER, "test_0.py": COMPUTING}, []),
    "waiting": ({"conftest.py": WORKER, "test_0.py": WAITING}, []),
    "thread": ({"conftest.py": THREAD, "test_0.py": WAITING}, []),
    "one-class": ({"conftest.py": THREAD, "test_0.py": WAITING, "test_1.py": FEW}, ["test_1.py::TestWork"]),
    "one-file": ({"conftest.py": THREAD, "test_0.py": WAITING, "test_1.py": FEW}, ["test_1.py"]),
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
        files, selected = SUITES[name]
        at = place.make(name, files)
        history = place.history_of(at, muster) if name == "one-file" else None
        commands = [[*argv, *selected] for argv in (plain, [*plain, "-n2"], muster, [*muster, "--", "-n2"])]
        print(place.row(at, commands, args.rounds, history), flush=True)


if __name__ == "__main__":
    main()
