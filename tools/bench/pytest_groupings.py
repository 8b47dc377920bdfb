#!/usr/bin/env python3
"""Runs made suites of pytest, one for each way in which tests share fixtures, with one slot and with two.

    tools/bench/pytest_groupings.py [--muster PATH] [--rounds 2] [--tests 600] [--work DIR] [SUITE ...]

Most tests take no time, so two slots cannot win much; they must not lose. Of tests that sleep, they must save half.
Exits with 1 if they miss that by more than SLOWER_MAX and NOISE_S, without history or with it, or if a test has not passed.
What seems slower is measured a few times more first, since machines are shared.
Needs Python with venv, and PyPI (the first time).
"""

import os
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

import common
import measured
import results
from made import Files, Place

SLOWER_MAX, NOISE_S = 1.1, 0.1
ROUNDS_MAX = 6
# All tests of a suite whose name begins with "slow" sleep this long together.
SLEEP_S = 2.0
PLAIN = "pytest"
# Names of columns to slots, without history and with it.
FIRST = {"1 slot": 1, "2 slots": 2}
AGAIN = {"1 slot, again": 1, "2 slots, again": 2}

# What each fixture does before its tests and after them: some milliseconds of work.
WORK = "import pytest\nimport unittest\n\n\ndef work():\n    return sum(range(200_000))\n\n\n"
FIXTURE = "@pytest.fixture(scope={scope!r}{more})\ndef shared({args}):\n    yield work()\n    work()\n\n\n"


def functions(count: int, argument: str = "") -> str:
    return "".join(f"def test_{n}({argument}):\n    assert True\n\n\n" for n in range(count))


def classes(count: int, tests: int, head: str, setup: str) -> str:
    """Classes whose setup does some work."""
    body = "".join(f"    def test_{n}(self):\n        assert self.made\n\n" for n in range(tests))
    made = f"    @classmethod\n    def {setup}(cls):\n        cls.made = work()\n\n"
    return "".join(f"class Test{n}{head}:\n{made}{body}\n" for n in range(count))


def spread(modules: int, text: str, folder: str = "") -> Files:
    return {f"{folder}test_{folder.rstrip('/')}{n}.py": WORK + text for n in range(modules)}


def fixture(scope: str, more: str = "", args: str = "") -> str:
    return FIXTURE.format(scope=scope, more=more, args=args)


