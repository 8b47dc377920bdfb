"""Suites in which the last worker to end stops what all have shared."""

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"}
TESTS = "def test_0(): pass\ndef test_1(): assert False\n"
FIXTURE = """
import os, pytest, threading
@pytest.fixture(scope="session", autouse=True)
def server(tmp_path_factory, worker_id):
    shared, lock, clock = tmp_path_factory.getbasetemp().parent, threading.Lock(), 0
    with lock: pass
    yield
    {}
"""
HOOK = "def pytest_sessionfinish(session): getattr(session.config, 'workerinput', {}).get('workercount')"
COUNTING = FIXTURE.format("os.environ.get('PYTEST_XDIST_WORKER_COUNT')")
SUITES = pytest.mark.parametrize(
    ("conftest", "waits"),
    [(COUNTING, True), (FIXTURE.format("with lock: pass"), True), (HOOK, True), (FIXTURE.format("str(clock) + 'unblock'"), False)],
    ids=["count", "lock", "hook", "own teardown"],
)


@SUITES
def test_without_n_the_suite_stays_in_one_process(suite, keeper, conftest, waits):
    suite(conftest=conftest, test_a=TESTS)
    keeper.load(env=LOCAL)
    assert ("leaves its work to the last worker" in keeper.said("header")["one_process"]) == waits


@SUITES
def test_with_n_a_failure_needs_no_further_process(suite, keeper, conftest, waits):
    suite(conftest=conftest, test_a=TESTS)
    _, second = keeper.load("-n2", env=LOCAL)
    result = keeper.fork(1, 2).run(second)[0]
    assert result["keep_process"] and result.get("doubtful", False) != waits


@SUITES
def test_on_a_cluster_the_suite_stays_in_one_process(suite, keeper, conftest, waits):
    suite(conftest=conftest, test_a=TESTS)
    keeper.load("-n2", env={"MUSTER_SLOTS": "2"})
    assert keeper.said("header")["one_process"].endswith("leaves its work to the last worker") == waits
