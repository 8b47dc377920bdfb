"""Tests that must stay together, in the order in which they are listed: their marks, or what they are made of, say so."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING

import pytest
from _pytest.doctest import DoctestItem

from muster_pytest import limits
from muster_pytest.coupled import Coupled

if TYPE_CHECKING:
    from muster_pytest.fixed_files import Shared

# Of pytest-order, pytest-ordering, pytest-dependency, pytest-depends, and of the recipe for "incremental" in pytest's docs.
MARKS = frozenset(("order", "run", "dependency", "depends", "incremental"))
# Marks of pytest-ordering that are numbers themselves.
NUMBERS = re.compile(r"order\d+|first|last|(second|third|fourth|fifth|sixth|seventh|eighth)(_to_last)?")
# Arguments that name other tests.
NAMING = ("before", "after", "on", "depends")
# The group of all files whose order counts for one another.
SESSION = "order"


class UnreadableCode(Exception):
    """Bytecode differs with each interpreter. That must not cost the run."""


def groups(
    items: list[pytest.Item], whole_files: set[str], behind_all: set[str], *, reads_code: bool, divides: bool
) -> tuple[dict[pytest.Item, str], list[Shared]]:
    """The group of each test that has one, and the files that tests of a group share.

    A mark speaks for all tests of its file: those without one may build on it.
    `divides`: the user wants tests divided, so a large group needs a better reason than muster's guess."""
    found = Found()
    found.files = {file: file for file in whole_files}
    if behind_all:
        end = max((position + 1 for position, item in enumerate(items) if file_of(item) in behind_all), default=0)
        found.files.update(dict.fromkeys(map(file_of, items[:end]), SESSION))
    for item in items:
        found.look_at(item)
    found.join()
    # Who marks groups has thought about several processes, and such a mark must not be replaced.
    files = {item: file for item in items if reads_code and (file := file_of(item)) not in found.marked}
    try:
        coupled = Coupled(files)
    except Exception as error:
        raise UnreadableCode from error
    alone, sets = coupled.alone | found.of_collectors, [coupled.joined, *coupled.sets]
    if divides:
        alone, sets = only_small(alone, sets, Counter(map(file_of, items)))
    found.files = {file: file for file in alone} | found.files | dict.fromkeys(sets[0], SESSION)
    join_sets(found.files, sets[1:])
    if not (found.files or found.classes):
        return {}, []
    groups = {item: found.files.get(file_of(item)) or found.classes.get(item, "") for item in items}
    return {item: group for item, group in groups.items() if group}, coupled.shared


def only_small(alone: set[str], sets: list[set[str]], sizes: Counter[str]) -> tuple[set[str], list[set[str]]]:
    """Empties the large sets. Their small files still stay whole."""
    small = {file for file in alone.union(*sets) if sizes[file] <= limits.GUESSED_GROUP_TESTS_MAX}
    return small, [files if sum(map(sizes.__getitem__, files)) <= limits.GUESSED_GROUP_TESTS_MAX else set() for files in sets]


def join_sets(groups: dict[str, str], sets: list[set[str]]) -> None:
    """Gives the files of each set the same group. Sets without a common file can run side by side."""
    of_file: dict[str, set[str]] = {}
    for files in ({file for file, group in groups.items() if group == SESSION}, *sets):
        *smaller, joined = sorted((set(files), *(of_file[file] for file in files if file in of_file)), key=len)
        added = files.union(*(each for each in smaller if each is not joined))
        joined |= added
        of_file.update(dict.fromkeys(added, joined))
    for number, files in enumerate(sorted({id(each): each for each in of_file.values()}.values(), key=min), 1):
        groups.update(dict.fromkeys(files, SESSION if number == 1 else f"{SESSION} {number}"))


