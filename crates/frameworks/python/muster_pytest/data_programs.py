"""Guesses in which files a Python program of the project keeps its data, when a test starts it: `python todo.py add milk`.

muster cannot watch another process. So it reads the program's source, and knows these files only by their names.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
from typing import TYPE_CHECKING

from muster_pytest import clients, data_names, data_paths, data_places, limits
from muster_pytest.drivers import PROGRAM, Connection, Database

if TYPE_CHECKING:
    from collections.abc import Iterator

    from muster_pytest.data_names import DataNames
    from muster_pytest.drivers import Call

# Tests may replace these.
_FileIO, _environ, _decode, _join = io.FileIO, os.environ, os.fsdecode, os.path.join
# Positions among the arguments of `Popen._execute_child`.
CWD, ENV = 6, 7
IMPORT = re.compile(rb"^[ \t]*(?:from[ \t]+(\.*)([\w.]*)[ \t]+)?import[ \t]+(\([^()]*|.*)", re.MULTILINE)
NAME = re.compile(rb"""["'/](\.?\w[\w.-]*\.(?:jsonl?|csv|txt|pkl|pickle|ya?ml|dat|db|sqlite3?))["']""")
# Names for what a program converts or reports.
NOT_KEPT = re.compile(r"^(in|out)(put)?\b|cache|report|result|export|package|\blog\b")
OPENS_DATABASE = (b"sqlite3.connect(", b"sqlite:///", b"shelve.open(", b"TinyDB(")
DATA_OPTION = re.compile(r" --(?:db|data|stor|file)[\w-]*[ =](\S+)")
ONLY_PRINTING = frozenset(("--help", "-h", "--version"))
# Of variables that differ between slots, but say nothing about data.
OF_TOOLS = ("MUSTER_", "PYTEST_", "COV", "PATH", "PYTHON")


def read(path: str) -> bytes:
    """Empty if there is no such file."""
    with contextlib.suppress(OSError, ValueError):
        if data_paths.is_file(path):
            with _FileIO(path) as file:
                return file.read(limits.SMALL_SOURCE_BYTES_MAX)
    return b""


def names_in(text: bytes) -> list[str]:
    names = {name.decode() for name in NAME.findall(text)}
    return sorted(name for name in names if not (NOT_KEPT.search(name) or data_names.OPTIONAL.search(name)))


def files_of(module: str, folders: tuple[str, ...]) -> Iterator[str]:
    """Where the module and its packages may be."""
    for path in folders:
        for part in filter(None, module.split(".")[: limits.DATA_DEPTH_MAX]):
            path += f"/{part}"
            yield from (f"{path}.py", f"{path}/__init__.py")


def imported_by(path: str, source: bytes, folders: tuple[str, ...]) -> Iterator[str]:
    for dots, package, names in IMPORT.findall(source):
        where = (path.rsplit("/", len(dots))[0],) if dots else folders
        for name in re.findall(rb"(?:^\(?|,)\s*([\w.*]+)", names):
            yield from files_of(f"{package.decode()}.{name.decode()}", where)


class DataPrograms:
    def __init__(self, names: DataNames) -> None:
        self.names = names
        self.first_env = dict(_environ)
        # The names of data files, by the files with which a program may begin. None if it keeps no data.
        self.known: dict[tuple[str, ...], list[str] | None] = {}

    def used_by(self, call: Call) -> list[Connection]:
        """Empty if the test gives the program a temporary place, or only asks for its help."""
        words, cwd = clients.command_of(call), data_paths.absolute(call.arguments[CWD] or ".")
        project = self.names.project
        if not words or data_places.root_of(f"{cwd}/", project) != project or not ONLY_PRINTING.isdisjoint(words):
            return []
        env = call.arguments[ENV] or _environ
        first, folders = self.start_of(words, cwd, env.get("PATH", ""))
        if first not in self.known:
            self.known[first] = self.search(first, (*folders, project, f"{project}/src"))
        usual = self.known[first]
        if usual is None:
            return []
        changed = [_decode(env[name]) for name in env if self.first_env.get(name) != env[name] and not _decode(name).startswith(OF_TOOLS)]
        if any(map(self.is_temporary, words[1:] + changed)):
            return []
        # A file that was there before the run is probably input.
        options = [path for path in DATA_OPTION.findall(" ".join(words)) if data_paths.is_changed(_join(cwd, path))]
        names = names_in(" ".join(map(ascii, changed + options)).encode()) or usual
        return [Connection(Database(PROGRAM, name, 0, ""), bool) for name in names]

    def is_temporary(self, text: str) -> bool:
        rest = text.replace(self.names.project, "")
        return "/popen-gw" in rest or f"{data_paths.TEMPORARY}/" in rest

    def start_of(self, words: list[str], cwd: str, search: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """The files with which the program may begin, and the directories from which it imports first."""
        project, program = self.names.project, words[0]
        if program.rpartition("/")[2].startswith(("python", "pypy")):
            program, *rest = [word for word in words[1:] if word == "-m" or not word.startswith("-")] or [""]
            if program == "-m" and rest:
                return tuple(files_of(f"{rest[0]}.__main__", (cwd, project, f"{project}/src"))), (cwd,)
        elif "/" not in program:
            # An installed command imports the project.
            return tuple(_join(cwd, folder, program) for folder in search.split(":")), ()
        path = data_paths.absolute(_join(cwd, program))
        return (path,), (path.rpartition("/")[0],)

    def search(self, first: tuple[str, ...], folders: tuple[str, ...]) -> list[str] | None:
        """Follows the imports within the project."""
        waiting, seen, text, keeps_data = list(first), set(first), bytearray(), False
        while waiting:
            path = waiting.pop()
            source = read(path)
            if not (path.endswith(".py") or re.match(rb"#!.*python", source)):
                continue
            if data_places.root_of(path.removesuffix(".py"), self.names.project) == self.names.project:
                text += source
                if len(text) >= limits.SMALL_SOURCE_BYTES_MAX:
                    return None
                keeps_data = keeps_data or data_names.reads_what_it_writes(source) or any(sign in source for sign in OPENS_DATABASE)
            new = set(filter(self.names.is_of_project, imported_by(path, source, folders))) - seen
            seen |= new
            waiting += new
        return names_in(bytes(text)) if keeps_data else None
