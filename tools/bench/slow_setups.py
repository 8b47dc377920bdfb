#!/usr/bin/env python3
"""Counts how often a slow setup runs in made suites with failures: with the plain tool, locally, and on two workers.

    tools/bench/slow_setups.py [--muster PATH] [--work DIR] [SUITE ...]

The setup is a `TestMain` of Go or a session fixture of pytest, and takes a second. Each suite has 60 tests. Exits with 1 if a run
is not red. Needs Go, Python with venv, and PyPI (the first time).
"""

import shutil
import sys
from pathlib import Path

import common
import measured
import suites

FILES, TESTS = 6, 10
# Each setup adds a character to the file that this variable names.
COUNTED = "COUNTED"
GO_MAIN = f"""\
package shop
import ("os"; "testing"; "time")
func TestMain(m *testing.M) {{
    file, _ := os.OpenFile(os.Getenv("{COUNTED}"), os.O_APPEND|os.O_WRONLY, 0)
    file.WriteString("x")
    time.Sleep(time.Second)
"""
FIXTURE = f"""\
import os, time, pytest
@pytest.fixture(scope="session")
def database():
    with open(os.environ["{COUNTED}"], "a") as file:
        file.write("x")
    time.sleep(1)
"""


def fails(number: int) -> bool:
    return number % 6 == 1


def go(end: str) -> dict[str, str]:
    tests = (f"func Test{number:02}(t *testing.T) {{ {'t.Fail()' * fails(number)} }}\n" for number in range(FILES * TESTS))
    return {"go.mod": "module shop\n", "shop_test.go": f"{GO_MAIN}    {end}\n}}\n{''.join(tests)}"}


def pytest(end: str) -> dict[str, str]:
    def module(first: int) -> str:
        return "".join(f"def test_{number}(database): assert {not fails(number)}\n" for number in range(first, first + TESTS))

    return {"conftest.py": f"{FIXTURE}    {end}\n", **{f"test_{file}.py": module(file * TESTS) for file in range(FILES)}}


SUITES = {
    "go-setup-fails": go("os.Exit(1)"),
    "go-10-failures": go("os.Exit(m.Run())"),
    "pytest-setup-fails": pytest("raise RuntimeError('no database')"),
    "pytest-10-failures": pytest("yield"),
}


def measure(name: str, home: Path, muster: str, python: Path) -> bool:
    """Prints a row. Returns whether all runs were red."""
    at, counted = home / "project", home / "counted"
    shutil.rmtree(home, ignore_errors=True)
    at.mkdir(parents=True)
    for path, text in SUITES[name].items():
        (at / path).write_text(text)
    is_go = "go.mod" in SUITES[name]
    plain = ["go", "test", "-count=1"] if is_go else [str(python), "-m", "pytest"]
    run = [muster, "run"] if is_go else [muster, "run", "--python", str(python)]
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(home / "state"), COUNTED: str(counted)}
    places = {"plain": plain, "local": [*run, "--slots=2"], "workers": [str(suites.ON_CLUSTER), str(home / "cluster"), "2", *run]}
    cells, codes = [name], set()
    for place, argv in places.items():
        shutil.rmtree(at / ".pytest_cache", ignore_errors=True)
        counted.write_text("")
        ended = measured.run(argv, at, env, home / f"{place}.log")
        cells.append(f"{len(counted.read_text())} ({ended.wall_s:.1f} s)")
        codes.add(ended.code)
    print(f"| {' | '.join(cells)} |", flush=True)
    if codes != {1}:
        print(f"{name}: the exit codes are {codes}; see the logs in {home}", file=sys.stderr)
    return codes == {1}


def main() -> None:
    args = common.parse(common.parser(__doc__ or "", "slow-setups"), SUITES)
    python = suites.python_with(args.work, suites.PYTEST)
    print(f"| suite | plain tool | two slots | two workers |\n|{'---|' * 4}")
    were_red = [measure(name, args.work / name, args.muster, python) for name in args.suites]
    sys.exit(0 if all(were_red) else 1)


if __name__ == "__main__":
    main()
