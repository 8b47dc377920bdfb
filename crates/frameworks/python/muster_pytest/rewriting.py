"""Recognises runs whose tests write their expected results anew.

Several processes would overwrite each other's changes, and a test that a check repeats would make its change twice.
"""

from __future__ import annotations

import os
import re
import sys
from typing import TYPE_CHECKING

from muster_pytest import options

if TYPE_CHECKING:
    import pytest

# Words in the name of a switch, of any plugin or of the suite itself.
VERBS = frozenset(("update", "regen", "regenerate", "rewrite", "overwrite", "bless", "rebaseline"))
# These count only beside a noun: `--accept-eula` rewrites nothing.
WEAK_VERBS = frozenset(("accept", "approve", "generate", "record", "refresh", "reset", "save", "write"))
NOUN = re.compile(r"(snap|snapshot|golden|goldenfile|baseline|expect|expected|expectation|expecttest|regtest)s?")
# Of pytest-accept, and its like.
SWITCHES = frozenset(("accept", "accept_copy", "approve"))
NEGATIONS = frozenset(("no", "disable", "skip"))
OFF = frozenset(("", "0", "false", "no", "off"))
# What inline-snapshot does beside reporting.
INLINE_CHANGES = ("create", "fix", "trim", "update", "review")
# Where its newer and older versions keep their flags.
INLINE_STATE = ("inline_snapshot._core._global_state", "inline_snapshot._global_state")


def asked_by(config: pytest.Config) -> str:
    """The option or variable, as the user knows it; empty if there is none."""
    option = config.option
    inline = str(getattr(option, "inline_snapshot", None) or "")
    if any(change in inline for change in INLINE_CHANGES):
        return f"--inline-snapshot={inline}"
    if flag := inline_default():
        return f"the default flag {flag} of inline-snapshot"
    if getattr(option, "insta", None) not in (None, "auto", "update-none"):
        return f"--insta {option.insta}"
    names = [options.name_of(config, dest) for dest in switches(config)]
    names += [name for name, value in os.environ.items() if value.lower() not in OFF and is_variable(name)]
    return next(iter(names), "")


def inline_default() -> str:
    """The plugin also takes its flags from a variable or from `pyproject.toml`."""
    for module in filter(None, map(sys.modules.get, INLINE_STATE)):
        state = getattr(module, "state", object)()
        if getattr(state, "active", False):
            return next((change for change in INLINE_CHANGES if change in getattr(state, "flags", ())), "")
    return ""


def switches(config: pytest.Config) -> list[str]:
    """Their attributes in `config.option`."""
    return [dest for dest, value in vars(config.option).items() if value is True and is_switch(dest)]


def is_switch(dest: str) -> bool:
    words = dest.split("_")
    return dest in SWITCHES or not VERBS.isdisjoint(words) or has_verb_and_noun(words, WEAK_VERBS)


def is_variable(name: str) -> bool:
    """Stricter than for switches, because most variables are meant for other programs."""
    return name == "BLESS" or has_verb_and_noun(name.lower().split("_"), VERBS | {"accept"})


def has_verb_and_noun(words: list[str], verbs: frozenset[str]) -> bool:
    return not verbs.isdisjoint(words) and NEGATIONS.isdisjoint(words) and any(map(NOUN.fullmatch, words))
