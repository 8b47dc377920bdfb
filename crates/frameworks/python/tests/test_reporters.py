"""Plugins that report while tests run see each test once, also if a check repeats it."""

import json
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

LOCAL = {"MUSTER_ONLY_WORKER": "1"}
# The first test fails when it is repeated.
TESTS = """
import logging, os
def test_0():
    logging.warning('first')
    os.mkdir('made')
def test_1(): assert {}, 'stale'
"""


def run_with_check(keeper, *arguments, **env):
    first, second = keeper.load(*arguments, env={**LOCAL, **env})
    for slot, name, in_order in ((0, first, False), (1, second, False), (0, second, True)):
        runner = keeper.fork(slot, 2)
        assert runner.run(name, in_order=in_order)[0].get("doubtful", False) == (slot == 1)
        runner.stop()
    return runner


@pytest.mark.parametrize("condition", ["False", "os.path.exists('golden') or open('golden', 'w').close()"])
def test_allure_gets_the_results_that_count(suite, keeper, condition):
    pytest.importorskip("allure_pytest")
    folder = suite(test_a=TESTS.format(condition))
    run_with_check(keeper, "-p", "allure_pytest", "--alluredir=out")
    results = [json.loads(path.read_text()) for path in folder.glob("out/*-result.json")]
    assert sorted((result["name"], result["status"]) for result in results) == [("test_0", "passed"), ("test_1", "failed")]


def test_allure_cleans_its_directory_once(suite, keeper):
    pytest.importorskip("allure_pytest")
    conftest = "import os\nWORKER = os.environ.get('PYTEST_XDIST_WORKER')\n"
    folder = suite(conftest=conftest, test_a="def test_0(): pass\ndef test_1(): pass\n", **{"out/old-result.json": "{}"})
    arguments = ("-p", "allure_pytest", "--alluredir=out", "--clean-alluredir")
    names = keeper.load(*arguments)
    assert not keeper.ready()["fork"]
    for slot, name in enumerate(names):
        runner = keeper.spawn_runner(slot, 2, *arguments)
        assert runner.run(name)[0]["outcome"] == "passed" and runner.stop() == 0
    assert sorted(json.loads(path.read_text()).get("name") for path in folder.glob("out/*-result.json")) == ["test_0", "test_1"]


def test_repeated_tests_are_not_in_the_log_file(suite, keeper):
    folder = suite(test_a=TESTS.format(False))
    run_with_check(keeper, "--log-file=tests.log")
    assert (folder / "tests.log").read_text().count("first") == 1


@pytest.mark.parametrize(("more", "count"), [("pass", 1), ("item.report = report", 2), ("item.stash[KEY] = report", 2)])
def test_a_hook_that_only_records_misses_repeated_tests(suite, keeper, more, count):
    conftest = f"""
    import pytest
    KEY = pytest.StashKey()
    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(item):
        report = (yield).get_result()
        {more}
        with open('results', 'a') as file: file.write(f'{{item.name}} {{report.when}}\\n')
    """
    folder = suite(test_a=TESTS.format(False), conftest=conftest)
    run_with_check(keeper)
    assert [(folder / "results").read_text().count(f"test_{number} call") for number in (0, 1)] == [count, 2]


@pytest.mark.parametrize("is_whole", [False, True])
@pytest.mark.parametrize(
    ("module", "line", "count"),
    [("teamcity.pytest_plugin", "##teamcity[testStarted", 2), ("pytest_github_actions_annotate_failures.plugin", "::error", 1)],
)
def test_lines_for_ci_servers_come_once_at_the_end(suite, keeper, module, line, count, is_whole):
    pytest.importorskip(module)
    suite(test_a=TESTS.format(False))
    env = {"TEAMCITY_VERSION": "1", "GITHUB_ACTIONS": "true"}
    if is_whole:
        names = keeper.load("-p", module, env={**LOCAL, **env, "MUSTER_SLOTS": "1"})
        runner = keeper.serve()
        runner.run(*names)
        runner.stop()
    else:
        runner = run_with_check(keeper, "-p", module, **env)
    printed = keeper.finish()[1]
    assert sum(each.startswith(line) for each in printed.splitlines()) == count
    assert line not in runner.stdio_text()


