"""What a suite has in its process when it is loaded, as its tests then find it in a runner."""

import socket
import sys

import pytest


def outcomes(keeper):
    return {result["outcome"] for result in keeper.results.values()}


def test_streams_kept_while_loading_can_be_written_to(suite, keeper):
    suite(
        test_a="""
        import sys
        def show(text, file=sys.stdout): print(text, file=file)
        def test_0(capsys):
            show("open")
        def test_1():
            show("shown")
            assert False
        """
    )
    names = keeper.load()
    runner = keeper.fork()
    assert [result["outcome"] for result in runner.run(*names)] == ["passed", "failed"]
    assert "shown" in runner.output_of(names[1])


def test_random_numbers_without_seed_differ_by_runner(suite, keeper):
    suite(
        test_a="""
        import random
        free, seeded = random.Random(), random.Random(7)
        def test_0(record_property):
            record_property("free", free.random())
            record_property("seeded", seeded.random())
        """
    )
    names = keeper.load()
    drawn = [dict(keeper.fork(slot, 2).run(*names)[0]["properties"]) for slot in (0, 1)]
    assert drawn[0]["free"] != drawn[1]["free"]
    assert drawn[0]["seeded"] == drawn[1]["seeded"]


def test_objects_made_while_loading_can_be_found(suite, keeper):
    suite(
        test_a="""
        import gc
        class Crate: pass
        kept = Crate()
        def test_0(): assert sum(isinstance(each, Crate) for each in gc.get_objects()) == 1
        """
    )
    keeper.share(slots=1)
    assert outcomes(keeper) == {"passed"}


@pytest.mark.parametrize("loading", ["pass", "gc.set_threshold(1234)", "gc.set_threshold(*gc.get_threshold())"])
@pytest.mark.parametrize("env", [{}, {"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"}])
def test_the_suite_sees_its_own_thresholds_of_the_collector(suite, keeper, loading, env):
    suite(
        test_a=f"""
        import gc
        from gc import get_threshold
        {loading}
        loaded = gc.get_threshold()
        def test_0():
            assert loaded == gc.get_threshold() == get_threshold() and loaded[0] < 5000
            assert type(gc.get_threshold) is type(gc.collect)
        """
    )
    assert keeper.run_all(env=env).results["test_a.py::test_0"]["outcome"] == "passed"


def test_a_runner_inherits_no_list_of_all_objects(suite, keeper):
    suite(
        test_a="""
        import gc
        kept = open("log", "w")
        gc.disable()
        def test_0(): assert not any(type(each).__name__ == "Heap" for each in gc.get_objects())
        """
    )
    keeper.share(slots=1)
    assert outcomes(keeper) == {"passed"}


def test_runners_read_an_open_file_at_their_own_positions(suite, keeper):
    suite(
        **{"data.txt": "abc"},
        test_a="""
        data = open("data.txt", "rb", buffering=0)
        data.read(1)
        def test_0(): assert data.read() == b"bc"
        """,
    )
    names = keeper.load()
    assert [keeper.fork(slot, 2).run(*names)[0]["outcome"] for slot in (0, 1)] == ["passed", "passed"]


@pytest.mark.parametrize(
    ("made", "why"),
    [
        ("mmap.mmap(-1, 10)", "shared memory"),
        ("multiprocessing.Lock()", "shared memory"),
        ("multiprocessing.RawValue('i')", "was opened"),
        ("tempfile.NamedTemporaryFile()", "asks for a temporary file"),
        ("tempfile.mkstemp(dir='.')", "asks for a temporary file"),
        ("tempfile.TemporaryFile()", "a temporary file was opened"),
        ("tempfile.NamedTemporaryFile().close()", ""),
        ("mmap.mmap(-1, 10, mmap.MAP_PRIVATE)", ""),
    ],
)
def test_a_suite_with_memory_or_a_file_for_all_is_not_forked(suite, keeper, made, why):
    suite(test_a=f"import mmap, multiprocessing, tempfile\nkept = {made}\ndef test_0(): pass\n")
    keeper.load()
    ready = keeper.ready()
    assert ready["fork"] == (not why) and why in ready["why"]


def test_failed_start_of_a_runner_is_seen_at_once(suite, keeper):
    suite(conftest="import os\ndef refuse(*_): raise OSError('refused')\nos.setpgid = refuse", test_a="def test_0(): pass")
    keeper.load()
    assert keeper.fork().wait() == 70


def test_default_timeout_of_sockets_breaks_no_runner(suite, keeper):
    suite(conftest="import socket\nsocket.setdefaulttimeout(60)", test_a="def test_0(): pass")
    names = keeper.load()
    runner = keeper.fork()
    runner.until("want")
    # It must wait for the answer, which is late.
    assert runner.channel.silent()
    runner.give(*names)
    runner.channel.send("drained")
    assert runner.until("result")["outcome"] == "passed"


def test_socket_of_the_suite_stays_blocking(ran):
    conftest = "import socket\nlog = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)\nsocket.setdefaulttimeout(60)"
    runner = ran(conftest=conftest, test_a="import os, conftest\ndef test_0(): assert os.get_blocking(conftest.log.fileno())")
    assert runner.results["test_a.py::test_0"]["outcome"] == "passed"


