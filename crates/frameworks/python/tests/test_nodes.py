"""What the controller's hooks of pytest-xdist are shown of workers, and what happens if they fail."""

import uuid

import pytest

TESTS = "def test_0(): pass\ndef test_1(): pass\n"
THREAD = "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n"
TWO = {"MUSTER_SLOTS": "2"}
LOADS = pytest.mark.parametrize("load", ["", THREAD], ids=["forked", "spawned"])


@LOADS
def test_a_node_is_like_that_of_xdist(suite, keeper, load):
    conftest = """
def pytest_configure_node(node):
    spec, manager = node.gateway.spec, node.nodemanager
    node.workerinput["seen"] = [spec.id, spec.popen, spec.ssh, len(manager.specs), manager.testrunuid, node.shutting_down]
"""
    tests = """
    import pytest
    @pytest.mark.parametrize("number", range(2))
    def test_each(number, pytestconfig, worker_id, testrun_uid):
        assert pytestconfig.workerinput["seen"] == [worker_id, True, None, 2, testrun_uid, False]
    """
    suite(conftest=load + conftest, test_a=tests)
    keeper.share(env=TWO)
    assert [result["outcome"] for result in keeper.results.values()] == ["passed", "passed"]


@LOADS
def test_worker_begins_once_and_before_its_end(suite, keeper, load):
    conftest = """
def note(node, *words):
    with open(node.gateway.id, "a") as file: print(*words, file=file)
def pytest_configure_node(node): note(node, "configured")
def pytest_testnodeready(node): note(node, "ready")
def pytest_xdist_node_collection_finished(node, ids): note(node, *ids)
def pytest_testnodedown(node): note(node, "down")
"""
    folder = suite(conftest=load + conftest, test_a=TESTS)
    assert keeper.share(env=TWO) == (0, "")
    for name in ("gw0", "gw1"):
        assert (folder / name).read_text() == "configured\nready\ntest_a.py::test_0 test_a.py::test_1\ndown\n"


def test_error_in_testnodeready_is_only_shown(suite, keeper):
    suite(conftest="def pytest_testnodeready(node): node.channel.send(1)", test_a=TESTS)
    code, printed = keeper.share(slots=1)
    assert code == 0 and "ignored an error of pytest_testnodeready for gw0: muster's node has no attribute 'channel'" in printed


@LOADS
@pytest.mark.parametrize(("body", "arguments"), [("1 / 0", []), ("node.gateway.remote_exec('pass')", ["-n2"])])
def test_failed_configure_node_means_one_process(suite, keeper, load, body, arguments):
    suite(conftest=f"{load}def pytest_configure_node(node): {body}", test_a=TESTS)
    runner = keeper.run_all(*arguments, env=TWO)
    assert [result["outcome"] for result in runner.results.values()] == ["passed", "passed"]
    assert "tests stayed in one process, because pytest_configure_node failed" in keeper.finish()[1]


def test_with_n_failed_configure_node_counts(suite, keeper):
    suite(conftest="def pytest_configure_node(node): 1 / 0", test_a=TESTS)
    keeper.load("-n2", env=TWO)
    assert keeper.process.wait(30) == pytest.ExitCode.INTERNAL_ERROR


def test_trial_fork_spares_connections(suite, keeper, installed):
    installed(
        "talking",
        """
import select, socket
ENDS, LOOP = socket.socketpair(), select.epoll()
LOOP.register(ENDS[0], select.EPOLLOUT)
class Client:
    def __del__(self): LOOP.unregister(ENDS[0])
clients = []
def pytest_configure(config):
    clients[:] = [Client()]
    hasattr(config, "workerinput")
def pytest_terminal_summary(terminalreporter): terminalreporter.write_line(f"events: {len(LOOP.poll(0))}")
""",
    )
    suite(test_a=TESTS)
    assert "events: 1" in keeper.share("-p", "talking", env=TWO)[1]


def test_last_hooks_see_what_they_see_with_xdist(suite, keeper):
    conftest = """
    def pytest_sessionfinish(session):
        if output := getattr(session.config, "workeroutput", None): output["number"] = 1
        else: print("workers:", session.config.getoption("-n"), session.config.pluginmanager.has_plugin("dsession"))
    def pytest_testnodedown(node): print(*sorted(node.workeroutput))
    """
    suite(conftest=conftest, test_a=TESTS)
    assert keeper.share(env=TWO) == (0, "exitstatus number shouldfail shouldstop\n" * 2 + "workers: 2 True\n")


def test_plugin_around_the_loop_is_not_forked(suite, keeper, installed):
    installed(
        "timing",
        """
import pytest
class Timer:
    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtestloop(self):
        self.times = []
        yield
    def pytest_runtest_call(self): self.times.append(1)
def pytest_configure(config):
    hasattr(config, "workerinput")
    config.pluginmanager.register(Timer())
""",
    )
    suite(test_a=TESTS)
    keeper.share("-p", "timing", env=TWO)
    assert [result["outcome"] for result in keeper.results.values()] == ["passed", "passed"]


@LOADS
@pytest.mark.parametrize("history", [{"MUSTER_ONE_PROCESS": "1"}, {"MUSTER_TEST_MS": "1"}])
def test_with_n_a_quick_suite_still_gets_workers(suite, keeper, load, history):
    suite(conftest=load, test_a=TESTS)
    keeper.load("-n2", "-k", "test", env={**TWO, **history})
    assert not keeper.ready().get("whole")


@LOADS
@pytest.mark.parametrize("given", ["", "nightly"])
def test_workers_share_the_uid_of_the_run(suite, keeper, load, given):
    pytest.importorskip("xdist")
    tests = """
    import os, pathlib, pytest
    @pytest.mark.parametrize("number", range(2))
    def test_each(number, testrun_uid):
        assert testrun_uid == os.environ["PYTEST_XDIST_TESTRUNUID"]
        pathlib.Path(f"{number}.uid").write_text(testrun_uid)
    """
    folder = suite(conftest=load, test_a=tests)
    keeper.share("-p", "xdist", *(["--testrunuid", given] if given else []), env=TWO)
    assert [result["outcome"] for result in keeper.results.values()] == ["passed", "passed"]
    (uid,) = {(folder / f"{number}.uid").read_text() for number in range(2)}
    assert uid == (given or uuid.UUID(uid).hex)
