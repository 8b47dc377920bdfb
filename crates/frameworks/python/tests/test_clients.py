"""Two runners whose tests reach a running server through a browser, gRPC or a program. The clients are real."""

import http.server
import shutil
import threading
import zipfile

import pytest
from test_servers import DISTANT, listen, outcomes

TESTS = """
import asyncio, subprocess, sys, pytest
ADDRESS = "localhost:{port}"
URL = f"http://{{ADDRESS}}/"
def test_program(): subprocess.run([sys.executable, "-c", "", f"--server={{URL}}"], check=True)
def test_shell(): subprocess.run(f"true {{ADDRESS}}/orders", shell=True, check=True)
def test_channel():
    import grpc
    grpc.insecure_channel(target=f"dns:///{{ADDRESS}}").close()
def test_channel_of_asyncio():
    import grpc
    async def main(): await grpc.aio.insecure_channel(ADDRESS).close()
    asyncio.run(main())
@pytest.fixture
def send():
    from selenium.webdriver.remote.client_config import ClientConfig
    from selenium.webdriver.remote.remote_connection import RemoteConnection
    driver = RemoteConnection(client_config=ClientConfig("http://localhost:{driver}"))
    return lambda command, **given: driver.execute(command, dict(given, sessionId="1"))
def test_opens(send): send("get", url=URL)
def test_types(send): send("get", url=URL), send("sendKeysToElement", id="1", text="bread")
def test_page(page): page.goto(URL)
def test_form(page): page.goto(URL), page.fill("input", "bread")
def test_base(playwright): playwright.request.new_context(base_url=URL).get("/")
def test_post(playwright): playwright.request.new_context().post(URL)
"""
CHROMIUM = """
import shutil, pytest
@pytest.fixture(scope="session")
def browser_type_launch_args(): return {"executable_path": shutil.which("chromium")}
"""
PLAYWRIGHT = ("-p", "pytest_playwright.pytest_playwright")
needs_chromium = pytest.mark.skipif(not shutil.which("chromium"), reason="chromium is not installed")


class Form(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<input>")

    do_POST = do_GET


def serving(server):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    return server


@pytest.fixture
def server(suite):
    """The second one stands for a WebDriver."""
    with listen() as probe:
        address = probe.getsockname()
    servers = [serving(http.server.ThreadingHTTPServer(each, Form)) for each in (address, ("127.0.0.1", 0))]
    suite(test_a=TESTS.format(port=address[1], driver=servers[1].server_port), conftest=CHROMIUM)
    yield servers[0]
    for each in servers:
        each.shutdown()
        each.server_close()


@pytest.mark.parametrize("name", ["program", "shell", "channel", "channel_of_asyncio", "opens", "base"])
def test_second_runner_gives_way(keeper, server, name):
    assert outcomes(keeper, name, *PLAYWRIGHT) == ["passed", "elsewhere"]
    assert f"tests share the server at localhost:{server.server_port}," in keeper.finish()[1]


@pytest.mark.parametrize("name", ["program", "channel"])
def test_address_without_a_server_is_only_a_word(keeper, server, name):
    server.shutdown()
    server.server_close()
    assert outcomes(keeper, name) == ["passed", "passed"]


@pytest.mark.parametrize(
    ("first", "second", "outcome"),
    [
        ("opens", "base", "passed"),
        ("types", "opens", "elsewhere"),
        ("post", "base", "elsewhere"),
        pytest.param("form[chromium]", "opens", "elsewhere", marks=needs_chromium),
    ],
)
def test_distant_server_counts_once_it_is_written_to(suite, keeper, server, first, second, outcome):
    suite(conftest=CHROMIUM + DISTANT)
    assert outcomes(keeper, first, *PLAYWRIGHT, second=second) == ["passed", outcome]


@needs_chromium
def test_moved_test_leaves_no_trace_and_others_name_their_own_lines(suite, keeper, server):
    assert outcomes(keeper, "form[chromium]", *PLAYWRIGHT, "--tracing=on", second="page[chromium]") == ["passed", "elsewhere"]
    (path,) = suite.folder.glob("test-results/*/trace.zip")
    with zipfile.ZipFile(path) as trace:
        stacks = b"".join(trace.read(name) for name in trace.namelist() if name.endswith(".stacks"))
    assert "form" in path.parent.name
    assert b"test_a.py" in stacks
    assert b"drivers.py" not in stacks