@pytest.mark.parametrize(
    ("conftest", "why"),
    [
        ("import os\ndef refuse(): raise RuntimeError('refused')\nos.fork = refuse", "a fork has failed: refused"),
        ("import ctypes\nctypes.CDLL(None).prctl(36, 1, 0, 0, 0)", "the suite has made its process a subreaper"),
        ("import ctypes", ""),
    ],
)
def test_suite_that_breaks_forks_is_not_forked(suite, keeper, conftest, why):
    suite(conftest=conftest, test_a="def test_0(): pass")
    keeper.load()
    assert keeper.ready()["why"] == why


def test_a_runner_knows_the_id_of_its_thread(ran):
    runner = ran(test_a="import threading\ndef test_0(): assert threading.main_thread().native_id == threading.get_native_id()\n")
    assert runner.results["test_a.py::test_0"]["outcome"] == "passed"


def test_an_alarm_keeps_one_process(suite, keeper):
    suite(conftest="import signal\nsignal.alarm(600)\n", test_a="def test_0(): pass\n")
    keeper.load()
    assert keeper.ready()["whole"]


def test_a_server_with_a_pipe_keeps_one_process(suite, keeper):
    suite(
        conftest="""
        import subprocess, sys
        def pytest_sessionstart(session):
            session.config.server = subprocess.Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE)
        def pytest_sessionfinish(session):
            session.config.server.communicate()
            print("ended", session.config.server.returncode)
        """,
        test_a="def test_0(request): assert request.config.server.poll() is None\n",
    )
    runner = keeper.run_all()
    assert runner.results["test_a.py::test_0"]["outcome"] == "passed"
    assert keeper.finish() == (0, "ended 0\n")


def test_a_server_without_a_pipe_is_there_once(suite, keeper):
    suite(
        conftest="""
        import subprocess, sys
        def pytest_sessionstart(session):
            session.config.server = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
        def pytest_sessionfinish(session):
            session.config.server.kill()
            print("ended", session.config.server.wait())
        """,
        test_a="""
        import subprocess, pytest
        def test_0(request):
            server = request.config.server
            assert server.poll() is None and server.returncode is None
            with pytest.raises(subprocess.TimeoutExpired):
                server.wait(0.05)
        def test_1(request): assert request.config.server.poll() is None
        """,
    )
    assert keeper.share() == (0, "ended -9\n")
    assert outcomes(keeper) == {"passed"}


@pytest.mark.parametrize(
    ("why", "text"),
    [
        ("a connection", "import socket\nkept = socket.socketpair()\n"),
        ("a pipe", "import os\nkept = os.pipe()\n"),
        ("eventpoll", "import select\nkept = select.epoll()\n"),
        ("the database .shop.db", "import sqlite3\nkept = sqlite3.connect('.shop.db')\nkept.execute('create table if not exists a (b)')\n"),
        ("the database new.db", "import sqlite3\nkept = sqlite3.connect(':memory:')\nkept.execute('attach \"new.db\" as new')\n"),
        ("getpid", "import os\nNAME = f'shop-{os.getpid()}'\n"),
        ("mkdtemp", "import tempfile\nkept = tempfile.TemporaryDirectory()\n"),
    ],
)
def test_what_runners_cannot_share_is_made_in_each(suite, keeper, why, text):
    suite(conftest=text, test_a="def test_0(): pass\n")
    keeper.load()
    ready = keeper.ready()
    assert (ready["fork"], why in ready["why"]) == (False, True), ready


@pytest.mark.parametrize(
    "text",
    [
        "import os\nkept = open(os.devnull, 'w')\n",
        "kept = open(__file__)\n",
        "import tempfile\nwith tempfile.TemporaryDirectory(): pass\n",
        "import logging\nlogging.basicConfig(filename='log')\nlogging.error('begun')\n",
        "import logging.handlers, socket\nkept = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)\n",
    ],
)
def test_what_runners_can_share_is_made_once(suite, keeper, text):
    suite(conftest=text, test_a="def test_0(): pass\n")
    keeper.load()
    assert keeper.ready()["fork"]


def test_parameters_that_differ_are_found_by_order(suite, keeper):
    suite(
        test_a="""
        import os, pytest, threading, time
        threading.Thread(target=time.sleep, args=(60,), daemon=True).start()
        @pytest.mark.parametrize("number", [int.from_bytes(os.urandom(4), "big") for _ in range(4)])
        def test_0(number): pass
        def test_1(): pass
        """
    )
    keeper.share()
    assert outcomes(keeper) == {"passed"}


def test_tests_may_replace_files_modules_and_the_clock(suite, keeper):
    pytest.importorskip("pyfakefs")
    suite(test_a="import os\ndef test_0(fs): assert os.listdir('/') != []\ndef test_1(fs): fs.create_file('/a')\n")
    keeper.share("-p", "pyfakefs.pytest_plugin")
    assert outcomes(keeper) == {"passed"}


