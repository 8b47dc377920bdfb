"""Two runners whose tests use the same database. The driver is real; its server only accepts connections."""

import contextlib
import os
import socket
import sqlite3
import termios

import pytest

CONFTEST = """
import subprocess, pytest
def connect(db=0):
    import redis
    return redis.Connection(host="127.0.0.1", port={port}, db=db)._connect()
@pytest.fixture(scope="session")
def emptied():
    yield
    connect()
    open("emptied", "w").close()
@pytest.fixture(scope="session")
def broken():
    yield
    raise RuntimeError("orders are left")
@pytest.fixture(scope="session")
def migrated():
    subprocess.check_call(["true"])
    connect().close()
"""
TESTS = """
import asyncio, os, signal, threading, pytest
from conftest import connect
signal.signal(signal.SIGINT, signal.default_int_handler)
def test_plain(): pass
def test_migrates(migrated): pass
def test_fails_after_migration(migrated): assert False
def test_waits_for_a_task():
    async def task(done): connect(), done.set()
    async def main():
        done = asyncio.Event()
        kept = asyncio.create_task(task(done))
        await done.wait()
    asyncio.run(main())
def test_connects():
    connect()
def test_writes():
    try:
        connect()
    except Exception:
        pass
    open("written", "w").close()
def test_own():
    connect(os.environ["PYTEST_XDIST_WORKER"][2:])
def test_fails():
    connect().close()
    assert False
def test_waits_for_a_thread():
    done = threading.Event()
    threading.Thread(target=lambda: (connect(), done.set())).start()
    done.wait()
def test_in_a_child():
    connect()
    if os.fork() == 0:
        try:
            connect(1)
            os._exit(0)
        finally:
            os._exit(1)
    assert os.wait()[1] == 0
def test_empties_later(emptied): pass
def test_breaks_later(broken): pass
def test_mock(monkeypatch):
    import socket, unittest.mock
    monkeypatch.setattr(socket, "socket", unittest.mock.MagicMock())
    import redis
    client = redis.Connection()
    del client.db
    client._connect()
"""


@pytest.fixture
def project(suite):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        suite(conftest=CONFTEST.format(port=port), test_a=TESTS)
        yield f"the Redis database 0 at localhost:{port}"


def run(keeper, slot, name, others=True):
    runner = keeper.fork(slot, 2)
    (result,) = runner.run(f"test_a.py::test_{name}", others=others)
    return runner, result


@pytest.mark.parametrize("name", ["writes", "waits_for_a_thread", "waits_for_a_task", "empties_later"])
def test_second_runner_gives_way_before_it_writes(suite, keeper, project, name):
    keeper.load()
    first, _ = run(keeper, 0, "connects")
    second, result = run(keeper, 1, name)
    assert (result["outcome"], second.stop(), first.stop()) == ("elsewhere", 0, 0)
    assert not {"written", "emptied"} & {path.name for path in suite.folder.iterdir()}
    assert f"tests share {project}, so fewer slots were used" in keeper.finish()[1]


@pytest.mark.parametrize(("name", "code"), [("empties_later", 0), ("breaks_later", 87)])
def test_last_teardown_ignores_only_a_refusal(suite, keeper, project, name, code):
    keeper.load()
    run(keeper, 0, "connects")
    second = keeper.fork(1, 2)
    second.until("want")
    # With a test still to come, the session's fixtures stay until the runner ends.
    second.give(*(f"test_a.py::test_{each}" for each in (name, "connects", "plain")), others=True)
    assert [second.until("result")["outcome"] for _ in range(2)] == ["passed", "elsewhere"]
    assert second.stop() == code
    assert ("orders are left" in second.stdio_text()) == bool(code)
    assert not (suite.folder / "emptied").exists()


@pytest.mark.parametrize(
    ("name", "arguments", "env", "others"),
    [
        ("own", (), {}, True),
        ("mock", (), {}, True),
        ("connects", ("-n2",), {}, True),
        ("connects", (), {"MUSTER_INDEPENDENT": "1"}, True),
        ("connects", (), {}, False),
    ],
)
def test_second_runner_goes_on(keeper, project, name, arguments, env, others):
    keeper.load(*arguments, env=env)
    assert [run(keeper, slot, name, others)[1]["outcome"] for slot in (0, 1)] == ["passed", "passed"]


def test_forked_child_is_not_stopped(keeper, project):
    keeper.load()
    run(keeper, 1, "own")
    assert run(keeper, 0, "in_a_child")[1]["outcome"] == "passed"


