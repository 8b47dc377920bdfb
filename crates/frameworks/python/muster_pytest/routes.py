"""Finds the handlers of a Flask, FastAPI or Starlette application that the requests of a test may reach. Runs no code of the suite."""

from __future__ import annotations

import re
import sys
from functools import cached_property
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import gathering, state

if TYPE_CHECKING:
    from collections.abc import Iterator

FRAMEWORKS = frozenset(("flask", "fastapi", "starlette"))
METHODS = frozenset(("get", "post", "put", "patch", "delete"))
# Parameters, as in `<int:id>` and `{id}`, and what ends a fixed part of a path.
SEPARATORS = re.compile(r"<[^>]*>|\{[^}]*\}|/|\?.*")


class Route(NamedTuple):
    handler: object
    methods: frozenset[str]
    # The last fixed part of its path, because a prefix may be added later. Empty if it has none.
    word: str


def route(handler: object, path: object, methods: Any) -> Route:
    names = methods if type(methods) in (set, frozenset, list, tuple) else ("get",)
    return Route(handler, METHODS.intersection(map(str.lower, names)), ["", *words_in(path)][-1])


def words_in(path: object) -> list[str]:
    return [word for word in SEPARATORS.split(path) if word] if type(path) is str else []


def is_of_framework(kind: type) -> bool:
    modules = (state.space_of(base).get("__module__") for base in state.bases_of(kind))
    return any(type(module) is str and module.partition(".")[0] in FRAMEWORKS for module in modules)


def routes_of(owner: object) -> Iterator[Route]:
    """Takes an application, a router or a blueprint."""
    fields: dict[str, Any] = state.fields_of(owner)
    for each in map(state.fields_of, state.fields_of(fields.get("router", owner)).get("routes") or ()):  # type: ignore[call-overload]
        yield route(each.get("endpoint"), each.get("path"), each.get("methods"))
    rules: Any = state.fields_of(fields.get("url_map")).get("_rules_by_endpoint", {})
    for endpoint, handler in fields.get("view_functions", {}).items():
        yield from (route(handler, rule.get("rule"), rule.get("methods")) for rule in map(state.fields_of, rules.get(endpoint, ())))
    # A blueprint keeps its routes in these until an application registers it, which a factory does only in a test.
    for deferred in (each for each in fields.get("deferred_functions", ()) if type(each) is FunctionType):
        if {"view_func", "rule", "options"}.issubset(names := deferred.__code__.co_freevars):
            kept = {name: cell.cell_contents for name, cell in zip(names, deferred.__closure__ or ())}
            yield route(kept["view_func"], kept["rule"], kept["options"].get("methods"))


class Routes:
    @cached_property
    def by_word(self) -> dict[str, list[Route]]:
        """The routes of the objects that are globals of the project."""
        if FRAMEWORKS.isdisjoint(sys.modules):
            return {}
        modules = filter(state.is_own_module, sys.modules.copy().values())
        values = {id(value): value for module in modules for value in vars(module).values()}.values()
        kinds = {key for key, kind in {id(type(value)): type(value) for value in values}.items() if is_of_framework(kind)}
        found: dict[str, list[Route]] = {}
        for each in (each for value in values if id(type(value)) in kinds for each in routes_of(value)):
            found.setdefault(each.word, []).append(each)
        return found

    def requested_by(self, code: CodeType) -> list[Route]:
        """Any method that the code names may go with any of its paths."""
        texts = list(gathering.names_in(code)) if self.by_word else []
        methods, paths = METHODS.intersection(texts), [text for text in texts if text.startswith("/")]
        words = dict.fromkeys(word for path in paths for word in ("", *words_in(path))) if methods else {}
        return [each for word in words for each in self.by_word.get(word, ()) if each.methods & methods]
