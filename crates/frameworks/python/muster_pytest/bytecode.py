"""Keeps the bytecode of all modules of this package in two packs, which load faster than a file for each.

muster's build writes them. With another version of Python, the first run in a project does.
"""

from __future__ import annotations

import _imp
import marshal
import os
import sys
from contextlib import contextmanager, suppress
from importlib.machinery import ModuleSpec
from importlib.util import MAGIC_NUMBER

# Importing `typing` would delay the child that compiles.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType, ModuleType

PACKAGE = "muster_pytest"
HERE = os.path.dirname(os.path.abspath(__file__))
HOME = os.path.dirname(HERE)
# Only an installed copy has this folder. Its sources never change, so the bytecode needs no time stamps.
FOLDER = "bytecode"
# One process would compile for longer than the import of pytest takes.
PACKS = [os.path.join(FOLDER, f"{sys.implementation.cache_tag}-{MAGIC_NUMBER.hex()}-{half}") for half in "ab"]
# Python loads these before the packs.
FIRST = ("__init__", "__main__", "bytecode", "generated")


def write(home: str, pack: str) -> None:
    """Writes one of the packs below `home`."""
    names = sorted(name for name, ending in map(os.path.splitext, os.listdir(HERE)) if ending == ".py" and name not in FIRST)
    codes = {name: compiled(name) for name in names[PACKS.index(pack) :: len(PACKS)]}
    new = os.path.join(home, f"{pack}.{os.getpid()}")
    try:
        with open(new, "wb") as file:
            marshal.dump(codes, file)
        os.replace(new, os.path.join(home, pack))
    except OSError:
        os.remove(new)
        raise


def write_first(home: str) -> None:
    """Writes the usual bytecode of the modules that the packs lack."""
    import py_compile

    for name in FIRST:
        target = os.path.join(home, PACKAGE, "__pycache__", f"{name}.{sys.implementation.cache_tag}.pyc")
        mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
        py_compile.compile(source_of(name), target, dfile=f"{name}.py", doraise=True, invalidation_mode=mode)


def source_of(name: str) -> str:
    return os.path.join(HERE, f"{name}.py")


def compiled(name: str) -> CodeType:
    with open(source_of(name), "rb") as file:
        return compile(file.read(), f"{name}.py", "exec", dont_inherit=True, optimize=0)


def write_in_child(pack: str) -> int:
    """Writes a missing pack, even with PYTHONDONTWRITEBYTECODE. Returns the id of the child, or 0 without one."""
    if os.path.exists(os.path.join(HOME, pack)) or not os.access(os.path.join(HOME, FOLDER), os.W_OK):
        return 0
    try:
        # A thread that `sitecustomize` has started could hold a lock for ever in the child.
        if len(os.listdir("/proc/self/task")) > 1:
            return 0
        child = os.fork()
    except OSError:
        # Only time is lost, as with any failure of the child.
        return 0
    if child:
        return child
    try:
        write(HOME, pack)
        if sys.dont_write_bytecode and pack == PACKS[0]:
            write_first(HOME)
    finally:
        os._exit(0)


def read(pack: str) -> dict[str, CodeType]:
    """Empty without a usable pack. Python then imports the sources as usual."""
    path = os.path.join(HOME, pack)
    try:
        with open(path, "rb") as file:
            return marshal.loads(file.read())
    except OSError:
        return {}
    except (EOFError, TypeError, ValueError):
        # A power failure has damaged it. The next run writes it again.
        with suppress(OSError):
            os.remove(path)
        return {}


class Importer:
    def __init__(self, codes: dict[str, CodeType]) -> None:
        self.codes = codes

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        package, _dot, module = name.partition(".")
        return ModuleSpec(name, self) if package == PACKAGE and module in self.codes else None  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__.partition(".")[2]
        code, module.__file__ = self.codes.pop(name), source_of(name)
        # Tracebacks and coverage.py go by the file that the code names.
        _imp._fix_co_filename(code, module.__file__)  # type: ignore[attr-defined]
        exec(code, vars(module))  # noqa: S102 - this package's own code.


@contextmanager
def importing() -> Iterator[None]:
    importer = Importer({name: code for pack in PACKS for name, code in read(pack).items()})
    sys.meta_path.insert(0, importer)
    try:
        yield
    finally:
        sys.meta_path.remove(importer)
