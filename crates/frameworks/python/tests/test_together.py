"""Why tests must run in one process."""

import subprocess
import sys
from pathlib import Path

import pytest

ASK = """
import sys
sys.path.insert(0, {home!r})
import pytest
from muster_pytest import capture, drivers, environment, loops, together
class Muster:
    __name__ = "muster"
    context = environment.Context({{}})
    drivers = drivers.Drivers()
    loops = loops.Loops(None)
    watch = environment.Watch()
    watch.look_at_descriptors()
    watch.start()
    def pytest_sessionstart(self, session):
        for descriptor in capture.descriptors(session.config): self.watch.opened.note_own(descriptor)
class Ask:
    def pytest_runtestloop(self, session):
        print("because:", together.reason(session))
        return True
pytest.main(["-q", *sys.argv[1:]], plugins=[Muster(), Ask()])
"""


@pytest.fixture
def reason(suite, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    def ask(*arguments, **files):
        suite(**files)
        script = ASK.format(home=str(Path(__file__).parent.parent))
        ended = subprocess.run([sys.executable, "-c", script, *arguments], check=False, cwd=suite.folder, capture_output=True, text=True)
        found = [line for line in ended.stdout.splitlines() if line.startswith("because:")]
        assert found, ended.stdout + ended.stderr
        return found[0].removeprefix("because:").strip()

    return ask


OPTION = "def pytest_addoption(parser): parser.addoption('--update-menus', action='store_true')\n"
TEST = "def test_0(): pass\n"
ROUTES = """
import functools
BASE, VISITED, _log = "/", set(), None
def show(): print(VISITED)
class Log:
    def __init__(self): self.rows = []
class Settings:
    def __init__(self): self.hosts = ["a"]
@functools.lru_cache
def get_log(): return Log()
@functools.lru_cache
def get_settings(): return Settings()
def only_log():
    global _log
    if _log is None: _log = Log()
    return _log
"""
# The files beside a `conftest.py` with last hooks.
BESIDE = {
    "routes": ROUTES,
    "test_a": "import routes\n" + TEST,
    "sub/conftest.py": "import pytest\n@pytest.fixture\ndef rows(request, user): request.config.rows, user.name = [], ''\n",
    "sub/test_b.py": TEST,
}


def test_a_plain_suite_needs_no_single_process(reason):
    assert reason(test_a=TEST) == ""


@pytest.mark.parametrize("option", ["--stepwise", "--setup-show"])
def test_options_of_pytest_that_depend_on_the_order(reason, option):
    assert option in reason(option, test_a=TEST)


@pytest.mark.parametrize("option", ["--fail-on-flaky", "--max-suite-reruns=1"])
def test_options_about_all_reruns(reason, option):
    if option.partition("=")[0] not in Path(pytest.importorskip("pytest_rerunfailures").__file__).read_text():
        pytest.skip("pytest-rerunfailures is too old")
    assert option.partition("=")[0] in reason("-p", "pytest_rerunfailures", option, test_a=TEST)


@pytest.mark.skipif(not hasattr(pytest.ExitCode, "MAX_WARNINGS_ERROR"), reason="pytest is too old")
@pytest.mark.parametrize(
    ("arguments", "name"),
    [
        ("--max-warnings=1", "--max-warnings"),
        ("-o max_warnings=1", "max_warnings"),
        ("-o max_warnings=0", ""),
        ("-o max_warnings=1 --max-warnings=0", ""),
    ],
)
def test_a_limit_of_warnings_above_zero(reason, arguments, name):
    assert reason(*arguments.split(), test_a=TEST).partition(" ")[0] == name


def test_a_session_timeout_in_the_configuration(reason):
    if not hasattr(pytest.importorskip("pytest_timeout"), "SESSION_TIMEOUT_DESC"):
        pytest.skip("pytest-timeout is too old")
    assert "session_timeout" in reason("-p", "pytest_timeout", "-o", "session_timeout=600", test_a=TEST)


@pytest.mark.parametrize(
    ("condition", "waits"), [("nextitem is None", True), ("not nextitem", True), ("not nextitem or nextitem.cls != item.cls", False)]
)
def test_a_hook_that_waits_for_the_last_test(reason, condition, waits):
    conftest = f"def pytest_runtest_teardown(item, nextitem):\n    if {condition}: print('end')\n"
    assert ("after the last test" in reason(conftest=conftest, test_a=TEST)) == waits


def test_a_test_that_harvests_the_whole_session(reason):
    conftest = "def pytest_configure(config): config.pluginmanager.register(object(), 'harvest')\n"
    assert "pytest-harvest" in reason(conftest=conftest, test_a="def test_0(session_results_df): pass\n")


@pytest.mark.parametrize("workflows", [{}, {"align": "test_a.yml::align"}])
def test_workflows_run_before_all_tests(reason, workflows):
    conftest = f"def pytest_configure(config): config.workflow_queue, config.executed_workflows = [], {workflows}\n"
    assert ("pytest-workflow" in reason(conftest=conftest, test_a=TEST)) == bool(workflows)


def test_an_option_that_writes_expected_results(reason):
    assert reason(conftest=OPTION, test_a=TEST) == ""
    assert reason("--update-menus", conftest=OPTION, test_a=TEST) == "--update-menus rewrites files that tests share"


@pytest.mark.parametrize(("option", "rewrites"), [("--accept", True), ("--save-goldens", True), ("--accept-eula", False)])
def test_other_words_for_writing_expected_results(reason, option, rewrites):
    assert (option in reason(option, conftest=OPTION.replace("--update-menus", option), test_a=TEST)) == rewrites


@pytest.mark.parametrize(
    ("name", "value", "rewrites"),
    [("EXPECTTEST_ACCEPT", "1", True), ("UPDATE_GOLDEN", "False", False), ("NO_SNAPSHOT_UPDATE", "1", False), ("ACCEPT_EULA", "Y", False)],
)
def test_a_variable_that_writes_expected_results(reason, monkeypatch, name, value, rewrites):
    monkeypatch.setenv(name, value)
    assert reason(test_a=TEST) == f"{name} rewrites files that tests share" * rewrites


@pytest.mark.parametrize(
    "text",
    [
        # A hook of each test notes, the end writes.
        """
        import pytest
        RESULTS = []
        @pytest.hookimpl(hookwrapper=True)
        def pytest_runtest_makereport(item, call):
            report = (yield).get_result()
            RESULTS.append(report.outcome)
        def pytest_sessionfinish(session): open("results", "w").write(str(RESULTS))
        """,
        # As an attribute of what hooks are given.
        """
        def pytest_configure(config): config.seen = {}
        def pytest_runtest_setup(item): item.config.seen[item.name] = 1
        def pytest_terminal_summary(config): print(config.seen)
        """,
        # A number.
        """
        import pytest
        count = 0
        @pytest.fixture
        def visitor():
            global count
            count += 1
        def pytest_sessionfinish(): print(count)
        """,
        # In an object that is registered.
        """
        class Notes:
            def __init__(self): self.notes = []
            def pytest_runtest_call(self, item): self.notes.append(item.name)
            def pytest_sessionfinish(self): self.write()
            def write(self): print(self.notes)
        def pytest_configure(config): config.pluginmanager.register(Notes())
        """,
        # By a fixture.
        """
        import pytest
        @pytest.fixture(scope="session", autouse=True)
        def notes():
            found = []
            yield found
            with open("notes", "w") as file:
                file.writelines(found)
        """,
        # Filled by tests that import it.
        "RESULTS = []\ndef pytest_unconfigure(): print(RESULTS)\n",
        "import collections\nCALLS = collections.Counter(open=0)\ndef pytest_unconfigure(): print(CALLS)\n",
        # In an object of the suite.
        """
        class Leaks:
            def __init__(self): self.found = []
        leaks = Leaks()
        def pytest_sessionfinish(session): session.exitstatus = len(leaks.found)
        """,
        # In another module.
        "import routes\ndef pytest_sessionfinish(): print(routes.VISITED)\n",
        "import routes\ndef pytest_sessionfinish(): routes.show()\n",
        "from routes import show\ndef pytest_sessionfinish(): show()\n",
        # Imported by the hook itself.
        "def pytest_sessionfinish():\n    from routes import VISITED as seen\n    print(seen)\n",
        "def pytest_sessionfinish():\n    import routes\n    routes.show()\n",
        # In an object that is made when a test first asks for it.
        "from routes import get_log\ndef pytest_sessionfinish(): print(get_log())\n",
        "import routes\ndef pytest_sessionfinish(): print(routes.only_log())\n",
        # Made by the fixture of another file.
        "def pytest_sessionfinish(session): print(getattr(session.config, 'rows', []))\n",
        # With a first value from the class.
        """
        class Count:
            calls = 0
            def pytest_runtest_call(self): self.calls += 1
            def pytest_sessionfinish(self): print(self.calls)
        def pytest_configure(config): config.pluginmanager.register(Count())
        """,
        # With each test.
        """
        def pytest_runtest_makereport(item, call): setattr(item, "rep_" + call.when, call)
        def pytest_sessionfinish(session): print([item.rep_call for item in session.items])
        """,
        # Checked by a fixture.
        """
        import pytest
        @pytest.fixture(scope="session", autouse=True)
        def visited():
            found = set()
            yield found
            assert len(found) == 12
        """,
        "import pytest\n@pytest.fixture(scope='session', autouse=True)\ndef end(request): yield; print(request.session.testsfailed)\n",
        # Made by the first test.
        "def pytest_runtest_setup(item): item.session.last = 1\ndef pytest_sessionfinish(session): print(session.last)\n",
        """
        import pytest
        KEY = pytest.StashKey()
        def pytest_runtest_setup(item): item.config.stash.setdefault(KEY, []).append(item)
        def pytest_unconfigure(config): print(config.stash.get(KEY, []))
        """,
        # Filled by tests through the configuration, or a class.
        "def pytest_configure(config): config.notes = []\ndef pytest_unconfigure(config): print(config.notes)\n",
        """
        import pytest
        def pytest_configure(config): config.notes = []
        @pytest.fixture
        def notes(request): return request.config.notes
        def pytest_unconfigure(config): print(config.notes)
        """,
        "class Notes:\n    rows = []\ndef pytest_unconfigure(): print(Notes.rows)\n",
        "import pytest\ndef pytest_configure(): pytest.notes = []\ndef pytest_unconfigure(): print(pytest.notes)\n",
        # It leaves the decision to the controller, but sends it nothing.
        """
        SKIPPED = []
        def pytest_runtest_makereport(item): SKIPPED.append(item)
        def pytest_sessionfinish(session):
            if not hasattr(session.config, "workerinput") and SKIPPED: session.exitstatus = 1
        """,
        "def pytest_sessionfinish(session): print([item.user_properties for item in session.items])\n",
        "import atexit\nSEEN = []\natexit.register(lambda: print(SEEN))\n",
    ],
)
def test_what_hooks_gather_and_use_at_the_end(reason, text):
    found = reason(conftest=text, **BESIDE)
    assert "while tests run" in found or "when the last test is over" in found


@pytest.mark.parametrize(
    "text",
    [
        # Reports reach the template.
        """
        seen = []
        def pytest_runtest_logreport(report): seen.append(report.nodeid)
        def pytest_terminal_summary(terminalreporter): terminalreporter.write_line(str(seen))
        """,
        # Kept with the test, not for the end.
        """
        import pytest
        @pytest.hookimpl(hookwrapper=True)
        def pytest_runtest_makereport(item, call):
            report = (yield).get_result()
            setattr(item, "rep_" + report.when, report)
        def pytest_sessionfinish(session): print(len(session.items))
        """,
        # Begun before the tests, ended after them, and only read between.
        """
        import pytest
        SERVERS = {}
        def pytest_sessionstart(session): SERVERS["shop"] = "started"
        @pytest.fixture
        def shop(): return SERVERS["shop"]
        def pytest_sessionfinish(session): SERVERS.clear()
        """,
        # Cleans up.
        """
        import pytest
        @pytest.fixture(scope="session", autouse=True)
        def servers():
            started = []
            yield started
            for server in started:
                server.stop()
        """,
        # Settings are not filled by tests.
        "import routes\nPATHS = ['a']\ndef pytest_unconfigure(): print(PATHS, routes.BASE)\n",
        "def pytest_unconfigure():\n    from routes import BASE, get_settings\n    print(BASE, get_settings())\n",
        "def pytest_unconfigure(config): print(config.rootpath.name)\n",
        # Each worker cleans up its own.
        """
        STARTED = []
        def pytest_runtest_setup(item): STARTED.append(item)
        def pytest_sessionfinish(session): hasattr(session.config, "workerinput") and STARTED.clear()
        """,
        # Decides by reports, or only looks.
        "def pytest_terminal_summary(terminalreporter): [v[0].user_properties for _, v in terminalreporter.stats.items()]\n",
        "def pytest_sessionfinish(session, exitstatus): session.exitstatus = exitstatus % 5\n",
        "import threading\ndef pytest_sessionfinish(): print(threading.active_count())\n",
        "import sys\ndef pytest_sessionfinish(session): session.exitstatus = sum(n for n, _ in enumerate(sys.argv))\n",
        # Knows of workers.
        """
        RESULTS = []
        def pytest_runtest_setup(item): RESULTS.append(item.name)
        def pytest_sessionfinish(session):
            if hasattr(session.config, "workeroutput"):
                session.config.workeroutput["results"] = RESULTS
        """,
    ],
)
def test_what_works_in_several_processes_is_not_named(reason, text):
    assert reason(conftest=text, **BESIDE) == ""


@pytest.mark.parametrize(
    "found",
    [
        "threading.enumerate()[1:]",
        "multiprocessing.active_children()",
        "'wave' in sys.modules",
        "resource.getrusage(0).ru_maxrss > 9",
    ],
)
def test_an_end_that_judges_its_process(reason, found):
    conftest = f"import multiprocessing, sys, threading\ndef pytest_sessionfinish(session):\n    if {found}: session.exitstatus = 1\n"
    assert "may fail the run" in reason(conftest=conftest, test_a=TEST)


@pytest.mark.parametrize(
    ("code", "judges"),
    [
        ("def pytest_sessionfinish(): threading.active_count() > 1 and pytest.exit('leak', 1)", True),
        ("def pytest_sessionfinish(): assert threading.active_count() == 1", True),
        ("@pytest.fixture(scope='session', autouse=True)\ndef leaks():\n    yield\n    assert threading.active_count() == 1", True),
        ("@pytest.fixture(scope='session', autouse=True)\ndef leaks():\n    assert threading.active_count() == 1\n    yield", False),
        ("@pytest.fixture(autouse=True)\ndef leaks():\n    yield\n    assert threading.active_count() == 1", False),
        ("@pytest.fixture(scope='session', autouse=True)\ndef server(t):\n    yield\n    assert t.getbasetemp()", False),
    ],
)
def test_other_ways_to_judge_a_process(reason, code, judges):
    assert ("may fail the run" in reason(conftest=f"import pytest, threading\n{code}\n", test_a=TEST)) == judges


@pytest.mark.parametrize(("flags", "rewrites"), [({"create", "report"}, True), ({"report"}, False)])
def test_default_flags_of_inline_snapshot(reason, flags, rewrites):
    conftest = f"""
    import sys
    from types import SimpleNamespace as Space
    sys.modules["inline_snapshot._core._global_state"] = Space(state=lambda: Space(active=True, flags={flags}))
    """
    assert ("inline-snapshot" in reason(conftest=conftest, test_a=TEST)) == rewrites


def test_a_test_that_is_marked_to_run_after_all_others(reason):
    text = "import pytest\n@pytest.mark.order('last')\ndef test_0(): pass\n"
    files = {"pytest.ini": "[pytest]\nmarkers = order\n"}
    assert "before or after all" in reason(**files, test_a=text)


THREAD = "import threading, time\nthreading.Thread(target=time.sleep, args=(60,), daemon=True).start()\n"
PAIR = "def pytest_sessionstart(): pass\ndef pytest_sessionfinish(): pass\n"
OWN_DIRECTORY = THREAD + """import os, shutil, tempfile
def pytest_configure(config): config.home = tempfile.mkdtemp()
def pytest_unconfigure(config): """
LOCK = "import fcntl\nkept = open('taken', 'w+')\nfcntl.{}(kept, fcntl.LOCK_{})\n"


@pytest.mark.parametrize(
    ("why", "text"),
    [
        ("", THREAD),
        ("listens on port", "import socket\nkept = socket.create_server(('127.0.0.1', 0))\n"),
        ("locks taken", LOCK.format("lockf", "EX")),
        ("locks taken", THREAD + LOCK.format("flock", "EX")),
        ("", LOCK.format("flock", "EX")),
        ("", THREAD + LOCK.format("lockf", "SH")),
        ("ends", THREAD + "def pytest_sessionstart(): pass\ndef pytest_sessionfinish(): pass\n"),
        ("", "import multiprocessing\nkept = multiprocessing.Manager().list()\n"),
        ("", THREAD + "def pytest_configure(config): hasattr(config, 'workerinput')\n" + PAIR),
        ("", OWN_DIRECTORY + "shutil.rmtree(config.home)"),
        ("ends", OWN_DIRECTORY + "shutil.rmtree(config.home); shutil.rmtree('build', True)"),
        ("ends", OWN_DIRECTORY + "shutil.rmtree(config.home); os.system('true')"),
        ("", "def pytest_sessionstart(): pass\ndef pytest_sessionfinish(): pass\n"),
    ],
)
def test_what_a_session_has_where_forking_is_not_safe(reason, why, text):
    found = reason(conftest=text, test_a=TEST)
    assert why in found and bool(why) == bool(found)


def test_mocks_and_proxies_of_the_suite_do_no_harm(reason):
    text = """
    from unittest.mock import Mock
    class Unbound:
        def __getattr__(self, name): raise RuntimeError("outside of a request")
    def pytest_collection_finish(): globals().update(request=Unbound(), client=Mock())
    def pytest_unconfigure(): print(len([request, client]))
    """
    assert reason(conftest=text, test_a=TEST) == ""


@pytest.mark.parametrize(("end", "is_gathered"), [("os.shop = None", False), ("print(os.shop); os.shop = None", True)])
def test_an_end_that_only_resets_a_setting_gathers_nothing(reason, end, is_gathered):
    text = f"import os\ndef pytest_runtest_setup(): os.shop = 1\ndef pytest_unconfigure(): {end}"
    assert bool(reason(conftest=text, test_a=TEST)) == is_gathered


@pytest.mark.parametrize("more", ["", THREAD + "def pytest_configure(): pass"])
def test_with_n_each_worker_ends_with_its_part(suite, keeper, more):
    text = "SEEN = []\ndef pytest_runtest_setup(item): SEEN.append(item.name)\n"
    text += "def pytest_sessionfinish():\n    with open('seen', 'a') as file: print(*SEEN, file=file)\n"
    folder = suite(conftest=text + more, test_a=TEST + "def test_1(): pass")
    assert keeper.share("-n", "2", env={"MUSTER_SLOTS": "2"})[0] == 0
    assert sorted((folder / "seen").read_text().splitlines()) == ["", "test_0", "test_1"]


BENCHMARK = "def test_0(benchmark): assert benchmark.disabled and benchmark(int) == 0\n"


@pytest.mark.parametrize("arguments", ["", "-n2 --benchmark-json=times.json", "--benchmark-disable --benchmark-enable"])
def test_benchmarks_are_measured_in_one_process(suite, keeper, arguments):
    suite(test_a=BENCHMARK)
    keeper.load("-p", "benchmark", *arguments.split())
    assert "add -- --benchmark-disable" in keeper.said("header")["one_process"]


@pytest.mark.parametrize("option", ["-n2", "--benchmark-disable"])
def test_benchmarks_are_plain_tests_in_workers(suite, keeper, option):
    suite(test_a=BENCHMARK, test_b=BENCHMARK)
    assert keeper.share("-p", "benchmark", option, env={"MUSTER_SLOTS": "2"})[0] == 0
    assert [result["outcome"] for result in keeper.results.values()] == ["passed"] * 2


@pytest.mark.parametrize(
    ("begin", "action", "name"),
    [
        ("@pytest.fixture(autouse=True)\ndef stop(request):", "pytest.skip()", "stop"),
        ("def pytest_runtest_setup(item, request=None):", "pytest.xfail()", "pytest_runtest_setup"),
        ("@pytest.fixture(autouse=True)\ndef screenshot(request):", "print()", ""),
    ],
)
def test_skipping_after_any_failure(reason, begin, action, name):
    found = reason(conftest=f"import pytest\n{begin}\n    if request.session.testsfailed: {action}\n", test_a=TEST)
    assert found == (name and f"{name} in conftest.py skips tests after a failure of any other")


@pytest.mark.parametrize(
    ("own", "warns", "fixture", "is_reason"),
    [("", False, "snapshot", True), ("add_worker_report=1", False, "snapshot", False), ("", True, "snapshot", False), ("", False, "", False)],
)
def test_syrupy_that_does_not_join_workers(reason, own, warns, fixture, is_reason):
    conftest = (
        "import types\ndef pytest_configure(config):\n"
        f"    config._syrupy, config.option.warn_unused_snapshots = types.SimpleNamespace({own}), {warns}\n"
    )
    assert ("syrupy before 5.5" in reason(conftest=conftest, test_a=f"def test_0({fixture}): pass\n")) == is_reason
