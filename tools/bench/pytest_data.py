#!/usr/bin/env python3
"""Makes random suites whose tests build on each other's data, and compares muster's results with those of plain pytest.

    tools/bench/pytest_data.py [--muster PATH] [--first 0] [--seeds 30] [--work DIR] [STORE ...]

A seed chooses where the application keeps its data, how a fixture resets it, and which tests are slow or wrong. Each run begins
without data. Exits with 1 if a result differs; that suite stays in the work directory. Needs Python with venv, and PyPI (the first time).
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

STORES = {
    "sqlite": """
import os, sqlite3
PATH = os.environ["SHOP_DATABASE"]
def connect():
    is_new = not os.path.exists(PATH)
    database = sqlite3.connect(PATH, isolation_level=None)
    if is_new:
        database.execute("create table orders (id)")
    return database
def count(): return connect().execute("select count(*) from orders").fetchone()[0]
def add(): return connect().execute("insert into orders values (1)").lastrowid
def empty(): connect().execute("delete from orders")
def destroy():
    if os.path.exists(PATH): os.remove(PATH)
""",
    "json": """
import json, os, pathlib
PATH = pathlib.Path("orders.json")
def connect(): pass
def count(): return json.loads(PATH.read_text()) if PATH.exists() else 0
def add():
    PATH.write_text(json.dumps(count() + 1))
    return count()
def empty(): PATH.write_text("0")
def destroy(): PATH.unlink(missing_ok=True)
""",
    "folder": """
import pathlib, shutil
PATH = pathlib.Path("orders")
def connect(): PATH.mkdir(exist_ok=True)
def count(): return len(list(PATH.glob("*.json")))
def add():
    connect()
    (PATH / f"{count()}.json").write_text("{}")
    return count()
def empty():
    for path in PATH.glob("*"): path.unlink()
def destroy(): shutil.rmtree(PATH, ignore_errors=True)
""",
    "shelf": """
import pathlib, shelve
def connect(): pass
def count():
    with shelve.open("orders") as orders: return len(orders)
def add():
    with shelve.open("orders") as orders: orders[str(len(orders))] = 1
    return count()
def empty(): shelve.open("orders", "n").close()
def destroy():
    for path in pathlib.Path().glob("orders*"): path.unlink()
""",
}
STORES |= {
    "home-sqlite": STORES["sqlite"].replace('os.environ["SHOP_DATABASE"]', 'os.path.expanduser("~/.orders.db")'),
    "home-folder": STORES["folder"].replace('Path("orders")', 'Path.home() / ".orders"'),
    "other-ending": STORES["json"].replace("orders.json", "orders.state"),
    "variable": STORES["json"].replace('"orders.json"', 'os.environ["SHOP_DATABASE"]'),
    "program": """
import functools, subprocess, sys
def run(command): return int(subprocess.check_output([sys.executable, "-S", "main.py", command]))
connect, count, add, empty, destroy = (functools.partial(run, each) for each in ("connect", "count", "add", "empty", "destroy"))
""",
}
PROGRAM = STORES["json"] + "import sys\nprint(globals()[sys.argv[1]]() or 0)\n"
FOR_ALL = """
def keep(): pass
def price(): return 1
"""
SLOTS, LIMIT_S = (2, 2, 4), 60


def write(at: Path, store: str, chance: random.Random) -> str:
    """Returns the habits of the suite."""
    scope, reset = chance.choice(("function", "module", "session")), chance.choice(("keep", "keep", "empty", "destroy"))
    steps = chance.choice(("shop.{}(); yield", "yield; shop.{}()", "shop.{}(); yield shop.connect()")).format(reset)
    for folder in ("application", "tests"):
        (at / folder).mkdir(parents=True)
    (at / "pytest.ini").write_text("[pytest]\npythonpath = .\n")
    (at / "application/shop.py").write_text(STORES[store] + FOR_ALL)
    (at / "main.py").write_text(PROGRAM)
    head = "import time, pytest\nfrom application import shop\n"
    (at / "tests/conftest.py").write_text(f"{head}@pytest.fixture(scope={scope!r})\ndef data(): {steps}\n")
    rows, wrong = 0, chance.choice((0, 0, 0.2))
    for number in range(chance.randint(3, 6)):
        uses_data, lines = chance.random() < (0.75 if number else 0.3), [head]
        for index in range(chance.randint(2, 5)):
            if reset != "keep" and (scope == "function" or (scope == "module" and not index)):
                rows = 0
            call = "count" if chance.random() < 0.4 else "add"
            rows += uses_data and call == "add"
            check = f"shop.{call}() {'>' if chance.random() < wrong else '=='} {rows}" if uses_data else "shop.price()"
            seconds = chance.random() * (0.05 if uses_data else 0.5)
            lines.append(f"def test_{index}({'data' * uses_data}): time.sleep({seconds:.3f}); assert {check}\n")
        (at / f"tests/test_{number}.py").write_text("".join(lines))
    return f"{scope}: {steps}"


def compare(seed: int, python: Path, args: argparse.Namespace) -> bool:
    """Prints a row. Returns whether both runs of muster had pytest's results."""
    chance, home = random.Random(seed), args.work / str(seed)
    at, report = home / "project", home / "report.xml"
    shutil.rmtree(home, ignore_errors=True)
    store, slots = chance.choice(args.suites), chance.choice(SLOTS)
    habits = write(at, store, chance)
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(home / "state"), "SHOP_DATABASE": "orders.db"}
    env["HOME"] = str(home)
    plain = measured.run([str(python), "-m", "pytest", f"--junitxml={report}"], at, env, home / "pytest.log", LIMIT_S)
    expected = results.of_junit(report)
    wrong = [] if expected else ["pytest has no results"]
    for name in ("first", "second"):
        for path in (report, *at.glob("orders*"), *home.glob(".orders*")):
            shutil.rmtree(path, ignore_errors=True)
            path.unlink(missing_ok=True)
        argv = [args.muster, "run", f"--slots={slots}", f"--head-start={seed % 2 * 500}ms", "--python", str(python), f"--junit={report}"]
        ended = measured.run(argv, at, env, home / f"{name}.log", LIMIT_S)
        differences = results.differences((expected, expected), results.of_junit(report))
        if differences or ended.code != plain.code:
            wrong.append(f"{name} run: exit code {ended.code}, {len(differences)} other results")
    print(f"| {seed} | {store} | {habits} | {slots} | {'; '.join(wrong) or 'same'} |", flush=True)
    if not wrong:
        shutil.rmtree(home)
    return not wrong


def main() -> None:
    options = common.seeded_parser(__doc__ or "", "data")
    args = common.parse(options, STORES)
    python = suites.python_with(args.work, suites.PYTEST)
    print(f"| seed | store | fixture | slots | results |\n|{'---|' * 5}")
    same = [compare(seed, python, args) for seed in range(args.first, args.first + args.seeds)]
    print(f"\n{sum(same)} of {len(same)} suites are the same")
    sys.exit(0 if all(same) else 1)


if __name__ == "__main__":
    main()
