"""Tests which installed plugins keep a suite in one process."""

import pytest

PLUGIN = """
rows = []
def pytest_runtest_call(item): rows.append(item.name)
def pytest_sessionfinish(): open("rows", "w").write(" ".join(rows))
"""
OPTIONS = "def pytest_addoption(parser): parser.addoption('--rows'); parser.addoption('--no-rows', action='store_true')\n"


@pytest.fixture
def reason(suite, keeper):
    def load(plugin, *arguments):
        tests = "def test_0(): pass\ndef test_1(): pass"
        suite(**{"site-packages/acme.py": plugin}, conftest="pytest_plugins = ['acme']", test_a=tests)
        keeper.load("-o", "pythonpath=site-packages", *arguments, env={"MUSTER_SLOTS": "2"})
        return keeper.said("header")["one_process"]

    return load


@pytest.mark.parametrize(
    ("plugin", "arguments", "name"),
    [(PLUGIN, [], "acme"), (PLUGIN + OPTIONS, ["--rows=all"], "--rows"), (PLUGIN + OPTIONS, ["-o", "addopts=--rows all"], "--rows")],
    ids=["no options", "option", "addopts"],
)
def test_a_plugin_that_sums_up_gets_one_process(reason, plugin, arguments, name):
    assert reason(plugin, *arguments).startswith(f"{name} sums up what one process has seen")


@pytest.mark.parametrize(
    ("plugin", "arguments"),
    [
        pytest.param(PLUGIN + OPTIONS, [], id="only installed"),
        pytest.param(PLUGIN + OPTIONS, ["--no-rows"], id="switched off"),
        pytest.param(PLUGIN, ["-n", "2"], id="workers are wanted"),
        pytest.param(PLUGIN + "def is_worker(config): return hasattr(config, 'workerinput')", [], id="knows of workers"),
        pytest.param(PLUGIN.replace("call(item)", "logreport(report)").replace("item.name", "report.when"), [], id="reads reports"),
        pytest.param("def pytest_runtest_call(): pass\ndef pytest_sessionfinish(): print('end')", [], id="gathers nothing"),
    ],
)
def test_other_plugins_leave_the_suite_parallel(reason, plugin, arguments):
    assert reason(plugin, *arguments) == ""


@pytest.mark.parametrize("file", ["gone.py", "compiled.so"])
def test_a_plugin_without_source_is_not_trusted(reason, file):
    assert reason(f"{PLUGIN}__file__ = {file!r}").startswith("acme sums up")


def test_known_plugins_leave_the_suite_parallel(reason):
    assert reason("", "-p", "teamcity.pytest_plugin", "--teamcity", "-p", "pyfakefs.pytest_plugin", "-p", "timeout", "--timeout=99") == ""


SUMMARY = """
def pytest_unconfigure(config):
    stats = config.pluginmanager.get_plugin("terminalreporter").stats
    with open("summary", "a") as file: print(len(stats.get("passed", ())), file=file)
"""


@pytest.mark.parametrize(("more", "lines"), [("", ["2"]), ("KEY = 'workerinput'", ["0", "2"])], ids=["unaware", "aware"])
def test_only_the_template_sums_up_the_reporter(reason, suite, keeper, more, lines):
    assert reason(SUMMARY + more) == ""
    runner = keeper.fork(0, 2)
    runner.run(*keeper.names())
    runner.stop()
    keeper.finish()
    assert (suite.folder / "summary").read_text().split() == lines


@pytest.mark.parametrize(("body", "is_parallel"), [("True", False), ("not hasattr(session.config, 'workerinput')", True)])
def test_a_plugin_that_needs_xdist_to_know_its_role(reason, body, is_parallel):
    plugin = f"def is_xdist_controller(session): return {body}\ndef pytest_sessionstart(session): is_xdist_controller(session)"
    assert reason(plugin).startswith("acme cannot tell workers apart") != is_parallel


@pytest.mark.parametrize(("kind", "is_parallel"), [("QaseReport", False), ("QaseTestOps", True)])
def test_qase_writes_its_local_report_in_one_process(reason, kind, is_parallel):
    plugin = f"""
    class {kind}: pass
    class Core: reporter = {kind}()
    class Plugin: reporter = Core()
    def pytest_configure(config): config.pluginmanager.register(Plugin(), "qase-pytest")
    """
    assert ("Qase" in reason(plugin)) != is_parallel


def test_doctestplus_gathers_changes_in_one_process(reason):
    pytest.importorskip("pytest_doctestplus")
    assert reason("", "-p", "pytest_doctestplus.plugin", "--doctest-plus-generate-diff=diff").startswith("--doctest-plus-generate-diff")
