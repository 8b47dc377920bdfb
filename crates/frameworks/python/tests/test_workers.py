"""The contract of pytest-xdist: what plugins see of a controller and its workers."""

import json

import pytest

# Writes a line for each report, where there is no worker; a worker adds something to its reports.
REPORTER = """
import os
class Writer:
    def __init__(self, config):
        self.config, self.lines = config, []
    def pytest_runtest_logreport(self, report):
        self.lines.append(f"{report.nodeid} {report.when} {report.outcome} {getattr(report, 'extra', None)}")
    def pytest_sessionfinish(self, session, exitstatus):
        with open("report", "a") as file:
            file.write("".join(f"{line}\\n" for line in [*self.lines, f"status {int(exitstatus)}"]))
class Helper:
    def pytest_sessionstart(self, session):
        self.begun = True
    def pytest_runtest_makereport(self, item, call):
        item.user_properties.append(("begun", self.begun))
def pytest_configure(config):
    config.reporter = Helper() if hasattr(config, "workerinput") else Writer(config)
    config.pluginmanager.register(config.reporter, "reporter_of_session")
def pytest_unconfigure(config):
    config.pluginmanager.unregister(config.reporter)
"""
TESTS = "def test_0(): pass\ndef test_1(): assert False\ndef test_2(): pass\n"


@pytest.mark.parametrize("thread", ["", "import threading, time\nthreading.Thread(target=time.sleep, args=(60,), daemon=True).start()\n"])
def test_a_report_of_the_controller_is_whole(suite, keeper, installed, thread):
    installed("reporter", REPORTER)
    suite(test_a=thread + TESTS)
    keeper.share("-p", "reporter")
    lines = (suite.folder / "report").read_text().splitlines()
    assert lines.pop() == "status 1"
    assert sorted(lines) == sorted(
        f"test_a.py::test_{number} {when} {'failed' if (number, when) == (1, 'call') else 'passed'} None"
        for number in range(3)
        for when in ("setup", "call", "teardown")
    )
    assert all(result["properties"] == [["begun", "True"]] * 3 for result in keeper.results.values())


def test_a_plugin_that_is_configured_again_learns_the_tests(suite, keeper, installed):
    installed(
        "counter",
        "class Counter:\n"
        "    def pytest_collection_finish(self, session): self.count = len(session.items)\n"
        "    def pytest_runtest_setup(self, item): item.user_properties.append(('tests', self.count))\n"
        "def pytest_configure(config):\n"
        "    config.pluginmanager.register(Counter(), 'of_worker' if hasattr(config, 'workerinput') else 'of_all')\n",
    )
    suite(test_a=TESTS)
    keeper.share("-p", "counter")
    assert [result["properties"] for result in keeper.results.values()] == [[["tests", "3"]]] * 3


def test_a_plugin_that_cannot_be_a_worker_is_as_before(suite, keeper, installed):
    installed(
        "asking",
        """
class Counter:
    count = 0
    def pytest_runtest_call(self, item): self.count += 1
def pytest_configure(config):
    if hasattr(config, "workerinput"):
        config.workerinput["what only its other half would say"]
    config.counter = Counter()
    config.pluginmanager.register(config.counter)
""",
    )
    suite(test_a="def test_0(request): assert request.config.counter.count == 1\n")
    keeper.share("-p", "asking", slots=1)
    assert keeper.results["test_a.py::test_0"]["outcome"] == "passed"


def test_reports_carry_objects_and_their_worker(suite, keeper):
    suite(
        conftest="""
        import decimal, pytest
        @pytest.hookimpl(hookwrapper=True)
        def pytest_runtest_makereport(item):
            report = (yield).get_result()
            report.price, report.lock = decimal.Decimal("1.5"), open("there", "w")
        def pytest_runtest_logreport(report):
            if hasattr(report, "node") and report.when == "call":
                print(type(report.price).__name__, report.worker_id, report.node.gateway.id, type(report.lock).__name__)
        def pytest_terminal_summary(terminalreporter):
            terminalreporter.write_line(str(len(terminalreporter.stats["passed"])))
        """,
        test_a="def test_0(): pass\n",
    )
    assert keeper.share(slots=1) == (0, "Decimal gw0 gw0 str\n1\n")


