#!/usr/bin/env python3
"""Combines plugins, options and kinds of tests at random, and compares muster's results and report files with those of plain pytest.

    tools/bench/pytest_combinations.py [--muster PATH] [--cluster] [--first 0] [--seeds 30] [--work DIR] [FEATURE ...]

The features are in combinations.toml. A seed chooses some of them, the slots, and the options of a second run, but not the timing.
Exits with 1 if anything differs or a run hangs; that suite stays in the work directory.
Needs Python with venv, and PyPI (the first time).
"""

import argparse
import html
import json
import random
import re
import shutil
import sys
import tomllib
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import common
import measured
import results
import suites

PARTS = tomllib.loads(Path(__file__).with_name("combinations.toml").read_text())
FEATURES = PARTS["features"]
SLOTS, SECOND_RUNS, LIMIT_S = (2, 2, 4), ("", "--lf", "--ff"), 120
LIST_PLUGINS = "import importlib.metadata as m; print(*(each.name for each in m.entry_points(group='pytest11')))"


def of_html(text: str) -> list[object]:
    tests = json.loads(html.unescape(re.findall(r'data-jsonblob="([^"]*)"', text)[0]))["tests"]
    return [(name, attempt["result"]) for name, attempts in tests.items() for attempt in attempts]


def of_log(text: str) -> list[object]:
    return [(row["nodeid"], row["when"], row["outcome"]) for row in map(json.loads, text.splitlines()) if "when" in row and "outcome" in row]


# What each report in `out` says, apart from times and order.
READERS: dict[str, Callable[[str], list[Any]]] = {
    "cov.json": lambda text: [(name, line) for name, file in json.loads(text)["files"].items() for line in file["executed_lines"]],
    "ctrf.json": lambda text: [(test["name"], test["status"]) for test in json.loads(text)["results"]["tests"]],
    "log.jsonl": of_log,
    "r.html": of_html,
    "r.json": lambda text: [(test["nodeid"], test["outcome"]) for test in json.loads(text)["tests"]],
    "r.md": lambda text: re.sub("[ -]", "", text).splitlines(),
    "stats.json": lambda text: [*json.loads(text).items()],
}


def choose(names: list[str], chance: random.Random) -> list[str]:
    chosen = chance.sample(names, min(len(names), chance.randint(7, 13)))
    return sorted(name for name in chosen if set(chosen).isdisjoint(FEATURES[name].get("excludes", ())))


def write(at: Path, features: list[str], installed: list[str]) -> None:
    """Plugins are turned off rather than on, so that they load as in a project."""
    shutil.rmtree(at, ignore_errors=True)
    (at / "out").mkdir(parents=True)
    used = {plugin for name in features for plugin in FEATURES[name].get("plugins", ())}
    off = " ".join(f"-p no:{plugin}" for plugin in installed if plugin not in used)
    (at / "pytest.ini").write_text(f"[pytest]\npythonpath = .\naddopts = {off}\n")
    for files in (PARTS["files"], *(FEATURES[name].get("files", {}) for name in features)):
        for pattern, text in files.items():
            for path in {at / pattern.replace("{n}", letter) for letter in "amz"}:
                path.parent.mkdir(parents=True, exist_ok=True)
                with path.open("a") as file:
                    file.write(text)


def facts(at: Path, code: int | None) -> Iterator[tuple[str, object]]:
    yield "exit code", code
    # pytest's file has a case for each attempt of a rerun.
    yield from (("result", (name, ends.split()[-1])) for name, ends in results.of_junit(at / "junit.xml").items())
    for path in (at / "out").iterdir():
        yield "file", path.name
        yield from ((path.name, each) for each in READERS.get(path.name, str.split)(path.read_text()))


def compare(seed: int, python: Path, installed: list[str], args: argparse.Namespace) -> bool | None:
    """Prints a row. Returns whether both runs were the same, or None if pytest itself has not run its tests."""
    chance, home = random.Random(seed), args.work / str(seed)
    features, slots, second, at = choose(args.suites, chance), chance.choice(SLOTS), chance.choice(SECOND_RUNS), home / "project"
    words = ["--junitxml=junit.xml", *(word for name in features for word in FEATURES[name].get("args", ()))]
    on_workers = ["env", f"SLOTS={slots // 2}", str(suites.ON_CLUSTER), str(home / "cluster"), "2", args.muster, "run", "--fetch=out/shot-*"]
    run = on_workers if args.cluster else [args.muster, "run", f"--slots={slots}", "--head-start=0"]
    env = common.without("PYTEST_", "PYTHON") | {"XDG_STATE_HOME": str(home / "state")}
    shutil.rmtree(home, ignore_errors=True)
    seen: dict[str, Counter[tuple[int, str, object]]] = {"pytest": Counter(), "muster": Counter()}
    for tool, argv in (("pytest", [str(python), "-m", "pytest"]), ("muster", [*run, "--python", str(python), "--"])):
        write(at, features, installed)
        for number, more in enumerate(([], second.split()), 1):
            ended = measured.run([*argv, *words, *more], at, env, home / f"{tool}-{number}.log", LIMIT_S)
            if tool == "pytest" and ended.code not in (0, 1):
                print(f"| {seed} | {' '.join(features)} | | | not compared: pytest ends with {ended.code} |", flush=True)
                return None
            seen[tool].update((number, *fact) for fact in facts(at, ended.code))
    only = {"pytest": seen["pytest"] - seen["muster"], "muster": seen["muster"] - seen["pytest"]}
    wrong = [f"{len(own)} only with {tool}, such as {next(iter(own))}" for tool, own in only.items() if own]
    print(f"| {seed} | {' '.join(features)} | {slots} | {second} | {'; '.join(wrong) or 'same'} |", flush=True)
    if not wrong:
        shutil.rmtree(home)
    return not wrong


def main() -> None:
    options = common.seeded_parser(__doc__ or "", "combinations")
    options.add_argument("--cluster", action="store_true", help="muster runs on two workers on loopback")
    args = common.parse(options, FEATURES)
    args.suites = [name for name in args.suites if not (args.cluster and FEATURES[name].get("local"))]
    python = suites.python_with(args.work, suites.PYTEST, *(need for each in FEATURES.values() for need in each.get("needs", ())))
    installed = suites.sh([str(python), "-c", LIST_PLUGINS], args.work).split()
    print(f"| seed | features | slots | second run | results |\n|{'---|' * 5}")
    ends = Counter(compare(seed, python, installed, args) for seed in range(args.first, args.first + args.seeds))
    print(f"\n{ends[True]} suites are the same, {ends[False]} differ, {ends[None]} were not compared")
    sys.exit(0 if ends[True] and not ends[False] else 1)


if __name__ == "__main__":
    main()
