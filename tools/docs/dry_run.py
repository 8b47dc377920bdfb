"""Checks a command without doing its work: its programs and files exist, and its subcommands and options are accepted."""

import itertools
import json
import re
import shlex
import tomllib
from pathlib import Path

from terminal import Terminal


def calls(command: str) -> list[list[str]]:
    """Splits a list or pipeline into the words of each call, without variables and redirections."""
    lexer = shlex.shlex(command.replace("\\\n", " "), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    found = []
    for is_operator, group in itertools.groupby(lexer, lambda word: word in ("&&", "||", "|", ";", "&")):
        words = itertools.dropwhile(re.compile(r"\w+=").match, group)
        if not is_operator:
            found.append(list(itertools.takewhile(lambda word: word not in ("<", ">", ">>"), words)))
    return found


def with_help(words: list[str]) -> str:
    """Puts --help after the options, so that the program parses them first."""
    return shlex.join([*itertools.takewhile(lambda word: word != "--", words), "--help"])


def check_cargo(terminal: Terminal, words: list[str]) -> None:
    terminal.run(with_help(words))
    packages = json.loads(terminal.run("cargo metadata --quiet --no-deps --offline --format-version 1"))["packages"]
    targets = [target["name"] for package in packages for target in package["targets"]]
    profiles = ["dev", "release", *tomllib.loads(terminal.path("Cargo.toml").read_text())["profile"]]
    known = {"-p": [package["name"] for package in packages], "--bin": targets, "--test": targets, "--profile": profiles}
    for option, value in itertools.pairwise(words):
        assert option not in known or value in known[option], f"cargo {option} {value} does not exist"


def check_python_script(terminal: Terminal, words: list[str]) -> None:
    # argparse ignores unknown arguments before --help, so look for options and suite names in the help text.
    known = re.findall(r"[\w-]+", terminal.run(f"COLUMNS=10000 {with_help(words)}"))
    for previous, word in itertools.pairwise(words):
        if word.startswith("-") or (not previous.startswith("-") and re.fullmatch(r"[\w-]+", word)):
            assert word.split("=")[0] in known, f"{words[0]} does not accept {word}"


def check(terminal: Terminal, command: str) -> None:
    for words in calls(command):
        match words:
            case ["cd" | "export", *_]:
                terminal.run(shlex.join(words))
            case ["cargo", *_]:
                check_cargo(terminal, words)
            case ["npm", "ci"]:
                terminal.run("npm ls --package-lock-only --offline")
            case ["node", script, *_]:
                terminal.run(shlex.join(["node", "--check", script]))
            case [program, *arguments] if Path(program).name == "muster":
                terminal.run(with_help(["muster", *arguments]))
            case [script, *_] if script.endswith(".py"):
                check_python_script(terminal, words)
            case [script, *_] if script.endswith(".sh"):
                terminal.run(f"test -x {script}; bash -n {script}")
            case _:
                raise AssertionError(f"cannot check `{shlex.join(words)}`: add a case to dry_run.py")