def test_a_test_that_was_tried_again_is_reported_once(suite, keeper):
    suite(
        conftest="""
        def pytest_terminal_summary(terminalreporter):
            terminalreporter.write_line(str({name: len(found) for name, found in terminalreporter.stats.items() if name}))
        """,
        test_a="import os\ndef test_0(): assert os.path.exists('there')\n",
    )
    names = keeper.load()
    keeper.fork().run(*names)
    suite.folder.joinpath("there").touch()
    keeper.fork().run(*names)
    assert keeper.finish() == (0, "{'passed': 1}\n")


def test_the_end_of_workers_is_told_with_their_output(suite, keeper):
    pytest.importorskip("xdist")
    suite(
        conftest="""
        import os
        def pytest_testnodedown(node, error):
            print(node.gateway.id, getattr(node, "workeroutput", {}).get("exitstatus"), error)
        """,
        test_a="import os\ndef test_0(): pass\ndef test_1(): os._exit(1)\n",
    )
    names = keeper.load("-p", "xdist")
    runner = keeper.fork(0, 2)
    runner.run(names[0])
    runner.stop()
    dying = keeper.fork(1, 2)
    dying.run(names[0])
    dying.channel.send("run", items=[{"token": 1, "item": names[1]}])
    while dying.next() is not None:
        pass
    dying.wait()
    _, printed = keeper.finish()
    assert sorted(printed.splitlines()) == ["gw0 0 None", "gw1 None the process ended before its time"]


def test_the_suite_can_set_the_exit_status(suite, keeper):
    suite(
        conftest="def pytest_sessionfinish(session, exitstatus): session.exitstatus = 1 - exitstatus\n",
        test_a="def test_0(): pass\n",
    )
    assert keeper.share(slots=1)[0] == 1


def test_the_header_is_asked_for_once(suite, keeper):
    suite(
        conftest="""
        asked = []
        def pytest_report_header():
            asked.append(1)
            return f"asked {len(asked)}"
        """,
        test_a="def test_0(): pass\n",
    )
    keeper.load()
    assert "asked 1" in keeper.said("header")["lines"]


def test_attributes_of_reports_reach_the_controller(suite, keeper, installed):
    installed(
        "scenarios",
        """
import pytest, weakref
stories = weakref.WeakKeyDictionary()
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    stories[(yield).get_result()] = f"story of {item.name} {call.when}"
def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Writer())
class Writer:
    told = []
    def pytest_runtest_logreport(self, report): self.told.append(stories[report])
    def pytest_terminal_summary(self, terminalreporter): terminalreporter.write_line(", ".join(self.told))
""",
    )
    suite(test_a="def test_0(): pass\n")
    assert keeper.share("-p", "scenarios", slots=1) == (0, "story of test_0 setup, story of test_0 call, story of test_0 teardown\n")


def test_reports_of_subtests_have_nothing_beside_them(suite, keeper, installed):
    """They cannot be keys of a dictionary."""
    installed("scenarios", "import weakref\nstories = weakref.WeakKeyDictionary()\ndef pytest_runtest_makereport(): pass\n")
    suite(test_a="import unittest\nclass Test(unittest.TestCase):\n    def test_0(self):\n        with self.subTest(i=1): pass\n")
    assert keeper.share("-p", "scenarios", "--durations=1", slots=1)[0] == 0
    assert [result["outcome"] for result in keeper.results.values()] == ["passed"]


@pytest.mark.parametrize(("value", "shown"), [("ApiError(404, 'gone')", "ApiError('404: gone') 404"), ("Fragile()", "<Fragile of")])
def test_report_with_an_object_that_cannot_be_unpickled(suite, keeper, value, shown):
    conftest = f"""
    import pytest
    class ApiError(Exception):
        def __init__(self, status, text):
            super().__init__(f"{{status}}: {{text}}")
            self.status = status
    class Fragile:
        def __init__(self): self.status = 1
        def __setstate__(self, state): raise KeyError
    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(): (yield).get_result().error = {value}
    def pytest_terminal_summary(terminalreporter):
        print(*(f"{{report.error!r}} {{report.error.status}}" for report in terminalreporter.stats["passed"]))
    """
    suite(conftest=conftest, test_a="def test_0(): pass\n")
    code, printed = keeper.share(slots=1)
    assert code == 0 and shown in printed, printed


