"""Two runners whose tests use a server that was running before them. It only accepts connections."""

import contextlib
import os
import socket

import pytest

TESTS = """
import asyncio, http.client, os, socket, pytest
ADDRESS = ("127.0.0.1", {port})
def connect(): socket.create_connection(ADDRESS).close()
def test_connects(): connect()
def test_get(): http.client.HTTPConnection(*ADDRESS).request("GET", "/")
def test_post(): http.client.HTTPConnection(*ADDRESS).request("POST", "/")
def test_asyncio():
    async def main(): (await asyncio.open_connection(*ADDRESS))[1].close()
    asyncio.run(main())
@pytest.fixture(scope="session")
def logged_in(): connect()
def test_fixture(logged_in): pass
@pytest.fixture(scope="session")
def own_database(worker_id): connect()
def test_asks_for_its_worker(own_database): pass
def test_datagram():
    with socket.socket(type=socket.SOCK_DGRAM) as client: client.connect(ADDRESS)
def test_driver():
    import redis
    redis.Connection(*ADDRESS, db=os.environ["PYTEST_XDIST_WORKER"][2:])._connect()
def test_proxy(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://me:secret@localhost:{port}/")
    connect()
def test_refused():
    with pytest.raises(ConnectionRefusedError): connect()
def test_serves():
    with socket.create_server(ADDRESS): connect()
def test_plain(): pass
"""
# Tests must not leave this machine, so its address counts as distant.
DISTANT = """
def pytest_runtest_setup(item):
    item.config.pluginmanager.get_plugin("muster").runner.ports.outside.reached_by.__globals__["is_near"] = lambda *_: False
"""


def listen():
    """On a port that the system does not give away by itself."""
    for port in range(20000 + os.getpid() % 10000, 32768):
        with contextlib.suppress(OSError):
            return socket.create_server(("127.0.0.1", port))
    pytest.fail("no port is free")


@pytest.fixture
def server(suite):
    with listen() as server:
        suite(test_a=TESTS.format(port=server.getsockname()[1]))
        yield server


def outcomes(keeper, name, *arguments, second=None):
    keeper.load(*arguments)
    runners = [keeper.fork(slot, 2) for slot in (0, 1)]
    found = [runner.run(f"test_a.py::test_{each}", others=True)[0]["outcome"] for runner, each in zip(runners, (name, second or name))]
    assert [runner.stop() for runner in runners] == [0, 0]
    return found


@pytest.mark.parametrize("name", ["connects", "get", "asyncio", "fixture"])
def test_second_runner_gives_way(keeper, server, name):
    assert outcomes(keeper, name) == ["passed", "elsewhere"]
    assert f"tests share the server at localhost:{server.getsockname()[1]}, so fewer slots were used" in keeper.finish()[1]


@pytest.mark.parametrize("name", ["asks_for_its_worker", "datagram", "driver", "proxy"])
def test_other_connections_do_not_count(keeper, server, name):
    assert outcomes(keeper, name) == ["passed", "passed"]


@pytest.mark.parametrize("name", ["refused", "serves"])
def test_free_port_is_no_server(keeper, server, name):
    server.close()
    assert outcomes(keeper, name) == ["passed", "passed"]


@pytest.mark.parametrize(
    ("first", "second", "outcome"),
    [("get", "get", "passed"), ("get", "post", "passed"), ("post", "get", "elsewhere"), ("post", "post", "elsewhere")],
)
def test_distant_server_counts_once_it_is_written_to(suite, keeper, server, first, second, outcome):
    suite(conftest=DISTANT)
    assert outcomes(keeper, first, second=second) == ["passed", outcome]


LATE = """
import os, select, test_a
def test_early():
    while not os.path.exists("late"): select.select([], [], [], 0.01)
    test_a.connect()
def test_between(): pass
def test_late(request):
    request.config.pluginmanager.get_plugin("muster").runner.databases.take.__globals__["limits"].SERVER_WAIT_S = 20
    open("late", "w").close()
    test_a.connect()
"""