def test_database_is_free_when_its_runner_has_ended(keeper, project):
    keeper.load()
    assert run(keeper, 0, "connects")[0].stop() == 0
    assert run(keeper, 1, "connects")[1]["outcome"] == "passed"


@pytest.mark.parametrize(
    ("arguments", "name", "failing", "collided"),
    [((), "connects", "fails", False), (("-n2",), "connects", "fails", True), ((), "migrates", "fails_after_migration", True)],
)
def test_failure_is_a_collision_only_if_both_have_used_it(keeper, project, arguments, name, failing, collided):
    keeper.load(*arguments)
    first = keeper.fork(0, 2)
    first.until("want")
    first.give(f"test_a.py::test_{name}", others=True)
    first.until("result")
    run(keeper, 1, name)
    first.give(f"test_a.py::test_{failing}", others=True)
    first.channel.send("drained")
    assert first.until("result").get("collided", False) == collided


@pytest.mark.parametrize(
    ("more", "arguments", "is_whole"),
    [("", (), True), ("", ("-n2",), False), ("os.environ.get('PYTEST_XDIST_WORKER')", (), False), ("kept.close()", (), False)],
)
def test_connection_while_the_suite_is_loaded(suite, keeper, project, more, arguments, is_whole):
    suite(test_b=f"import os, conftest\nkept = conftest.connect()\n{more}")
    keeper.load(*arguments)
    assert bool(keeper.ready().get("whole")) == is_whole
    assert (project in str(keeper.listing)) == is_whole


SQLITE = """
import os, sqlite3, pytest
class Store:
    connect = sqlite3.connect
def test_a(tmp_path):
    database = Store().connect({name}, uri=True)
    database.execute({command!r})
    database.commit()
    {more}
"""
WRITE, READ = "insert into orders values (1)", "select * from orders"


@pytest.mark.parametrize(
    ("name", "command", "more", "second"),
    [
        ("'var/shop.db'", WRITE, "", "elsewhere"),
        ("f'file://{os.getcwd()}/var/shop.db?cache=shared'", WRITE, "", "elsewhere"),
        ("'var/shop.db'", READ, "", "passed"),
        ("'file:var/shop.db?mode=ro'", READ, "os.utime('var/shop.db')", "passed"),
        ("'new.db'", "create table orders (id)", "os.remove('new.db')", "passed"),
        ("'.cache'", "create table if not exists orders (id)", "", "passed"),
        ("':memory:'", "create table orders (id)", "", "passed"),
    ],
)
def test_file_of_sqlite(suite, keeper, name, command, more, second):
    root = suite(test_a=SQLITE.format(name=name, command=command, more=more))
    (root / "var").mkdir()
    with contextlib.closing(sqlite3.connect(root / "var/shop.db")) as database:
        database.execute("create table orders (id)")
    keeper.load()
    assert [run(keeper, slot, "a")[1]["outcome"] for slot in (0, 1)] == ["passed", second]


@pytest.mark.parametrize("call", ["sqlite3.connect('shop.db')", "shelve.open('shop')", "open('shop.json', 'w+')"])
def test_file_that_is_open_while_the_suite_is_loaded(suite, keeper, call):
    suite(conftest=f"import shelve, sqlite3\nkept = {call}", test_a="def test_0(): pass\ndef test_1(): pass")
    keeper.load()
    assert keeper.ready()["whole"]
    name = call.split("'")[1]
    assert f"/{name} while it is loaded. If its tests can run side by side" in str(keeper.listing)


SERIAL = """
import os, pytest, serial
def test_a():
    with serial.Serial({name!r}, baudrate=[9600, 19200][int(os.environ["PYTEST_XDIST_WORKER"][2:])]): pass
"""


@pytest.mark.parametrize(("name", "outcomes"), [("board", ["passed", "elsewhere"]), ("", ["passed"] * 2), ("none", ["failed"] * 2)])
def test_serial_port_is_not_opened_by_a_second_runner(suite, keeper, name, outcomes):
    """Without a name it is a pseudo-terminal. Those are made by tests, and their numbers come again."""
    board, port = os.openpty()
    (suite(test_a=SERIAL.format(name=name or os.ttyname(port))) / "board").symlink_to(os.ttyname(port))
    keeper.load()
    assert [run(keeper, slot, "a")[1]["outcome"] for slot in (0, 1)] == outcomes
    assert (termios.tcgetattr(port)[4] == termios.B9600) == (name == "board")
    os.close(board)
    os.close(port)
