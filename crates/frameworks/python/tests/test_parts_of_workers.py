"""Suites written for pytest-xdist: each worker notes its tests, and the controller joins the parts."""

import pytest

TESTS = """
import os
def test_0(): os.environ["READY"] = "1"
def test_1(): pass
def test_2(): assert {}
"""
LOCAL = {"MUSTER_ONLY_WORKER": "1", "MUSTER_SLOTS": "2"}
# With -k, no runner begins before the list is complete.
WORKERS = ("-n2", "-k", "test")
NOTING = """
import glob, json, os, pytest
@pytest.fixture(autouse=True)
def note(request, rows):
    yield
    rows.append({entry})
"""
GLOBAL = """
ROWS = []
@pytest.fixture
def rows(): return ROWS
"""
BY_OUTPUT = """
def pytest_testnodedown(node): ROWS.extend(node.workeroutput["rows"])
def pytest_sessionfinish(session):
    if hasattr(session.config, "workerinput"): session.config.workeroutput["rows"] = ROWS
    else: json.dump(ROWS, open("all", "w"))
"""
JOINING = """
def pytest_unconfigure(config):
    if not hasattr(config, "workerinput"):
        json.dump([row for part in glob.glob("part-*") for row in json.load(open(part))], open("all", "w"))
"""
BY_HOOK = """
def pytest_sessionfinish():
    if worker := os.environ.get("PYTEST_XDIST_WORKER"): json.dump(ROWS, open(f"part-{worker}", "w"))
"""
BY_FIXTURE = """
@pytest.fixture(scope="session")
def rows(worker_id):
    rows = []
    yield rows
    json.dump(rows, open("new", "w"))
    os.replace("new", f"part-{worker_id}")
"""
BY_NAME = NOTING.format(entry="request.node.name")


@pytest.fixture
def checked(suite, keeper):
    """The last test fails in the second slot, and a new process of the first one checks it. Gives the suite's directory."""

    def run(conftest, condition="False"):
        folder = suite(conftest=conftest, test_a=TESTS.format(condition))
        *first, last = keeper.load(*WORKERS, env=LOCAL)
        forks = keeper.ready()["fork"]
        for slot, names, in_order in ((0, first, False), (1, [last], False), (0, [last], True)):
            runner = keeper.fork(slot, 2) if forks else keeper.spawn_runner(slot, 2, *WORKERS)
            runner.run(*names, in_order=in_order)
            assert runner.stop() == 0, runner.said()
        assert keeper.finish()[0] == 0
        return folder

    return run


def counts(folder):
    return [(folder / "all").read_text().count(f"test_{number}") for number in range(3)]


@pytest.mark.parametrize("entry", ["request.node.name", "{'id': request.node.nodeid}", "[1, f'{request.node.nodeid}: done']"])
def test_each_test_is_in_the_output_once(checked, entry):
    assert counts(checked(NOTING.format(entry=entry) + GLOBAL + BY_OUTPUT)) == [1, 1, 1]


def test_a_check_that_passes_is_added(checked):
    assert counts(checked(BY_NAME + GLOBAL + BY_OUTPUT, "os.environ.get('READY')")) == [1, 1, 2]


def test_checked_test_finds_earlier_entries(checked, keeper):
    checked(BY_NAME + GLOBAL + BY_OUTPUT, "__import__('conftest').ROWS == ['test_0', 'test_1']")
    assert keeper.runners[-1].results["test_a.py::test_2"]["outcome"] == "passed"


def test_entries_that_name_no_test_stay(checked):
    assert (checked(NOTING.format(entry="'process'") + GLOBAL + BY_OUTPUT) / "all").read_text().count("process") == 6


@pytest.mark.parametrize("writing", [GLOBAL + BY_HOOK, BY_FIXTURE], ids=["hook", "fixture"])
def test_later_process_keeps_the_first_file(checked, writing):
    folder = checked(BY_NAME + writing + JOINING)
    assert counts(folder) == [1, 1, 1]
    # The next run would join a file that is left.
    assert sorted(path.name for path in folder.glob("part-*")) == ["part-gw0", "part-gw1"]


def test_unjoined_file_stays_under_a_new_name(checked):
    conftest = """
    import logging, os
    def pytest_configure(config):
        if worker := os.environ.get("PYTEST_XDIST_WORKER"): config.option.log_file = f"{worker}.log"
    def pytest_runtest_call(item): logging.warning(item.name)
    """
    logs = {path.name: path.read_text().count("test_") for path in checked(conftest).glob("*.log")}
    assert logs == {"gw0.log": 1, "gw1.log": 1, "gw2.log": 2}


@pytest.mark.parametrize(("scope", "opening"), [("function", "open(name, 'w')"), ("session", "open(name, 'a') and open(name, 'w')")])
def test_other_files_keep_their_names(checked, scope, opening):
    conftest = f"""
    import pytest
    @pytest.fixture(scope="{scope}", autouse=True)
    def data(worker_id):
        name = worker_id + ".txt"
        print(1, file={opening})
    """
    assert sorted(path.name for path in checked(conftest).glob("*.txt")) == ["gw0.txt", "gw1.txt"]


def test_many_checks_share_a_search(suite, keeper):
    conftest = """
    import sys
    MODULES = {number: {} for number in range(20_000)}
    def count(frame, event, _):
        if event == "call" and frame.f_code.co_name == "lists_of": SEARCHES.add(frame)
    SEARCHES = set()
    def pytest_runtest_logfinish(): sys.setprofile(count)
    """
    tests = "import pytest, conftest\n@pytest.mark.parametrize('n', range(40))\ndef test_each(n): assert len(conftest.SEARCHES) < 20"
    suite(conftest=conftest, test_a=tests)
    names = keeper.load(env=LOCAL)
    assert {result["outcome"] for result in keeper.fork(0, 2).run(*names, in_order=True)} == {"passed"}
