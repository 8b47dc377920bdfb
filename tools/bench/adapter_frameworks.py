#!/usr/bin/env python3
"""Runs JavaScript tests that fail in many ways with the adapters of docs/adapters.md, and compares each file with the plain tool.

    tools/bench/adapter_frameworks.py [--muster PATH] [--work DIR] [SUITE ...]

A file must be red with muster if, and only if, the framework exits with an error for it alone. Exits with 1 if one differs.
Needs Node.js, and the npm registry (the first time).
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


def compare(name: str, work: Path, muster: str) -> bool:
    """Prints a row. Returns whether all files have the plain tool's result."""
    at = work / name
    shutil.rmtree(at, ignore_errors=True)
    (at / "tests").mkdir(parents=True)
    (at / "package.json").write_text("{}")
    (at / "node_modules").symlink_to(work / "node_modules")
    (at / "muster.toml").write_text(adapter(name))
    paths = {f"tests/{stem}.test.js": text for stem, text in FILES.items()}
    for path, text in paths.items():
        (at / path).write_text(f"{PROLOGUE[name]}\n{text}\n")
    env = common.without("JEST_", "VITEST") | {"XDG_STATE_HOME": str(work / "state"), "npm_config_offline": "true"}
    red = {path for path in paths if common.timed(["npx", *PLAIN[name], path], at, env)[1].returncode}
    _, done = common.timed([muster, "run", "--framework", "js", "--slots", "2", "--junit", "report.xml"], at, env)
    ours = {test.split()[-1]: end for test, end in results.of_junit(at / "report.xml").items()}
    wrong = [path for path in paths if path not in ours or (ours[path] == "failed") != (path in red)]
    wrong += [f"exit code {done.returncode}"] * (done.returncode != 1) + ["infra"] * (" infra" in done.stdout)
    print(f"| {name} | {len(paths)} | {len(red)} | {', '.join(wrong) or 'same'} |", flush=True)
    return not wrong


def main() -> None:
    args = common.parse(common.parser(__doc__ or "", "adapter-frameworks"), PLAIN)
    suites.sh(["npm", "install", "--silent", "--prefix", ".", *PACKAGES], args.work)
    print("| framework | files | red | muster's answers |\n|---|---|---|---|")
    were_same = [compare(name, args.work, args.muster) for name in args.suites]
    sys.exit(0 if all(were_same) else 1)


if __name__ == "__main__":
    main()
