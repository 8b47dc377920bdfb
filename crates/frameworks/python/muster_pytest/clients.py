"""Clients that reach a server without Python's sockets: browsers, gRPC and programs. Each is read before it sends anything."""

from __future__ import annotations

import _socket
import functools
import os
import re
from typing import TYPE_CHECKING
from urllib.parse import urljoin, urlsplit

from muster_pytest import listeners, servers

if TYPE_CHECKING:
    from muster_pytest.drivers import Call, Connection, Reader

# Tests may replace these.
_resolve, _decode = _socket.getaddrinfo, os.fsdecode
DEFAULT_PORTS = {"http": 80, "https": servers.HTTPS}
# Commands of Playwright and of WebDriver that enter something into a page.
TYPING = frozenset(("fill", "type", "keyboardType", "setInputFiles", "sendKeysToElement"))
OPENTELEMETRY_PORT = 4317
LOCAL_NAME = re.compile(r"(.+\.)?localhost|0\.0\.0\.0")
LOCAL_ADDRESS = re.compile(r"(?:\blocalhost|\b127\.0\.0\.1|\[::1\]):(\d{1,5})\b")


@functools.cache
def address_of(host: str, port: int) -> str:
    """Empty if it is unknown. Names of the web are not looked up, because tests without a network answer for them themselves."""
    if LOCAL_NAME.fullmatch(host):
        return "127.0.0.1"
    try:
        return host if port == servers.HTTPS else str(_resolve(host, port, 0, _socket.SOCK_STREAM)[0][4][0])
    except OSError:
        return ""


def server_at(url: str, writes: bool) -> Connection | None:
    parts = urlsplit(url)
    port = parts.port or DEFAULT_PORTS.get(parts.scheme)
    if not (parts.hostname and port) or not servers.is_fixed(port):
        return None
    return servers.server(address_of(parts.hostname, port), port, parts.hostname, writes, close=bool)


class Browsers:
    """What a page sends cannot be seen. So a distant server counts as written once a test types into it."""

    def __init__(self) -> None:
        self.base = self.page = ""

    def of_playwright(self, call: Call) -> Connection | None:
        command, given = call.arguments[1]["method"], call.arguments[1]["params"] or {}
        if "baseURL" in given:
            self.base = given["baseURL"]
            return server_at(self.base, writes=False)
        if command == "fetch":
            return server_at(urljoin(self.base, given["url"]), given.get("method", "").upper() in servers.WRITING)
        return self.of_page(command, urljoin(self.base, given["url"]) if command == "goto" else "")

    def of_selenium(self, call: Call) -> Connection | None:
        _, command, given = call.arguments
        return self.of_page(command, given["url"] if command == "get" else "")

    def of_page(self, command: str, url: str) -> Connection | None:
        self.page = url or self.page
        return server_at(self.page, command in TYPING) if url or command in TYPING else None


def of_grpc(call: Call) -> Connection | None:
    """Tests also make channels that they never use, so something must listen."""
    target = call.named.get("target", call.first).removeprefix("dns:").removeprefix("ipv4:").lstrip("/")
    made = server_at(f"//{target}", writes=False) if servers.frames_of_test() else None
    if made is None or made.database.port == OPENTELEMETRY_PORT:
        return None
    return made if made.database.host != "localhost" or listeners.sockets_on(made.database.port) else None


def command_of(call: Call) -> list[str]:
    """The words of a program that is about to start. Another iterable could be read only once."""
    command = call.arguments[1]
    if isinstance(command, (str, bytes)):
        return [word.strip("\"'") for word in _decode(command).split()]
    return list(map(_decode, [command] if isinstance(command, os.PathLike) else command if isinstance(command, (list, tuple)) else ()))


def of_program(call: Call) -> Connection | None:
    """The server on this machine that its arguments name, as in `curl localhost:8000/orders`."""
    for port in map(int, LOCAL_ADDRESS.findall(" ".join(command_of(call)))):
        made = None if port in servers.DATABASE_PORTS or servers.is_proxy(port) else server_at(f"//localhost:{port}", writes=True)
        if made and servers.frames_of_test() and listeners.sockets_on(port):
            return made
    return None


def readers(data_of_program: Reader) -> dict[str, dict[str, Reader]]:
    """By module, as in `drivers`. Playwright would show a wrapper of its public methods as the source of each step."""
    browsers = Browsers()
    playwright: dict[str, Reader] = {"Transport.serialize_message": browsers.of_playwright}
    return {
        "playwright._impl.transport": playwright,
        "playwright._impl._transport": playwright,
        "selenium.webdriver.remote.remote_connection": {"RemoteConnection.execute": browsers.of_selenium},
        "grpc": {"insecure_channel": of_grpc},
        "grpc.aio": {"insecure_channel": of_grpc},
        "subprocess": {"Popen._execute_child": lambda call: of_program(call) or data_of_program(call)},
    }
