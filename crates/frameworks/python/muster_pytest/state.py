"""Objects that are empty when the suite is loaded, so that tests probably fill them. Each process would fill its own copy."""

from __future__ import annotations

import sys
from collections import deque
from types import GetSetDescriptorType, ModuleType
from typing import Any, cast

from muster_pytest import environment

CONTAINERS = (list, dict, set, deque)
# Their attributes can be read without running code of the suite.
SPACES = (ModuleType, type)
# A metaclass cannot intercept these.
bases_of, space_of = vars(type)["__mro__"].__get__, vars(type)["__dict__"].__get__


def is_own_module(module: object) -> bool:
    file = vars(module).get("__file__") if type(module) is ModuleType else None
    return isinstance(file, str) and not environment.installed(file)


def fields_of(value: object) -> dict[str, object]:
    """The attributes of an object whose class is written in Python. Runs no code of that class."""
    space: dict[str, Any] = next((each for each in map(space_of, bases_of(type(value))) if "__dict__" in each), {})
    # A proxy that is written in C lacks the second entry.
    is_plain = type(space.get("__dict__")) is GetSetDescriptorType and "__weakref__" in space
    return space["__dict__"].__get__(value) if is_plain else {}


def is_empty(value: object) -> bool:
    """True for an empty container, and for a dict of zeros. Runs no code of the suite: it may hold proxies that fail if touched."""
    kind = type(value)
    if issubclass(kind, dict):
        return all(type(each) is int and each == 0 for each in dict.values(cast("dict[object, object]", value)))
    return issubclass(kind, CONTAINERS) and kind.__module__ in ("builtins", "collections") and not value


def is_blank(value: object) -> bool:
    """Also true for an object of the suite's own class that has an empty container or a zero."""
    if is_empty(value):
        return True
    if issubclass(type(value), type):
        return False
    if not is_own_module(sys.modules.get(type(value).__module__)):
        return False
    try:
        fields = object.__getattribute__(value, "__dict__").values()
    except AttributeError:
        return False
    return any(is_empty(field) or (type(field) is int and field == 0) for field in fields)


def empty_names(space: dict[str, object]) -> set[str]:
    """The names of a module's empty containers."""
    containers = [(name, value) for name, value in space.items() if issubclass(type(value), CONTAINERS)]
    return {name for name, value in containers if is_empty(value) and not name.startswith("__") and name != "pytestmark"}