def test_a_plugin_that_asks_is_told_of_workers(suite, keeper, installed):
    installed(
        "sharing",
        """
import os
def pytest_sessionstart(session):
    if not hasattr(session.config, "workerinput") and session.config.getoption("dist") != "no":
        os.mkdir("shared")
def pytest_sessionfinish(session):
    if hasattr(session.config, "workerinput"):
        open(f"shared/{session.config.workerinput['workerid']}", "w").close()
    elif session.config.getoption("dist") != "no":
        print(sorted(os.listdir("shared")))
""",
    )
    suite(test_a="def test_0(request): assert request.config.getoption('dist') == 'no'\ndef test_1(): pass\n")
    assert keeper.share("-p", "sharing") == (0, "['gw0', 'gw1']\n")
    assert {result["outcome"] for result in keeper.results.values()} == {"passed"}


def test_plugins_of_pytest_xdist_work_without_it(suite, keeper, installed):
    installed(
        "summing",
        """
class Sum:
    total = 0
    def pytest_testnodedown(self, node, error): Sum.total += node.workeroutput["number"]
    def pytest_xdist_node_collection_finished(self, node, ids): pass
    def pytest_terminal_summary(self, terminalreporter): terminalreporter.write_line(str(self.total))
def pytest_configure(config):
    if config.pluginmanager.hasplugin("xdist"):
        config.pluginmanager.register(Sum())
def pytest_sessionfinish(session):
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["number"] = 20 + int(session.config.workerinput["workerid"][2:])
""",
    )
    suite(test_a="def test_0(worker_id): assert worker_id\ndef test_1(): pass\n")
    assert keeper.share("-p", "summing") == (0, "41\n")


@pytest.mark.parametrize(
    ("requirement", "arguments", "count"),
    [
        ("pytest_reportlog", ["-p", "pytest_reportlog.plugin", "--report-log=out"], lambda text: text.count('"TestReport"') // 3),
        (
            "pytest_jsonreport",
            ["-p", "pytest_metadata.plugin", "-p", "pytest_jsonreport.plugin", "--json-report", "--json-report-file=out"],
            lambda text: len(json.loads(text)["tests"]),
        ),
    ],
)
def test_reports_of_plugins_have_all_tests(suite, keeper, requirement, arguments, count):
    pytest.importorskip(requirement)
    suite(test_a=TESTS)
    keeper.share(*arguments)
    assert count((suite.folder / "out").read_text()) == 3


RESOURCES = {
    "directory": ("tempfile.TemporaryDirectory()", "it.cleanup()", "os.path.isdir(it.name)"),
    "file": ("tempfile.NamedTemporaryFile()", "it.close()", "os.path.exists(it.name)"),
    "server": ("subprocess.Popen(['sleep', '60'])", "it.kill(); it.wait()", "'sleep' in open(f'/proc/{it.pid}/cmdline').read()"),
}


@pytest.mark.parametrize("hook", ["pytest_unconfigure", "cleanup"])
@pytest.mark.parametrize("kind", RESOURCES)
def test_a_runner_does_not_clean_up_what_a_plugin_made_for_all(suite, keeper, installed, kind, hook):
    make, end, is_there = RESOURCES[kind]
    plugin = f"""
import subprocess, tempfile
def pytest_configure(config):
    config.it = it = {make}
    if "cleanup" in globals(): config.add_cleanup(lambda: end(it))
def end(it): {end}
def {hook}(config): end(config.it)
"""
    installed("keeping", plugin)
    suite(test_a=f"import gc, os\ndef test_0(pytestconfig):\n    gc.collect()\n    it = pytestconfig.it\n    assert {is_there}\n")
    names = keeper.load("-p", "keeping")
    assert keeper.ready()["fork"]
    for slot in (0, 1):
        runner = keeper.fork(slot, 2)
        assert runner.run(*names)[0]["outcome"] == "passed"
        assert runner.stop() == 0, runner.said()
    code, said = keeper.finish()
    assert code == 0, said
