"""Recognises a server that tests use but have not started, such as the application of an API suite.

It keeps what they write, as a database does. A check could not make up for two runners at once: it would find what they have left.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import sys
from traceback import walk_stack
from typing import TYPE_CHECKING

from _pytest.runner import CallInfo

from muster_pytest import drivers, listeners, timing

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import FrameType

# Tests may replace these.
_environ, _own_address, _peer_address = os.environ, socket.socket.getsockname, socket.socket.getpeername
# These count on any host, and in any thread.
NAMED = {4566: "LocalStack", 5672: "RabbitMQ", 7687: "Neo4j", 9042: "Cassandra", 9092: "Kafka", 9200: "Elasticsearch", 11211: "Memcached"}
OTHER = "the server"
# Linux chooses free ports from here on, so one number may stand for different servers in turn.
FREE_PORTS_FROM = 32768
# The usual ports of gRPC and of Supabase lie among those.
HIGH_PORTS = frozenset((*range(50051, 50060), 54321))
# The port of mirrors and internal sites, which count as far away.
HTTPS = 443
WRITING = frozenset(("POST", "PUT", "PATCH", "DELETE"))
# Each slot may have its own database on these servers. So only a driver that muster does not know takes a whole one.
DATABASE_PORTS = frozenset((1433, 1521, 3306, 5432, 6379, 27017))
DRIVERS = frozenset(name.partition(".")[0] for name in drivers.DRIVERS)
LOOPBACK = re.compile(r"(::ffff:)?127\.|::1$")
PRIVATE = re.compile(r"(::ffff:)?(10|192\.168|172\.(1[6-9]|2\d|3[01]))\.|f[cd]..:")
# They name servers that only lead to others.
PROXIES = ("http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "DOCKER_HOST")
# Runs the setup, call and teardown of a test.
PHASE = CallInfo.from_call.__code__


class Servers:
    """One for each runner."""

    def __init__(self) -> None:
        self.own_ports: set[int] = set()

    def note_bound(self, bound: socket.socket) -> None:
        with contextlib.suppress(OSError):
            if type(address := _own_address(bound)) is tuple:
                self.own_ports.add(address[1])

    def reached_by(self, client: socket.socket, port: int) -> drivers.Connection | None:
        """None unless the client is connected to such a server."""
        if not is_fixed(port) or port in self.own_ports:
            return None
        try:
            host = _peer_address(client)[0]
        except OSError:
            return None
        if port in NAMED:
            return server(host, port, host, True, client.close)
        frames = frames_of_test() if client.type == socket.SOCK_STREAM and not is_proxy(port) else []
        if not frames or (port in DATABASE_PORTS and not is_of_package(frames)):
            return None
        # Reading local variables keeps their values alive, so it is done only if needed.
        frames = [] if is_near(host, port) else frames
        writes = not WRITING.isdisjoint(map(str.upper, values_of("method", frames)))
        return server(host, port, next(values_of("host", frames), host), writes, client.close)


def server(address: str, port: int, name: str, writes: bool, close: Callable[[], object]) -> drivers.Connection:
    if address and (port in NAMED or is_near(address, port)):
        return drivers.connection(NAMED.get(port, OTHER), address, port, "", close)
    # One name may have many addresses.
    return drivers.connection(OTHER, name, port, "", close)._replace(only_if_taken=not writes)


def is_common(database: drivers.Database) -> bool:
    """Whether it is certain that other runners would get the same server."""
    return database.kind == OTHER and not (database.host == "localhost" and listeners.is_new(database.port))


def is_fixed(port: int) -> bool:
    return port < FREE_PORTS_FROM or port in HIGH_PORTS


def is_proxy(port: int) -> bool:
    return any(f":{port}/" in f"{_environ.get(name)}/" for name in PROXIES)


def is_near(host: str, port: int) -> bool:
    """Whether it is on this machine or in its network. Others must be written to, because a download must not cost a slot."""
    return bool(LOOPBACK.match(host) or (PRIVATE.match(host) and port != HTTPS))


def frames_of_test() -> list[FrameType]:
    """Those of the call that has connected. Empty in a driver, and in a hook or a thread, which may send reports or telemetry."""
    frames: list[FrameType] = []
    for frame, _ in walk_stack(sys._getframe(2)):
        if frame.f_code is PHASE:
            return frames
        if str(frame.f_globals.get("__name__")).partition(".")[0] in DRIVERS:
            break
        frames.append(frame)
    return []


def is_of_package(frames: list[FrameType]) -> bool:
    """False if the project's own code connects, which only asks whether the server is up."""
    files = (frame.f_code.co_filename for frame in frames)
    return "-packages/" in next((file for file in files if "-packages/" in file or timing.is_of_project(file)), "")


def values_of(name: str, frames: list[FrameType]) -> Iterator[str]:
    """The texts in the local variables of this name. Clients of HTTP agree on `host` and `method`."""
    values = (frame.f_locals.get(name) for frame in frames if name in frame.f_code.co_varnames)
    return (value for value in values if type(value) is str)