def test_pytest_retry_names_what_it_has_retried(suite, keeper):
    pytest.importorskip("pytest_retry")
    suite(test_a="ANSWERS = [True, False]\ndef test_0(): assert ANSWERS.pop()")
    keeper.run_all("-p", "pytest-retry", "--retries=1")
    assert keeper.finish()[1].count("test_0 passed on attempt 2") == 1


def test_retried_attempt_is_no_second_pass(suite, keeper):
    pytest.importorskip("pytest_retry")
    conftest = """
def pytest_terminal_summary(terminalreporter):
    print([len(terminalreporter.stats.get(outcome, ())) for outcome in ("retried", "passed")])
"""
    suite(conftest=conftest, test_a="ANSWERS = [True, False]\ndef test_0(): assert ANSWERS.pop()")
    runner = keeper.run_all("-p", "pytest-retry", "--retries=1")
    assert runner.results["test_a.py::test_0"]["outcome"] == "passed"
    assert "[1, 1]" in keeper.finish()[1]


def test_a_service_misses_repeated_tests(suite, keeper, installed):
    installed(
        "ddtrace",
        """
import pytest
def send(word):
    with open("sent", "a") as file: print(word, file=file)
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    yield
    send(item.name)
def pytest_runtest_setup(item): send(item.name)
""",
    )
    folder = suite(test_a=TESTS.format(False))
    run_with_check(keeper, "-p", "ddtrace")
    assert Counter((folder / "sent").read_text().split()) == {"test_0": 2, "test_1": 4}


@pytest.fixture
def portal(monkeypatch):
    """Stands for ReportPortal. Its `paths` are those of the requests that have begun something."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def answer(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            server.paths += [self.path.rpartition("/")[2]] * (self.command == "POST")
            self.send_response(200)
            self.send_header("Content-Length", "11")
            self.end_headers()
            self.wfile.write(b'{"id": "7"}')

        do_GET = do_POST = do_PUT = answer

    # Otherwise its client sends statistics to the internet.
    monkeypatch.setenv("AGENT_NO_ANALYTICS", "1")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.paths = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_reportportal_gets_all_tests_in_one_launch(suite, keeper, portal):
    pytest.importorskip("pytest_reportportal")
    suite(test_a="def test_0(): pass\ndef test_1(): pass\ndef test_2(): pass\n")
    options = [f"--rp-endpoint=http://127.0.0.1:{portal.server_port}", "--rp-project=shop", "--rp-api-key=key", "--rp-launch=tests"]
    assert keeper.share("-p", "pytest_reportportal.plugin", "--reportportal", *options, env={"MUSTER_SLOTS": "2"}) == (0, "")
    assert (portal.paths.count("launch"), portal.paths.count("item")) == (1, 3)


STREAM = """
class Writer:
    def __init__(self): self.file = open("stream", "w")
    def pytest_runtest_logreport(self, report):
        if report.when == "call": print(report.head_line, file=self.file, flush=True)
    def pytest_unconfigure(self): print("end", file=self.file, flush=True)
def pytest_configure(config): config.pluginmanager.register(Writer())
"""


def test_taker_of_reports_gets_each_once(suite, keeper, installed):
    installed("stream", STREAM)
    folder = suite(test_a=TESTS.format(False))
    run_with_check(keeper, "-p", "stream")
    keeper.finish()
    assert (folder / "stream").read_text().split() == ["test_0", "test_1", "end"]


def test_steering_plugin_runs_with_the_tests(suite, keeper, installed):
    plugin = "def pytest_sessionstart(session): globals().update(SESSION=session)\n"
    plugin += "def pytest_runtest_logreport(): SESSION.shouldstop = 'enough'"
    installed("strict", plugin)
    suite(test_a="def test_0(): assert False")
    assert keeper.run_all("-p", "strict").results["test_a.py::test_0"]["stop"] == "enough"
