"""Finds tests that skip themselves unless another test has stored something, as in `os.environ["TOKEN"] = token`.

In another process they would be skipped by mistake, and only failures are checked in order.
"""

from __future__ import annotations

import dis
import re
from collections import defaultdict
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType

SKIPS = frozenset(("skip", "skipTest", "SkipTest", "xfail"))
# Operations that give an attribute or a fixed key of a global object a value.
STORE = re.compile(
    b"%b%b*(?:%b|%b%b)"
    % tuple(re.escape(bytes([dis.opmap[name]])) for name in ("LOAD_GLOBAL", "LOAD_ATTR", "STORE_ATTR", "LOAD_CONST", "STORE_SUBSCR"))
)
# They only take up room between the others.
FILLERS = bytes([0, dis.opmap["EXTENDED_ARG"]])

# The name of an object, and its attribute or key.
Place = tuple[str, str]


def stored_by(code: CodeType) -> Iterator[Place]:
    # Disassembling is slow, and few tests need it.
    if not STORE.search(code.co_code[::2].translate(None, FILLERS)):
        return
    steps = [step for step in dis.get_instructions(code) if step.opcode not in FILLERS]
    for found in STORE.finditer(bytes(step.opcode for step in steps)):
        owner, key = [step.argval for step in steps[found.start() : found.end()] if step.opname != "STORE_SUBSCR"][-2:]
        if isinstance(key, str):
            yield owner, key


def read_before_skip(code: CodeType) -> set[str]:
    """Names and texts that code mentions before its last skip."""
    words = [step.argval for step in dis.get_instructions(code) if isinstance(step.argval, str)]
    end = max((at for at, word in enumerate(words) if word in SKIPS), default=0)
    return {"environ" if word == "getenv" else word for word in words[:end]}


class Skipping:
    """Takes the code of tests, and of their fixtures that may skip."""

    def __init__(self) -> None:
        self.files: dict[CodeType, set[str]] = defaultdict(set)

    def note(self, code: CodeType, file: str) -> None:
        self.files[code].add(file)

    def coupled(self) -> Iterator[set[str]]:
        """For each value that decides a skip, the files that store or read it."""
        readers = [code for code in self.files if not SKIPS.isdisjoint(code.co_names)]
        stored = {code: set(stored_by(code)) for code in self.files} if readers else {}
        writers: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
        for code, places in stored.items():
            for owner, key in places:
                writers[key][owner] |= self.files[code]
        for code in readers:
            keys = {word for word in (*code.co_names, *code.co_consts) if isinstance(word, str) and word in writers}
            read = read_before_skip(code) if keys else set()
            for key in keys & read:
                for owner in read & writers[key].keys():
                    if (owner, key) not in stored[code]:
                        yield self.files[code] | writers[key][owner]
