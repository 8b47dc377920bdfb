"""Notices which databases a process connects to. Drivers written in C do not use Python's sockets, so each driver is wrapped."""

from __future__ import annotations

import functools
import inspect
import os
import sys
from importlib.machinery import ExtensionFileLoader, SourceFileLoader
from typing import TYPE_CHECKING, Any, NamedTuple

from muster_pytest import data_paths
from muster_pytest.data_names import DataNames
from muster_pytest.data_places import DataPlaces

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from importlib.machinery import ModuleSpec
    from types import ModuleType

    Reader = Callable[["Call"], "Connection | list[Connection] | None"]

LOOPBACK = frozenset(("", "127.0.0.1", "::1"))
SQLITE, FILE = "SQLite", "the data"
# A file that a program of the project uses. Only its name is known.
PROGRAM = "a program's data"
# Questions to a driver of ODBC.
SQL_SERVER_NAME, SQL_DATABASE_NAME = 13, 16


class Database(NamedTuple):
    kind: str
    # Or the path of a socket or file.
    host: str
    port: int
    name: str

    def __str__(self) -> str:
        place = f"{self.host}:{self.port}" if self.port else self.host
        if not place:
            return self.kind
        return f"the {self.kind} database {self.name} at {place}" if self.name else f"{self.kind} at {place}"


def by_name(path: str) -> Database:
    """The file as a program would have it."""
    return Database(PROGRAM, path.rpartition("/")[2], 0, "")


class Call(NamedTuple):
    """A call of a driver that has connected."""

    arguments: tuple[Any, ...]
    named: dict[str, Any]
    result: Any

    @property
    def first(self) -> Any:
        """For a method, its object."""
        return self.arguments[0] if self.arguments else None


class Connection(NamedTuple):
    database: Database
    close: Callable[[], object]
    # It counts only if some runner has written to that server or file.
    only_if_taken: bool = False


def connection(kind: str, host: object, port: Any, name: object, close: Callable[[], object]) -> Connection:
    host, name = (part.decode(errors="replace") if isinstance(part, bytes) else str(part or "") for part in (host, name))
    return Connection(Database(kind, "localhost" if host in LOOPBACK else host, int(port or 0), name), close)


def of_psycopg2(call: Call) -> Connection:
    info = call.result.info
    return connection("PostgreSQL", info.host, info.port, info.dbname, call.result.close)


def of_psycopg(call: Call) -> Connection:
    raw = call.first.pgconn
    return connection("PostgreSQL", raw.host, raw.port, raw.db, raw.finish)


def of_asyncpg(call: Call) -> Connection:
    client = call.first
    host, port = client._addr.split("/.s.PGSQL.") if isinstance(client._addr, str) else client._addr
    return connection("PostgreSQL", host, port, client._params.database, client.terminate)


def of_pymysql(call: Call) -> Connection:
    client = call.first
    return connection("MySQL", client.unix_socket or client.host, client.port, client.db, client.close)


def of_mysqlclient(call: Call) -> Connection:
    named, client = call.named, call.first
    name = named.get("database", named.get("db"))
    return connection("MySQL", named.get("unix_socket") or named.get("host"), client.port, name, client.close)


def of_mysql_connector(call: Call) -> Connection:
    client = call.first
    return connection("MySQL", client.unix_socket or client.server_host, client.server_port, client._database, client.close)


def of_pyodbc(call: Call) -> Connection:
    client = call.result
    return connection("ODBC", client.getinfo(SQL_SERVER_NAME), 0, client.getinfo(SQL_DATABASE_NAME), client.close)


def of_redis(call: Call) -> Connection:
    client = call.first
    host, port = (client.path, 0) if hasattr(client, "path") else (client.host, client.port)
    return connection("Redis", host, port, str(client.db), (call.result or client._writer).close)


def of_pymongo(call: Call) -> Connection:
    """This call only chooses a server, so there is nothing to close."""
    host, port = call.result.description.address
    return connection("MongoDB", host, port, "", bool)


def of_sqlite(call: Call) -> Connection:
    path = data_paths.path_of(call.named.get("database", call.first), call.named.get("uri", False))
    return Connection(Database(SQLITE, path, 0, ""), bool)


def of_duckdb(call: Call) -> Connection:
    name = os.fsdecode(call.named.get("database", call.first))
    # A colon begins the name of a database in memory, or follows that of a service.
    path = "" if ":" in name else data_paths.shelf_of(data_paths.absolute(name))
    return Connection(Database(FILE, path, 0, ""), bool, only_if_taken=call.named.get("read_only", True in call.arguments[1:2]))


def of_dbm(call: Call) -> Connection:
    path = data_paths.path_of(call.named.get("file", call.first), is_uri=False)
    flag = call.named.get("flag", call.arguments[1] if len(call.arguments) > 1 else "r")
    return Connection(Database(FILE, data_paths.shelf_of(path), 0, ""), bool, only_if_taken=flag.startswith("r"))


def of_serial(call: Call) -> Connection | None:
    """Tests make their own pseudo-terminals, whose numbers come again."""
    name = call.first.portstr
    is_device = not name.startswith("/dev/pts/") and os.path.exists(name)
    return Connection(Database("the serial port", name, 0, ""), bool) if is_device else None


