"""Tests in two runners that use the same fixed port."""

import os
import socket

import pytest

TESTS = """
import multiprocessing, socket, threading, pytest
ADDRESS = ("127.0.0.1", {port})
def test_serves():
    with socket.create_server(ADDRESS):
        open("gate").read()
@pytest.fixture(scope="module")
def server():
    with socket.create_server(ADDRESS):
        yield
def test_starts(server): pass
def test_goes_on(server): open("gate").read()
def test_binds():
    open("begun", "w").close()
    socket.create_server(ADDRESS).close()
def test_connects():
    open("begun", "w").close()
    with socket.socket() as client:
        assert client.connect_ex(ADDRESS) != 0
def test_binds_in_a_thread():
    servers = []
    thread = threading.Thread(target=lambda: servers.append(socket.create_server(ADDRESS)))
    thread.start()
    open("begun", "w").close()
    thread.join()
    servers.pop().close()
def test_connects_for_good():
    pytest.client = socket.create_connection(ADDRESS)
def test_fails(): assert False
def test_is_refused():
    socket.socket().connect(ADDRESS)
def test_binds_in_a_child():
    socket.socket().connect_ex(ADDRESS)
    child = multiprocessing.get_context("fork").Process(target=socket.create_server, args=(ADDRESS,))
    child.start()
    child.join(30)
    assert child.exitcode == 0
"""


@pytest.fixture
def begin(suite, keeper):
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    root = suite(test_a=TESTS.format(port=address[1]))
    for name in ("gate", "begun"):
        os.mkfifo(root / name)
    keeper.load()

    def start(slot, *names, **more):
        runner = keeper.fork(slot, 2)
        runner.until("want")
        runner.give(*(f"test_a.py::test_{name}" for name in names), others=True, **more)
        runner.channel.send("drained")
        runner.until("start")
        return runner

    start.address = address
    return start


@pytest.mark.parametrize("name", ["binds", "connects", "binds_in_a_thread"])
def test_second_test_waits_for_the_first(suite, begin, name):
    first = begin(0, "serves")
    with open(suite.folder / "gate", "w"):
        second = begin(1, name)
        (suite.folder / "begun").read_text()
        assert second.channel.silent()
    assert [runner.until("result")["outcome"] for runner in (first, second)] == ["passed", "passed"]


def test_fixture_of_a_file_keeps_its_turn(suite, begin):
    first = begin(0, "starts", "goes_on")
    with open(suite.folder / "gate", "w"):
        second = begin(1, "connects")
        (suite.folder / "begun").read_text()
        assert second.channel.silent()
    assert [runner.until("result")["outcome"] for runner in (first, first, second)] == ["passed"] * 3


def test_wait_ends_before_the_time_limit(suite, begin):
    begin(0, "serves")
    with open(suite.folder / "gate", "w"):
        second = begin(1, "connects", timeout_ms=100)
        (suite.folder / "begun").read_text()
        result = second.until("result")
    assert (result["outcome"], result["collided"]) == ("failed", True)


@pytest.mark.parametrize("is_shared", [False, True])
def test_failure_at_a_shared_server_is_checked(begin, is_shared):
    with socket.create_server(begin.address):
        assert begin(0 if is_shared else 1, "connects_for_good").until("result")["outcome"] == "passed"
        runner = begin(1, "connects_for_good", "fails")
        assert [runner.until("result").get("collided", False) for _ in range(2)] == [False, is_shared]


def test_forked_child_does_not_wait_for_its_parent(begin):
    assert begin(0, "binds_in_a_child").until("result")["outcome"] == "passed"


def test_error_has_the_place_of_the_test(begin):
    runner = begin(0, "is_refused")
    result = runner.until("result")
    assert (result["outcome"], result["file"]) == ("failed", "test_a.py")
    assert "ports.py" not in runner.output_of("test_a.py::test_is_refused")
