#!/usr/bin/env python3
"""Runs JavaScript tests that fail in many ways with the adapters of docs/adapters.md, and compares each file with the plain tool.

    tools/bench/adapter_frameworks.py [--muster PATH] [--work DIR] [SUITE ...]

A file must be red with muster if, and only if, the framework exits with an error for it alone. Exits with 1 if one differs.
It then times 100 green files with both, in turn. Needs Node.js, and the npm registry (the first time).
"""

import json
import re
import shutil
import sys
from pathlib import Path

import common
import results
import suites

PACKAGES = ["jest@30.5.2", "jest-junit@17.0.0", "vitest@5.1.2", "mocha@12.0.3"]
PLAIN = {"Jest": ["jest", "--runTestsByPath"], "Vitest": ["vitest", "run"], "Mocha": ["mocha"]}
PROLOGUE = {
    "Jest": "const before = beforeAll, after = afterAll;",
    "Vitest": "import { it, describe, beforeAll as before, afterAll as after } from 'vitest';",
    "Mocha": "",
}
FAIL = "() => { throw new Error('\\x1b[31mred & <b>') }"
PASS = "it('works', () => {})"
BUSY = "for (let n = 0; n < 10; n++) it(`sum ${n}`, () => { let sum = 0; for (let i = 0; i < 1e6; i++) sum += i })"
FILES = {
    **{f"passes{number}": PASS for number in range(6)},
    "fails": f"{PASS}; it('fails', {FAIL})",
    "nested": f"describe('outer', () => {{ describe('inner', () => {{ it('fails', {FAIL}) }}) }})",
    "same-name": f"{PASS}; it('works', {FAIL})",
    "skipped": f"it.skip('later', {FAIL})",
    "syntax": "it('works', () => { )",
    "throws": f"({FAIL})(); {PASS}",
    "before": f"describe('group', () => {{ before({FAIL}); {PASS} }})",
    "after": f"describe('group', () => {{ after({FAIL}); {PASS} }})",
    "after-file": f"after({FAIL}); {PASS}",
    "rejects": "it('rejects', () => { Promise.reject(new Error('late')); return new Promise(end => setTimeout(end, 50)) })",
    "exits": "it('exits', () => { process.exit(3) })",
}


def adapter(name: str) -> str:
    """The `muster.toml` that the manual gives for a framework."""
    manual = (common.ROOT / "docs/adapters.md").read_text()
    (run,) = re.findall(rf"^\| {name} \| `(.+)` \|$", manual, re.MULTILINE)
    more = "".join(re.findall(rf"^{name} also needs `(.+?)`", manual, re.MULTILINE))
    return f'[adapters.js]\nlist = "ls tests/*.test.js"\nrun = {json.dumps(run)}\nparse = "junit"\n{more}\n'


def make(name: str, at: Path, files: dict[str, str]) -> list[str]:
    """Makes a project beside the installed packages. Returns the paths of its tests."""
    shutil.rmtree(at, ignore_errors=True)
    (at / "tests").mkdir(parents=True)
    (at / "package.json").write_text("{}")
    (at / "node_modules").symlink_to(at.parent / "node_modules")
    (at / "muster.toml").write_text(adapter(name))
    paths = {f"tests/{stem}.test.js": text for stem, text in files.items()}
    for path, text in paths.items():
        (at / path).write_text(f"{PROLOGUE[name]}\n{text}\n")
    return list(paths)


def run(argv: list[str], at: Path) -> tuple[float, common.Done]:
    env = common.without("JEST_", "VITEST") | {"XDG_STATE_HOME": str(at / ".state"), "npm_config_offline": "true"}
    return common.timed(argv, at, env)


def differences(name: str, at: Path, muster: list[str]) -> list[str]:
    paths = make(name, at, FILES)
    red = {path for path in paths if run(["npx", *PLAIN[name], path], at)[1].returncode}
    _, done = run([*muster, "--junit", "report.xml"], at)
    ours = {test.split()[-1]: end for test, end in results.of_junit(at / "report.xml").items()}
    wrong = [path for path in paths if path not in ours or (ours[path] == "failed") != (path in red)]
    return wrong + [f"exit code {done.returncode}"] * (done.returncode != 1) + ["infra"] * (" infra" in done.stdout)


def times(name: str, at: Path, muster: list[str]) -> list[str]:
    """Seconds of the plain tool and of muster without history, after a run that fills the framework's cache."""
    plain = ["npx", *PLAIN[name], *make(name, at, {f"sums{number}": BUSY for number in range(100)})]
    ended = [run(argv, at) for argv in (plain, plain, muster)]
    if any(done.returncode for _, done in ended):
        sys.exit(f"the green suite in {at} has failed")
    return [f"{seconds:.1f}" for seconds, _ in ended[1:]]


def main() -> None:
    args = common.parse(common.parser(__doc__ or "", "adapter-frameworks"), PLAIN)
    suites.sh(["npm", "install", "--silent", "--prefix", ".", *PACKAGES], args.work)
    muster, all_same = [args.muster, "run", "--framework", "js", "--slots", "2"], True
    print("| framework | muster's answers | plain tool | muster |\n|---|---|---|---|")
    for name in args.suites:
        wrong = differences(name, args.work / name, muster)
        print(f"| {' | '.join([name, ', '.join(wrong) or 'same', *times(name, args.work / name, muster)])} |", flush=True)
        all_same &= not wrong
    sys.exit(0 if all_same else 1)


if __name__ == "__main__":
    main()