class Found:
    """What is known of the order of tests, file by file."""

    def __init__(self) -> None:
        self.files: dict[str, str] = {}
        self.classes: dict[pytest.Item, str] = {}
        # Marks of modules and classes: looked up once for all of their tests.
        self.inherited: dict[pytest.Item | pytest.Collector | None, list[pytest.Mark]] = {None: []}
        self.all_files: set[str] = set()
        # Files whose tests are no Python functions. They may be steps, like the cells of a notebook.
        self.of_collectors: set[str] = set()
        self.marked: set[str] = set()
        self.named: set[str] = set()
        self.dependent: set[str] = set()
        self.depends_across = False

    def marks_of(self, node: pytest.Item | pytest.Collector | None) -> list[pytest.Mark]:
        known = self.inherited.get(node)
        if known is None and node is not None:
            known = self.inherited[node] = [*node.own_markers, *self.marks_of(node.parent)]
        return known or []

    def look_at(self, item: pytest.Item) -> None:
        file = file_of(item)
        self.all_files.add(file)
        if not isinstance(item, (pytest.Function, DoctestItem)):
            self.of_collectors.add(file)
        for mark in (*item.own_markers, *self.marks_of(item.parent)):
            if mark.name == "incremental":
                self.classes[item] = class_of(item)
            elif mark.name == "xdist_group":
                self.marked.add(file)
            elif orders(mark, item.config):
                self.note(mark, file, item.config)

    def note(self, mark: pytest.Mark, file: str, config: pytest.Config) -> None:
        across = spans_files(mark, config)
        self.files[file] = SESSION if across else self.files.get(file, file)
        self.named.update(others_named(mark))
        if mark.name == "dependency":
            self.dependent.add(file)
            self.depends_across = self.depends_across or across

    def join(self) -> None:
        """Files that are only named by others, or that others depend on, belong to these."""
        if self.depends_across:
            self.files.update(dict.fromkeys(self.dependent, SESSION))
        if self.named:
            theirs = (file for file in self.all_files if any(is_named(file, name) for name in self.named))
            self.files.update(dict.fromkeys(theirs, SESSION))


def orders(mark: pytest.Mark, config: pytest.Config) -> bool:
    """Whether a mark says something of the order of tests."""
    if mark.name == "run":
        return not mark.kwargs.keys().isdisjoint(("order", "before", "after"))
    return mark.name in MARKS or (config.pluginmanager.hasplugin("pytest_ordering") and bool(NUMBERS.fullmatch(mark.name)))


def file_of(item: pytest.Item) -> str:
    return item.nodeid.partition("::")[0]


def class_of(item: pytest.Item) -> str:
    parent = item.getparent(pytest.Class)
    return parent.nodeid if parent is not None else file_of(item)


def spans_files(mark: pytest.Mark, config: pytest.Config) -> bool:
    """Whether a mark orders tests of the whole session."""
    if mark.name == "dependency":
        return mark.kwargs.get("scope") in ("session", "package")
    if mark.name == "order":
        return getattr(config.option, "order_scope", None) not in ("module", "class")
    return True


def others_named(mark: pytest.Mark) -> list[str]:
    """Files or modules of other tests that a mark names."""
    found: list[str] = []
    for key in NAMING:
        value = mark.kwargs.get(key) or ()
        found += [value] if isinstance(value, str) else [name for name in value if isinstance(name, str)]
    return [name.partition("::")[0] for name in found if "::" in name]


def is_named(file: str, name: str) -> bool:
    path = name if name.endswith(".py") else f"{name.replace('.', '/')}.py"
    return file == path or file.endswith(f"/{path}")


def is_around_all(item: pytest.Item) -> bool:
    """Whether a mark puts a test before or after all others of the session."""
    for mark in item.iter_markers():
        if mark.name in ("first", "last") and orders(mark, item.config):
            return True
        if mark.name in ("order", "run") and orders(mark, item.config) and spans_files(mark, item.config):
            place = mark.args[0] if mark.args else mark.kwargs.get("index", mark.kwargs.get("order"))
            if place in ("first", "last") or (type(place) is int and place <= 0):
                return True
    return False
