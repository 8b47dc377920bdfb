"""Tests that the keeper takes back before they begin, and runners that it must not replace."""

import json
import struct

import pytest

WAITING = """
import os, time, pytest
@pytest.fixture(scope="module")
def shared():
    yield
    raise RuntimeError("shared broke")
def test_long(shared):
    open("begun", "w").close()
    time.sleep(0.03)
    while not os.path.exists("recalled"): time.sleep(0.01)
def test_next(shared): open("ran", "w").close()
"""


def test_teardown_belongs_to_the_last_test_that_stays(suite, keeper):
    root = suite(test_a=WAITING)
    keeper.load()
    runner = keeper.fork()
    runner.until("want")
    runner.give("test_a.py::test_long", "test_a.py::test_next")
    runner.until("set_up")
    while not (root / "begun").exists():
        assert runner.channel.silent(0.01)
    runner.channel.send("recall")
    (root / "recalled").touch()
    assert runner.next() == {"type": "recalled", "token": None}
    assert runner.next()["type"] == "want"
    runner.channel.send("drained")
    assert runner.until("result")["message"] == "error at teardown: RuntimeError: shared broke"
    assert not (root / "ran").exists()


def test_announced_test_does_not_begin_after_a_recall(suite, keeper):
    root = suite(test_a=WAITING)
    keeper.load()
    runner = keeper.fork()
    runner.until("want")
    token = keeper.next_token("test_a.py::test_next")
    messages = [{"type": "run", "items": [{"token": token, "item": "test_a.py::test_next"}]}, {"type": "recall"}]
    bodies = [json.dumps(message).encode() for message in messages]
    runner.channel.connection.sendall(b"".join(struct.pack(">I", len(body)) + body for body in bodies))
    assert [runner.next(), runner.next()] == [{"type": "start", "token": token}, {"type": "recalled", "token": token}]
    assert runner.next()["type"] == "want"
    assert not (root / "ran").exists()


@pytest.mark.parametrize(
    ("body", "is_kept"),
    [("return 1", False), ("yield", True), ("request.addfinalizer(print)", True), ("time.sleep(0.6)", True)],
)
def test_session_fixture_may_keep_the_process(suite, keeper, body, is_kept):
    suite(test_a=f"import time, pytest\n@pytest.fixture(scope='session')\ndef one(request): {body}\ndef test_a(one, tmp_path): pass\n")
    keeper.load()
    assert keeper.fork().run("test_a.py::test_a")[0].get("keep_process", False) == is_kept


@pytest.mark.parametrize(
    ("body", "is_kept"),
    [("import quick, slow", True), ("import quick; time.sleep(0.6)", False), ("importlib.util.find_spec('slow'); time.sleep(0.6)", False)],
)
def test_slow_import_keeps_the_process(suite, keeper, body, is_kept):
    suite(quick="", slow="import time, part; time.sleep(0.6)", part="", test_a=f"import importlib.util, time\ndef test_a(): {body}\n")
    keeper.load()
    (result,) = keeper.fork().run("test_a.py::test_a")
    assert (result["outcome"], result.get("keep_process", False)) == ("passed", is_kept)


LOADERS = """
import functools, time
_model = None
@functools.cache
def cached(): time.sleep(1.5)
def lazy():
    global _model
    _model = _model or time.sleep(1.5) or 1
@functools.cache
def quick(): pass
class Client:
    _instance = None
    def get(): Client._instance = Client._instance or time.sleep(1.5) or 1
"""


@pytest.mark.parametrize(
    ("body", "is_kept"),
    [
        ("cached()", True),
        ("lazy()", True),
        ("Client.get()", True),
        ("quick(); time.sleep(0.6)", False),
        ("time.sleep(1 - n % 2)", False),
        ("(lazy if n < 2 else cached)()", False),
    ],
)
def test_slow_first_use_in_two_processes_keeps_the_process(suite, keeper, body, is_kept):
    test = f"from model import *\nimport pytest\n@pytest.mark.parametrize('n', range(4))\ndef test_a(n): {body}\n"
    suite(model=LOADERS, test_a=test)
    names = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})
    results = keeper.fork(0, 2).run(*names[:2]) + keeper.fork(1, 2).run(*names[2:])
    assert [result.get("keep_process", False) for result in results] == [False, False, False, is_kept]
