"""Finds the command blocks of the documentation, and splits them into commands."""

import functools
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from markdown_it import MarkdownIt

ROOT = Path(__file__).resolve().parents[2]
# Every other block counts as commands, so a missing language cannot hide one.
DATA_LANGUAGES = {"text", "toml", "json", "yaml", "python", "rust"}
# On these pages, a block without a language is output.
OUTPUT_PAGES = {"performance.md"}


@dataclass(frozen=True)
class Block:
    page: str
    heading: str
    line: int
    language: str
    text: str

    def is_in(self, section: str) -> bool:
        return section in (self.page, f"{self.page}#{self.heading}")

    def has_prompts(self) -> bool:
        return re.search(r"^\$ ", self.text, re.MULTILINE) is not None

    def has_commands(self) -> bool:
        is_data = self.language in DATA_LANGUAGES if self.language else self.page in OUTPUT_PAGES
        return self.has_prompts() or not is_data

    def commands(self) -> list[str]:
        """Returns whole shell commands, without prompts and the output that follows them."""
        start = r"\$ " if self.has_prompts() else r"\s*[^#\s]"
        found, command = [], ""
        for line in self.text.splitlines(keepends=True):
            if command or re.match(start, line):
                command += line.removeprefix("$ ")
                if is_complete(command):
                    found.append(command.strip())
                    command = ""
        assert not command, f"{self.page}:{self.line}: invalid shell syntax: {command}"
        return found


def is_complete(command: str) -> bool:
    parsed = subprocess.run(["bash", "-n"], input=command, text=True, capture_output=True, env={}, check=False)
    # An unfinished here-document only causes a warning.
    return parsed.returncode == 0 and not parsed.stderr and not command.endswith("\\\n")


def parse(page: str, markdown: str) -> list[Block]:
    found, heading = [], ""
    tokens = MarkdownIt().parse(markdown)
    for index, token in enumerate(tokens):
        if token.type == "heading_open":
            heading = tokens[index + 1].content.replace("`", "")
        elif token.type in ("fence", "code_block"):
            assert token.map
            found.append(Block(page, heading, token.map[0] + 1, token.info, token.content))
    return found


@functools.cache
def all_blocks() -> list[Block]:
    paths = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
    return [block for path in paths for block in parse(str(path.relative_to(ROOT)).removeprefix("docs/"), path.read_text())]


def command_blocks(section: str) -> list[Block]:
    found = [block for block in all_blocks() if block.is_in(section) and block.has_commands()]
    assert found, f"{section} has no command block"
    return found


def commands(*sections: str) -> list[str]:
    return [command for section in sections for block in command_blocks(section) for command in block.commands()]


def example_file(section: str, language: str) -> str:
    return next(block.text for block in all_blocks() if block.is_in(section) and block.language == language)
