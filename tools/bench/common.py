"""What the scripts beside it share: their command line, how a contender is timed, and how times are shown and judged."""

import argparse
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import NoReturn

ROOT = Path(__file__).resolve().parents[2]
# In a ledger of muster's: what did not pass, and was not skipped.
BAD = ("failed", "crashed", "timed_out", "infra")
Done = subprocess.CompletedProcess[str]


def parser(doc: str, work: str) -> argparse.ArgumentParser:
    """The options that all scripts have. `work` names the directory for everything that the script makes."""
    options = argparse.ArgumentParser(description=doc, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--muster", default=ROOT / "target/release/muster", type=Path)
    options.add_argument("--work", type=Path, default=Path(tempfile.gettempdir()) / f"muster-bench-{work}")
    return options


def seeded_parser(doc: str, work: str) -> argparse.ArgumentParser:
    """The same for a script that makes a random suite from each seed."""
    options = parser(doc, work)
    options.add_argument("--first", type=int, default=0, help="the first seed")
    options.add_argument("--seeds", type=int, default=30)
    return options


def parse(options: argparse.ArgumentParser, suites: Collection[str]) -> argparse.Namespace:
    """Reads the command line, with names of suites, by default all of them, and checks it."""
    options.add_argument("suites", nargs="*", metavar="SUITE", default=[], help=", ".join(suites))
    args = options.parse_intermixed_args()
    if not args.muster.exists():
        sys.exit(f"{args.muster} is not there: cargo build --release, or --muster PATH")
    for name in args.suites:
        if name not in suites:
            sys.exit(f"no suite {name}: {', '.join(suites)}")
    args.suites = args.suites or list(suites)
    args.work.mkdir(parents=True, exist_ok=True)
    args.work, args.muster = args.work.resolve(), str(args.muster.resolve())
    return args


def main(doc: str, tool: str, suites: Collection[str], make: Callable[[Path, str], Callable[[str, int], bool]]) -> None:
    """Measures the suites that are asked for. `make(work, muster)` gives what is called for each with its name and the
    number of rounds, and says whether its limits were kept."""
    options = parser(doc, tool)
    options.add_argument("--rounds", type=int, default=5)
    args = parse(options, suites)
    measure = make(args.work, args.muster)
    kept = [measure(name, args.rounds) for name in args.suites]
    sys.exit(0 if all(kept) else 1)


def without(*prefixes: str) -> dict[str, str]:
    """This process's environment but for variables that begin so, and muster's own."""
    return {key: value for key, value in os.environ.items() if not key.startswith(("MUSTER_", *prefixes))}


def timed(argv: Sequence[str], at: Path, env: Mapping[str, str]) -> tuple[float, Done]:
    """Wall time in seconds, and how it ended."""
    began = time.monotonic()
    done = subprocess.run(argv, check=False, cwd=at, env=env, text=True, capture_output=True)
    return time.monotonic() - began, done


def ledger(done: Done) -> dict[str, int]:
    """The counts that muster prints at the end: passed, skipped, and what is bad of them together as `bad`."""
    line = re.search(r"^\d+ selected = .*", done.stdout, re.MULTILINE)
    if not line:
        no_counts(done)
    number = {what: int(count) for count, what in re.findall(r"(\d+) (\w+)", line.group())}
    bad = sum(number.get(what, 0) for what in BAD)
    return {"passed": number.get("passed", 0), "skipped": number.get("skipped", 0), "bad": bad}


def no_counts(done: Done) -> NoReturn:
    sys.exit(f"no counts in the output of {done.args}:\n{done.stdout[-2000:]}\n{done.stderr[-2000:]}")


def show(title: str, times: Mapping[str, Sequence[float]]) -> dict[str, float]:
    """Prints the times of each contender, and gives the medians."""
    rounds = max(len(taken) for taken in times.values())
    print(f"\n{title}; median of {rounds} (least to most)")
    middle = {contender: statistics.median(taken) for contender, taken in times.items()}
    for contender, taken in times.items():
        print(f"  {contender:26} {middle[contender]:7.2f} s   ({min(taken):.2f} to {max(taken):.2f})")
    sys.stdout.flush()
    return middle


def judge(middle: Mapping[str, float], contender: str, peer: str, limit: float) -> bool:
    """Whether a contender took at most so many times the time of its peer, which is printed."""
    ratio = middle[contender] / middle[peer]
    print(f"  {contender}: {ratio:.2f} x {peer}, limit {limit}: {word(ratio <= limit)}", flush=True)
    return ratio <= limit


def word(kept: bool) -> str:
    return "kept" if kept else "NOT KEPT"
