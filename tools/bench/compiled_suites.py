#!/usr/bin/env python3
"""Times the real suites of cargo and Go in suites.toml, in turns with the plain tool and with muster, and prints a table.

    tools/bench/compiled_suites.py [--muster PATH] [--tool cargo|go] [--rounds 5] [--work DIR] [SUITE ...]

Everything is compiled before it is timed. muster runs with an empty data directory, and then again with what that run has
left. A result that differs from the plain tool's is an error. Exits with 1 if muster is slower, as a geometric mean.
"""

import statistics
import sys

import common
import measured
import results
import suites

TOOLS = {"cargo": "cargo test", "go": "go test"}
LIMIT_S = 300
RATIO_MAX = 1.0


def measure(ready: suites.Prepared, muster: str, rounds: int) -> list[float]:
    """Prints the suite's row. Returns the median seconds of the plain tool and of muster's two runs."""
    log = ready.home / "timed.log"

    def run(argv: list[str]) -> measured.Measured:
        ready.report.unlink(missing_ok=True)
        return measured.run(argv, ready.at, ready.env, log, LIMIT_S)

    ready.renew()
    code = run(ready.plain()).code
    expected = ready.results(log, by_muster=False)
    if not expected or code is None:
        sys.exit(f"{ready.suite.name}: the plain tool does not end with results, see {log}")
    # -json would slow Go down, and flatter muster.
    plain = [word for word in ready.plain() if word != "-json"]
    times: list[list[float]] = [[], [], []]
    for _ in range(rounds):
        times[0].append(run(plain).wall_s)
        ready.forget()
        for taken in times[1:]:
            taken.append(run(ready.with_muster(muster)).wall_s)
            if differences := results.differences((expected, expected), ready.results(log, by_muster=True)):
                sys.exit(f"{ready.suite.name}: {len(differences)} results differ, such as that of {min(differences)}; see {log}")
    middle = [statistics.median(taken) for taken in times]
    print(f"| {ready.suite.name} | {len(expected):,} | {' | '.join(f'{time:.2f}' for time in middle)} |", flush=True)
    return middle


def main() -> None:
    options = common.parser(__doc__ or "", "suites")
    options.add_argument("--tool", choices=TOOLS, action="append", help="only suites of this tool")
    options.add_argument("--rounds", type=int, default=5)
    every = suites.table(*TOOLS)
    args = common.parse(options, every)
    print("| suite | tests | plain tool | muster | muster, with history |\n|---|---|---|---|---|")
    times: dict[str, list[list[float]]] = {}
    for suite in (every[name] for name in args.suites if not args.tool or every[name].tool in args.tool):
        times.setdefault(suite.tool, []).append(measure(suites.Prepared(suite, args.work), args.muster, args.rounds))
    kept = []
    for tool, rows in times.items():
        for column, contender in enumerate(["muster", "muster, with history"], 1):
            ratio = statistics.geometric_mean(row[column] / row[0] for row in rows)
            added_ms = statistics.median(1000 * (row[column] - row[0]) for row in rows)
            kept.append(ratio <= RATIO_MAX)
            print(f"{contender}: {ratio:.2f} x {TOOLS[tool]} (median {added_ms:+.0f} ms), limit {RATIO_MAX}: {common.word(kept[-1])}")
    sys.exit(0 if all(kept) else 1)


if __name__ == "__main__":
    main()