REDIS: dict[str, Reader] = {"Connection._connect": of_redis, "UnixDomainSocketConnection._connect": of_redis}
MONGO: dict[str, Reader] = {"Topology.select_server": of_pymongo}
# By module: the functions that connect, and how to read their calls.
DRIVERS: dict[str, dict[str, Reader]] = {
    "psycopg2": {"_connect": of_psycopg2},
    "psycopg": {"BaseConnection.__init__": of_psycopg},
    "asyncpg": {"Connection.__init__": of_asyncpg},
    "pymysql.connections": {"Connection.connect": of_pymysql},
    "MySQLdb.connections": {"Connection.__init__": of_mysqlclient},
    "mysql.connector.abstracts": {"MySQLConnectionAbstract.connect": of_mysql_connector},
    "pyodbc": {"connect": of_pyodbc},
    "redis.connection": REDIS,
    "redis.asyncio.connection": REDIS,
    "valkey.connection": REDIS,
    "valkey.asyncio.connection": REDIS,
    "pymongo.topology": MONGO,
    "pymongo.synchronous.topology": MONGO,
    "pymongo.asynchronous.topology": MONGO,
    "sqlite3.dbapi2": {"connect": of_sqlite},
    "duckdb": {"connect": of_duckdb},
    "dbm": {"open": of_dbm},
    "serial.serialposix": {"Serial.open": of_serial},
}
# These are read before their call, which may reset a device, or make an empty file that another runner takes for a database.
BEFORE = (of_serial, of_sqlite, of_duckdb, of_dbm)


class Unbound:
    """Stands for a built-in function, which does not become a method in a class."""

    def __init__(self, function: Callable[..., Any]) -> None:
        functools.update_wrapper(self, function)
        self.function = function

    def __call__(self, *arguments: Any, **named: Any) -> Any:
        __tracebackhide__ = True
        return self.function(*arguments, **named)

    def __reduce__(self) -> tuple[Any, ...]:
        return functools.partial, (inspect.unwrap(self.function),)


class Drivers:
    """A finder of modules that wraps each driver when it is imported."""

    def __init__(self) -> None:
        self.readers = DRIVERS
        self.places = DataPlaces(DataNames())
        # The first one that was used before there was a listener.
        self.loaded_with: Database | None = None
        self.listener: Callable[[Connection], None] | None = None
        # Gets the name of every module that is looked for, and the directories in which it may be.
        self.on_import: Callable[[str, Iterable[object]], None] | None = None

    @property
    def project(self) -> str:
        return self.places.names.project

    def watch(self, clients: dict[str, dict[str, Reader]]) -> None:
        self.readers = DRIVERS | clients
        sys.meta_path.insert(0, self)
        for name in self.readers.keys() & sys.modules.keys():
            self.wrap(name, sys.modules[name])

    def find_spec(self, name: str, path: Any = None, target: ModuleType | None = None) -> ModuleSpec | None:
        if self.on_import is not None:
            self.on_import(name, path or sys.path or ())
        if name not in self.readers or self not in sys.meta_path:
            return None
        later = (finder for finder in sys.meta_path[sys.meta_path.index(self) + 1 :] if hasattr(finder, "find_spec"))
        spec = next(filter(None, (finder.find_spec(name, path, target) for finder in later)), None)
        # Other loaders may serve several modules.
        if spec is not None and isinstance(spec.loader, (SourceFileLoader, ExtensionFileLoader)):
            vars(spec.loader)["exec_module"] = functools.partial(self.execute, name, spec.loader)
        return spec

    def execute(self, name: str, loader: SourceFileLoader | ExtensionFileLoader, module: ModuleType) -> None:
        del vars(loader)["exec_module"]
        loader.exec_module(module)
        self.wrap(name, module)

    def wrap(self, name: str, module: ModuleType) -> None:
        for path, read in self.readers[name].items():
            kind, _, function = path.rpartition(".")
            owner = vars(module).get(kind) if kind else module
            if hasattr(owner, function):
                setattr(owner, function, self.watched(getattr(owner, function), read, read in BEFORE or name not in DRIVERS))

    def watched(self, original: Callable[..., Any], read: Reader, before: bool) -> Callable[..., Any]:
        def function(*arguments: Any, **named: Any) -> Any:
            __tracebackhide__ = True
            if before:
                self.note(read, arguments, named, None)
                return original(*arguments, **named)
            return self.note(read, arguments, named, original(*arguments, **named))

        async def coroutine(*arguments: Any, **named: Any) -> Any:
            __tracebackhide__ = True
            return self.note(read, arguments, named, await original(*arguments, **named))

        wrapper: Callable[..., Any] = functools.wraps(original)(coroutine if inspect.iscoroutinefunction(original) else function)
        return Unbound(wrapper) if inspect.isbuiltin(original) else wrapper

    def note(self, read: Reader, arguments: tuple[Any, ...], named: dict[str, Any], result: Any) -> Any:
        try:
            made = read(Call(arguments, named, result))
        except Exception:  # noqa: BLE001 - a mock stands for the connection, or the driver has changed.
            return result
        for each in made if isinstance(made, list) else filter(None, [made]):
            if each.database.kind in (SQLITE, FILE) and not self.is_fixed(each.database.host):
                continue
            if self.listener is not None:
                self.listener(each)
            elif self.loaded_with is None and not each.only_if_taken:
                self.loaded_with = each.database
        return result

    def is_fixed(self, path: str) -> bool:
        """Whether a database on disk is the same for all runners. A shelf's path lacks its ending."""
        return data_paths.has_fixed_name(path, self.project) or self.places.is_named(path) or self.places.is_named(f"{path}.db")
