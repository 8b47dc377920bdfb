"""Recognises functions and classes that give every caller the same object, such as `get_settings()`."""

from __future__ import annotations

import dis
import functools
import re
from typing import TYPE_CHECKING

from muster_pytest import stores

if TYPE_CHECKING:
    from types import CodeType

CACHED = type(functools.cache(len))
RETURNS_GLOBAL, RETURNS_ATTRIBUTE = (bytes([dis.opmap[load], dis.opmap["RETURN_VALUE"]]) for load in ("LOAD_GLOBAL", "LOAD_ATTR"))
KEEPS = re.compile(b"[%b]" % re.escape(bytes([stores.STORE_ATTR, stores.STORE_SUBSCR])))


class Singleton:
    """Stands for such an object, which may not exist before the first test."""

    def __init__(self, kind: object) -> None:
        # Its class; None if that is not known.
        self.kind = kind


def is_cached(value: object) -> bool:
    """On PyPy, such a function has the type of all others."""
    return type(value) is CACHED and "cache_parameters" in vars(value)


def operations_of(code: CodeType) -> bytes:
    return code.co_code[::2].translate(None, stores.FILLERS)


def returns_global(code: CodeType) -> bool:
    return not code.co_argcount and RETURNS_GLOBAL in operations_of(code)


def keeps_instance(code: CodeType) -> bool:
    """For a method of a class, such as `__new__`: whether it stores an object, and returns an attribute."""
    operations = operations_of(code)
    return RETURNS_ATTRIBUTE in operations and KEEPS.search(operations) is not None


def keeps_instances(code: CodeType) -> bool:
    """The same for `__call__` of a metaclass, which may have a dict of objects."""
    return keeps_instance(code) or stores.STORE_SUBSCR in operations_of(code)