def test_earlier_test_gets_the_server_although_it_connects_later(suite, keeper, server):
    suite(test_0=LATE)
    early, between, late = keeper.load("test_0.py", env={"MUSTER_ONLY_WORKER": "1"})
    first, second = keeper.fork(0, 2), keeper.fork(1, 2)
    first.until("want")
    first.give(early, others=True)
    first.channel.send("drained")
    assert [result["outcome"] for result in second.run(between, late, others=True)] == ["passed", "elsewhere"]
    assert first.until("result")["outcome"] == "passed"


def test_user_may_let_slots_share_it(keeper, server):
    assert outcomes(keeper, "connects", "-n2") == ["passed", "passed"]


def test_port_that_the_system_has_chosen_does_not_count(suite, keeper):
    with socket.create_server(("127.0.0.1", 0)) as server:
        suite(test_a=TESTS.format(port=server.getsockname()[1]))
        assert outcomes(keeper, "connects") == ["passed", "passed"]


def test_hook_that_sends_reports_is_not_stopped(suite, keeper, server):
    suite(conftest="def pytest_runtest_makereport(item): item.module.connect()")
    assert outcomes(keeper, "plain") == ["passed", "passed"]


IMPATIENT = """
def pytest_runtest_setup(item):
    item.config.pluginmanager.get_plugin("muster").runner.databases.take.__globals__["limits"].SERVER_WAIT_S = 0.01
"""


def told(runner):
    return [message["shared"] for message in runner.messages if message["type"] == "database"]


@pytest.mark.parametrize(("leads", "outcome", "shared"), [(False, "elsewhere", []), (True, "passed", [True])])
def test_server_is_taken_only_after_all_earlier_tests(suite, keeper, server, leads, outcome, shared):
    suite(conftest=IMPATIENT)
    keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    runner = keeper.fork(1, 2)
    assert runner.run("test_a.py::test_get", others=True, leads=leads)[0]["outcome"] == outcome
    assert told(runner) == shared


OWN = """
import subprocess, sys, test_a
def test_first(): pass
def test_starts():
    code = f"import socket; server = socket.create_server({test_a.ADDRESS}); print(flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", code], stdin=-1, stdout=-1) as program:
        program.stdout.readline()
        test_a.connect()
        program.communicate(b"\\n")
"""


def test_server_that_a_test_has_started_is_taken_at_any_time(suite, keeper, server):
    server.close()
    suite(conftest=IMPATIENT, test_0=OWN)
    _, starts = keeper.load("test_0.py", env={"MUSTER_ONLY_WORKER": "1"})
    assert keeper.fork(1, 2).run(starts, others=True)[0]["outcome"] == "passed"


FILES = """
import sqlite3, pytest
@pytest.mark.parametrize("name", ["one", "other", "one"])
def test_opens(name): sqlite3.connect(f"{name}.db").execute("create table if not exists orders (id)")
"""


def test_order_no_longer_counts_if_each_runner_has_a_database(suite, keeper):
    suite(test_a=FILES)
    one, other, again = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    first, second = keeper.fork(0, 2), keeper.fork(1, 2)
    first.run(one, others=True)
    assert told(first) == [True]
    second.run(other, others=True)
    first.run(again, others=True)
    assert (told(first), told(second)) == ([True, False], [])


FAILING = """
import test_a
def test_connects(): test_a.connect()
def test_passed_over(): pass
def test_fails_with_data(): test_a.connect(), 1 / 0
def test_fails_without(): 1 / 0
"""


def test_only_a_failure_without_the_server_is_checked(suite, keeper, server):
    suite(test_0=FAILING)
    connects, _, *failing = keeper.load("test_0.py", env={"MUSTER_ONLY_WORKER": "1"})
    results = keeper.fork(0, 2).run(connects, *failing, others=True)
    assert [result.get("doubtful", False) for result in results] == [False, False, True]


def test_usual_port_of_supabase_counts(suite, keeper):
    # The system may have given this port to a client on 127.0.0.1.
    with socket.create_server(("127.0.0.2", 54321)):
        suite(test_a=TESTS.format(port=54321).replace("127.0.0.1", "127.0.0.2"))
        assert outcomes(keeper, "connects") == ["passed", "elsewhere"]
