"""Reads the records of runners. Their reports may hold any object of a test or plugin."""

from __future__ import annotations

import contextlib
import functools
import io
import os
import pickle
from typing import Any

# Classes that only hold values, and that a pickle cannot change.
PLAIN = {
    "builtins": ("set", "frozenset", "complex"),
    "collections": ("OrderedDict",),
    "datetime": ("date", "time", "datetime", "timedelta", "timezone"),
    "decimal": ("Decimal",),
}


class Unknown:
    """Stands for an object of any other class. It keeps that object's attributes, and ignores anything else."""

    def __init__(self, *_arguments: object, **_named: object) -> None:
        pass

    __setitem__ = __call__ = append = extend = __init__

    def __setstate__(self, state: object) -> None:
        if isinstance(state, dict):
            vars(self).update(state)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of a worker>"


class PlainData(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if module.startswith("pathlib"):
            return lambda *parts: os.path.join("", *parts)
        return super().find_class(module, name) if name in PLAIN.get(module, ()) else type(name, (Unknown,), {})


class PlainErrors(pickle.Unpickler):
    """Creates exceptions without their `__init__`, which often wants other arguments than the pickled ones."""

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        return functools.partial(found.__new__, found) if isinstance(found, type) and issubclass(found, BaseException) else found


def load_foreign(data: bytes) -> Any:
    """For a record of another machine. Runs no code."""
    return PlainData(io.BytesIO(data)).load()


def load(data: bytes) -> Any:
    """For a record of this machine. One object that cannot be made again must not cost the reports of all tests."""
    for unpickler in (pickle.Unpickler, PlainErrors):
        with contextlib.suppress(Exception):
            return unpickler(io.BytesIO(data)).load()
    return load_foreign(data)
