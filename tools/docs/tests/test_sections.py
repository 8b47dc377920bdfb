"""Tests the entries of sections.py, and that no command block is left out."""

import re

import blocks
import dry_run
import pytest
from sections import CHECKED_ONLY, RUN, RUN_BY_CI, RUN_ELSEWHERE


def test_every_command_block_has_a_test(marked_sections):
    sections = [*marked_sections, *RUN_ELSEWHERE, *RUN_BY_CI, *CHECKED_ONLY]
    untested = [block for block in blocks.all_blocks() if block.has_commands() and not any(map(block.is_in, sections))]
    names = "\n".join(f'"{block.page}#{block.heading}" (line {block.line})' for block in untested)
    assert not names, f"add these to tools/docs/sections.py, or mark output as ```text:\n{names}"


@pytest.mark.parametrize("section", [pytest.param(section, marks=pytest.mark.docs(section)) for section in RUN])
def test_run(terminal, section):
    samples, patterns = RUN[section]
    for set_up in samples:
        set_up(terminal)
    for pattern in patterns:
        terminal.type(pattern)


@pytest.mark.parametrize("page", RUN_ELSEWHERE)
def test_run_elsewhere(page):
    assert f'{page}"' in (blocks.ROOT / RUN_ELSEWHERE[page]).read_text()
    lines = (blocks.ROOT / "docs" / page).read_text().splitlines()
    for block in blocks.command_blocks(page):
        assert lines[block.line - 1] == "```sh", f"{RUN_ELSEWHERE[page]} may miss the block at line {block.line}"


def test_run_by_ci():
    script = (blocks.ROOT / ".ci/run").read_text()
    for command in blocks.commands(*RUN_BY_CI):
        assert re.search(rf"^(\w+=\S+ )*{re.escape(command)}( --locked)?$", script, re.MULTILINE), f".ci/run lacks {command}"


@pytest.mark.parametrize("section", CHECKED_ONLY)
def test_checked_only(terminal, section):
    for block in blocks.command_blocks(section):
        terminal.env["PWD"] = str(blocks.ROOT)
        for command in block.commands():
            dry_run.check(terminal, command)


@pytest.mark.parametrize("command", [
    "muster bench wrong",
    "cd web && A=b target/dist/muster bench run --wrong",
    "muster bench run --tasks wrong",
    "cargo build --profile wrong",
    "tools/bench/parity.py --wrong",
    "tools/bench/parity.py click wrong-suite",
    "tools/wrong.sh",
    "node wrong.mjs",
    "wrong",
])
def test_dry_run_finds_mistakes(terminal, command):
    terminal.env["PWD"] = str(blocks.ROOT)
    with pytest.raises(AssertionError, match="wrong"):
        dry_run.check(terminal, command)


@pytest.mark.parametrize(("markdown", "expected"), [
    ("```\na\n\n# comment\nb\n```", ["a", "b"]),
    ("Text\n\n    a\n", ["a"]),
    ("- Item\n\n  ~~~bash\n  a\n  ~~~", ["a"]),
    ("```text\n$ a \\\n b\noutput\n```", ["a \\\n b"]),
    ("```sh\ncat <<END\na\nEND\nb\n```", ["cat <<END\na\nEND", "b"]),
    ("```text\noutput\n```", []),
])
def test_commands_are_found_in_any_block(markdown, expected):
    found = [command for block in blocks.parse("new.md", markdown) if block.has_commands() for command in block.commands()]
    assert found == expected
