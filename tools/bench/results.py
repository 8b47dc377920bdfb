"""Results of tests by name, from what the tools report, and how those of muster differ from those of the plain tool."""

import json
import re
import xml.etree.ElementTree as ET
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path

# The name of a test, with its class or program, to `passed`, `failed` or `skipped`.
Results = dict[str, str]
# How cargo test and go test -json say it.
ENDS = {"ok": "passed", "FAILED": "failed", "ignored": "skipped", "pass": "passed", "fail": "failed", "skip": "skipped"}
MISSING = "no result"


def gather(found: Iterable[tuple[str, str]]) -> Results:
    """Joins results of the same name. One failure among them makes it failed, as where a test passes and its teardown fails."""
    ends = defaultdict(list)
    for name, end in found:
        ends[name].append(end)
    return {name: "failed" if "failed" in all_of_it else " and ".join(sorted(all_of_it)) for name, all_of_it in ends.items()}


def of_junit(report: Path) -> Results:
    """Results in a JUnit file; none if there is no whole file."""
    try:
        cases = list(ET.parse(report).getroot().iter("testcase"))
    except (OSError, ET.ParseError):
        return {}
    return gather((f"{case.get('classname') or ''} {case.get('name')}".strip(), end_of(case)) for case in cases)


def end_of(case: ET.Element) -> str:
    if case.find("failure") is not None or case.find("error") is not None:
        return "failed"
    return "passed" if (skipped := case.find("skipped")) is None else "xfailed" if skipped.get("type") == "pytest.xfail" else "skipped"


def of_cargo(printed: str, package: str) -> Results:
    """Results that `cargo test` printed for one package, under muster's names: all doc tests of a package are one."""
    found, program = [], package
    for line in printed.splitlines():
        if at := re.match(r"\s+Running (unittests )?(?:\S*/)?(\S+?)\.rs \((?:.*/)?(.+)-[0-9a-f]+\)", line):
            # The program has the target's name, with underscores for hyphens. Usually the file has it, too.
            name = at[2] if at[2].replace("-", "_") == at[3] else at[3].replace("_", "-")
            target = f"::bin/{at[3]}" if at[1] else f"::{name}"
            program = package if at[1] and at[2] == "lib" else package + target
        elif re.match(r"\s+Doc-tests ", line):
            program = f"{package} doc-tests"
        elif test := re.match(r"test (.+?)(?: - should panic)? +\.\.\. (ok|FAILED|ignored)", line):
            found.append((program if program.endswith(" doc-tests") else f"{program} {test[1]}", ENDS[test[2]]))
    doc_tests = {end for name, end in found if name.endswith(" doc-tests")}
    others = [(name, end) for name, end in found if not name.endswith(" doc-tests")]
    whole = "failed" if "failed" in doc_tests else "passed"
    return gather(others + ([(f"{package} doc-tests", whole)] if doc_tests else []))


def of_go(printed: str, module: str) -> Results:
    """Results of whole tests, without subtests, that `go test -json` printed, with packages as muster calls them."""
    events = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
    ended = [event for event in events if event["Action"] in ENDS and "/" not in event.get("Test", "/")]
    root = re.sub(r"/v\d+$", "", module).rpartition("/")[2]
    called = {event["Package"]: event["Package"].removeprefix(f"{module}/") for event in ended} | {module: root}
    return gather((f"{called[event['Package']]} {event['Test']}", ENDS[event["Action"]]) for event in ended)


def differences(plain: tuple[Results, Results], ours: Results) -> dict[str, tuple[str, str]]:
    """Tests of which muster says something else than both runs of the plain tool: name to (plain, muster).

    A test whose result or name changes from one run of the plain tool to the next is left out.
    """
    first, second = plain
    steady = {name: end for name, end in first.items() if second.get(name) == end}
    found = {name: (end, ours.get(name, MISSING)) for name, end in steady.items() if ours.get(name) != end}
    more = [name for name in ours if name not in first and name not in second]
    # Names that hold a time or an address are new in each run.
    changing = len(first.keys() - second.keys())
    return found | {name: (MISSING, ours[name]) for name in (more if len(more) > changing else [])}


def counts(results: Mapping[str, str]) -> str:
    """Such as `12 passed, 1 skipped`."""
    ends = list(results.values())
    return ", ".join(f"{ends.count(end):,} {end}" for end in sorted(set(ends))) or "no tests"