def packages(tests: int) -> Files:
    """Three packages of two modules, with a fixture for each package."""
    found: Files = {}
    for name in ("a", "b", "c"):
        found |= {f"{name}/__init__.py": "", f"{name}/conftest.py": WORK + fixture("package")}
        found |= spread(2, functions(tests // 6, "shared"), f"{name}/")
    return found


def mixed(tests: int) -> Files:
    """A sixth of the tests for each of the commonest ways."""
    part = tests // 6
    texts = {
        "functions": functions(part),
        "setup_class": classes(2, part // 2, "", "setup_class"),
        "unittest": classes(2, part // 2, "(unittest.TestCase)", "setUpClass"),
        "small": classes(part // 5, 5, "", "setup_class"),
        "module": fixture("module") + functions(part, "shared"),
        "session": functions(part, "for_all"),
    }
    for_all = fixture("session").replace("shared", "for_all")
    return {"conftest.py": WORK + for_all} | {f"test_{name}.py": WORK + text for name, text in texts.items()}


def sleeping(before: int, after: int) -> Files:
    """Four slow tests between quick ones."""
    seconds = f"[0] * {before} + [{SLEEP_S / 4}] * 4 + [0] * {after}"
    test = f"@pytest.mark.parametrize('step', list(enumerate({seconds})))\ndef test_step(step):\n    time.sleep(step[1])\n"
    return spread(1, f"import time\n\n\n{test}")


def slow_first() -> Files:
    """The first test of a module with a quick fixture takes as long as all others."""
    seconds = f"[{SLEEP_S / 2}] + [{SLEEP_S / 16}] * 8"
    test = f"@pytest.mark.parametrize('step', list(enumerate({seconds})))\ndef test_step(shared, step):\n    time.sleep(step[1])\n"
    return spread(1, f"import time\n\n\n{fixture('module')}{test}")


def with_amounts() -> Files:
    """Two modules with fixtures, whose tests each hold half of the processors. So no test can be leased ahead."""
    test = f"@pytest.mark.parametrize('step', range(5))\ndef test_step(shared, step):\n    time.sleep({SLEEP_S / 10})\n"
    config = f"[[override]]\ntests = '*'\nresources = {{ cpu = {max(1, len(os.sched_getaffinity(0)) // 2)} }}\n"
    return {"muster.toml": config} | spread(2, f"import time\n\n\n{fixture('module')}{test}")


def with_first_use(use: str) -> Files:
    """Each test needs something that takes a second in each process. Early files take longer, so that a slot goes back in the list."""
    head = "import time\n\nimport model\n\n\n@pytest.mark.parametrize('step', range(10))\ndef test_step(step):\n"
    files = {f"test_{n:02}.py": f"{WORK}{head}    {use}\n    time.sleep({SLEEP_S / 50 * (n < 5)})\n" for n in range(20)}
    model = "import functools\nimport time\n\n\n@functools.cache\ndef load():\n    time.sleep(1)\n"
    return files | {"late.py": "import time\n\ntime.sleep(1)\n", "model.py": model}


PARAMETRISED = fixture("module", ", params=range(5)", "request")
SUITES: dict[str, Callable[[int], Files]] = {
    "functions": lambda tests: spread(6, functions(tests // 6)),
    "setup_class": lambda tests: spread(3, classes(4, tests // 12, "", "setup_class")),
    "setUpClass": lambda tests: spread(3, classes(4, tests // 12, "(unittest.TestCase)", "setUpClass")),
    "small-classes": lambda tests: spread(4, classes(tests // 12, 3, "", "setup_class")),
    "module": lambda tests: spread(6, fixture("module") + functions(tests // 6, "shared")),
    "large-modules": lambda tests: spread(2, fixture("module") + functions(tests // 2, "shared")),
    "package": packages,
    "session": lambda tests: {"conftest.py": WORK + fixture("session")} | spread(6, functions(tests // 6, "shared")),
    "parametrised": lambda tests: spread(2, PARAMETRISED + functions(tests // 10, "shared")),
    "mixed": mixed,
    "slow-alone": lambda _: sleeping(0, 0),
    "slow-between": lambda tests: sleeping(tests // 3, tests // 3),
    "slow-first": lambda _: slow_first(),
    "slow-amounts": lambda _: with_amounts(),
    "slow-import": lambda _: with_first_use("import late"),
    "slow-cache": lambda _: with_first_use("model.load()"),
}


class Bench(Place):
    """Measures one grouping after the other."""

    def __init__(self, work: Path, muster: str, tests: int) -> None:
        super().__init__(work, muster)
        self.tests = tests
        # How many tests plain pytest has run last.
        self.expected = 0

    def run(self, at: Path, slots: int | None) -> float:
        """Wall time of a run in seconds, with plain pytest if there are no slots."""
        report, log = self.work / "report.xml", self.work / "log.txt"
        report.unlink(missing_ok=True)
        argv = [str(self.python), "-m", "pytest", "-q", f"--junitxml={report}"]
        if slots:
            argv = [self.muster, "run", "--python", str(self.python), "--slots", str(slots), "--junit", str(report)]
        ended = measured.run(argv, at, self.env, log)
        ends = results.of_junit(report)
        if ended.code != 0 or set(ends.values()) != {"passed"} or (slots and len(ends) != self.expected):
            sys.exit(f"{at.name}, {argv[:2]}: {results.counts(ends)}, exit code {ended.code}:\n{log.read_text()[-2000:]}")
        self.expected = len(ends)
        return ended.wall_s

    def round(self, at: Path, best: dict[str, float]) -> None:
        """Runs each contender once, and keeps its shortest time."""
        took = {PLAIN: self.run(at, None)}
        for first, again in zip(FIRST, AGAIN, strict=True):
            shutil.rmtree(self.work / "state", ignore_errors=True)
            took |= {first: self.run(at, FIRST[first]), again: self.run(at, AGAIN[again])}
        for name, wall_s in took.items():
            best[name] = min(wall_s, best.get(name, wall_s))

    def measure(self, name: str, rounds: int) -> bool:
        """Prints a row. Returns whether two slots are as fast as one."""
        at = self.make(name, SUITES[name](self.tests))
        best: dict[str, float] = {}
        saving_s = SLEEP_S / 2 if name.startswith("slow") else 0
        for done in range(max(rounds, ROUNDS_MAX)):
            if done >= rounds and not slower(best, saving_s):
                break
            self.round(at, best)
        times = " | ".join(f"{best[column]:.2f} s" for column in (PLAIN, *FIRST, *AGAIN))
        print(f"| {name} | {self.expected} | {times} | {'SLOWER' if slower(best, saving_s) else 'kept'} |", flush=True)
        return not slower(best, saving_s)


def slower(best: dict[str, float], saving_s: float) -> bool:
    """Whether two slots take longer than one, less what they must save, beyond the margin."""
    pairs = [[best[column] for column in columns] for columns in (FIRST, AGAIN)]
    return any(two > (one - saving_s) * SLOWER_MAX + NOISE_S for one, two in pairs)


def main() -> None:
    options = common.parser(__doc__ or "", "groupings")
    options.add_argument("--rounds", type=int, default=2)
    options.add_argument("--tests", type=int, default=600, help="in each suite, about")
    args = common.parse(options, SUITES)
    bench = Bench(args.work, args.muster, args.tests)
    print(f"| shared by | tests | {PLAIN} | {' | '.join((*FIRST, *AGAIN))} | two slots |\n|{'---|' * 8}")
    kept = [bench.measure(name, args.rounds) for name in args.suites]
    print(f"\ntwo slots slower than one (by more than {SLOWER_MAX} times and {NOISE_S} s) in {kept.count(False)} of {len(kept)} suites")
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