def test_a_test_goes_where_its_fixture_is(suite, keeper):
    suite(
        test_a="""
        import pathlib, pytest
        @pytest.fixture(scope="session")
        def shop():
            folder = pathlib.Path("shop")
            try:
                folder.mkdir()
            except OSError as error:
                raise RuntimeError("the shop is open") from error
            yield folder
            folder.rmdir()
        def test_0(shop): pass
        def test_1(shop): pass
        def test_2(): assert False
        """
    )
    names = keeper.load()
    first, second = keeper.fork(0, 2), keeper.fork(1, 2)
    first.until("want")
    first.give(names[0], others=True)
    assert [first.next()["type"] for _ in range(3)] == ["start", "set_up", "want"]
    second.until("want")
    second.give(*names[1:], others=True)
    assert second.until("result")["outcome"] == "elsewhere"
    # It runs nothing more: neither what it has, nor what was on its way.
    second.until("want")
    second.give(names[2])
    assert second.until("want") and second.channel.silent()
    # The last one that could have it says what went wrong.
    assert "the shop is open" in keeper.fork(1, 2).run(names[1])[0]["message"]


def test_a_setup_does_not_wait_for_a_port_in_use(suite, keeper):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    suite(
        test_a=f"""
        import socket, threading, pytest
        @pytest.fixture(scope="session")
        def server():
            ready, over = threading.Event(), threading.Event()
            def serve():
                with socket.socket() as listener:
                    try:
                        listener.bind(("127.0.0.1", {port}))
                    except OSError:
                        raise SystemExit
                    listener.listen()
                    ready.set()
                    over.wait()
            thread = threading.Thread(target=serve)
            thread.start()
            ready.wait()
            yield
            over.set()
            thread.join()
        def test_0(server): pass
        def test_1(server): pass
        """
    )
    names = keeper.load()
    first, second = keeper.fork(0, 2), keeper.fork(1, 2)
    first.until("want")
    first.give(names[0], others=True)
    first.until("want")
    second.until("want")
    second.give(names[1], others=True)
    assert second.until("result")["outcome"] == "elsewhere"


def test_text_in_an_open_file_is_written_once(suite, keeper):
    suite(
        test_a="""
        LOG = open("log", "w")
        LOG.write("loaded\\n")
        def test_0(): LOG.write("test 0\\n")
        def test_1(): LOG.write("test 1\\n")
        """
    )
    keeper.share()
    assert sorted((suite.folder / "log").read_text().splitlines()) == ["loaded", "test 0", "test 1"]


@pytest.mark.parametrize("env", [{}, {"MUSTER_SLOTS": "1", "MUSTER_ONLY_WORKER": "1"}])
def test_left_processes_and_threads_keep_no_runner(suite, keeper, env):
    suite(
        test_a="""
        import multiprocessing, threading, time
        def test_0(): multiprocessing.Process(target=time.sleep, args=(60,)).start()
        def test_1(): threading.Thread(target=time.sleep, args=(60,)).start()
        """
    )
    # Otherwise the tests' own patience is over.
    keeper.run_all(env=env)
    ended, said = keeper.finish()
    assert ended == 0
    thread = "thread Thread-1" + (" (sleep)" if sys.version_info >= (3, 10) else "")
    named = ["process Process-1", thread] if env else [f"process Process-1, {thread}"]
    assert said.splitlines() == [f"muster: stopped what tests had left running: {what}" for what in named]


@pytest.mark.skipif(pytest.version_tuple < (8, 4), reason="older versions do not collect at their end")
def test_old_garbage_is_finalized_at_the_end(suite, keeper):
    folder = suite(
        test_a="""
        import gc
        class Loop:
            def __del__(self): open("finalized", "w").close()
        def test_0():
            loop = Loop()
            loop.itself = loop
            gc.collect()
        """
    )
    keeper.share(slots=1)
    assert (folder / "finalized").exists()


@pytest.mark.skipif(pytest.version_tuple < (9, 2), reason="older versions collect once at their end")
def test_garbage_that_a_finalizer_releases_can_fail_the_runner(suite, keeper):
    suite(
        test_a="""
        import gc
        kept = []
        class Inner:
            def __del__(self): raise ValueError("left open")
        class Outer:
            def __del__(self): kept.clear()
        def test_0():
            inner, outer = Inner(), Outer()
            inner.itself, outer.itself = inner, outer
            kept.append(inner)
            gc.collect()
        """
    )
    names = keeper.load("-W", "error")
    runner = keeper.fork()
    runner.run(*names)
    assert runner.stop() != 0


def test_a_database_that_is_only_read_survives_a_fork(suite, keeper):
    suite(
        test_a="""
        import contextlib, sqlite3
        with contextlib.closing(sqlite3.connect("shop.db")) as new: new.executescript("create table a (b); insert into a values (7)")
        kept = sqlite3.connect("file:shop.db?mode=ro", uri=True)
        def test_0(): assert kept.execute("select b from a").fetchall() == [(7,)]
        test_0()
        """
    )
    (name,) = keeper.load()
    assert [keeper.fork(slot, 2).run(name)[0]["outcome"] for slot in range(2)] == ["passed"] * 2
