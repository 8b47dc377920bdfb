//! pytest suites that each slot loads by itself, and those that cannot be loaded twice.

use crate::support::suite::Suite;
use crate::support::until;

const TESTS: &str = "\
import pytest

@pytest.mark.parametrize('n', range(12))
def test_each(n): assert n != 7
";
const COUNTS: &str = "12 selected = 11 passed + 1 failed";
const THREAD: &str = "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n";
const ONE_PROCESS: &str = "tests stayed in one process, because another one could not load the suite";

#[test]
fn no_fork_runs_tests_where_they_were_loaded() {
    // `os.getpid()` alone would keep muster from forking.
    let tests = "\
import os, pytest
LOADER = os.readlink('/proc/self')

@pytest.mark.parametrize('n', range(8))
def test_each(n): assert os.readlink('/proc/self') == LOADER and 'MUSTER_NO_FORK' not in os.environ
";
    for (options, code) in [(&["--no-fork"][..], 0), (&[], 1)] {
        let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
        suite.muster(&[&["--slots", "2"], options].concat()).exits(code).does_not_say("by itself");
    }
}

#[test]
fn table_made_while_loading_is_made_once() {
    let conftest = "\
import sqlite3
database = sqlite3.connect('shop.db')
database.execute('create table orders(id)')
";
    for slots in ["2", "8"] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", TESTS)]) else { return };
        let done = suite.muster(&["--slots", slots, "--independent"]).exits(1).says(COUNTS).does_not_say("RETRY");
        done.says(ONE_PROCESS).says("table orders already exists");
    }
}

#[test]
fn module_that_loads_once_keeps_its_reports() {
    let module = "import os\nos.mkdir('work')\ndef test_a(): pass\ndef test_b(): pass\n";
    let conftest = "\
def pytest_terminal_summary(terminalreporter):
    terminalreporter.line(f'pytest saw {len(terminalreporter.stats[\"passed\"])} pass')
";
    for option in ["-q", "--continue-on-collection-errors"] {
        let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", module)]) else { return };
        let done = suite.muster(&["--slots", "2", "--no-fork", "--", option]).exits(0).says("2 selected = 2 passed");
        done.says(ONE_PROCESS).says("FileExistsError").says("pytest saw 2 pass");
    }
}

#[test]
fn failed_load_leaves_the_first_one_intact() {
    let conftest = "import atexit, os\natexit.register(os.rmdir, 'work')\nos.mkdir('work')\n";
    let tests = "import os\ndef test_a(): assert os.path.isdir('work')\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2", "--no-fork"]).exits(0).says("2 selected = 2 passed");
    assert!(!suite.sandbox.path("work").exists());
}

#[test]
fn tests_that_a_second_load_lacks_still_run() {
    let module = "\
import os, pytest
if os.path.exists('work'): pytest.skip('in use', allow_module_level=True)
os.mkdir('work')
def test_a(): pass
def test_b(): pass
";
    let Some(suite) = Suite::new(&[("test_a.py", module)]) else { return };
    let done = suite.muster(&["--slots", "2", "--no-fork"]).exits(0).says("2 selected = 2 passed");
    done.says(ONE_PROCESS).says("test_a.py::test_a is missing there");
}

#[test]
fn one_runner_that_loads_the_suite_is_enough() {
    // The first runner waits for the second, so that both try.
    let conftest = "\
import os, pytest
if 'PYTEST_XDIST_WORKER' in os.environ:
    try: os.mkdir('taken')
    except FileExistsError:
        open('gate', 'w').close()
        raise
    open('gate').read()
";
    let tests = TESTS.replace("n != 7", "n >= 0");
    let files = [("conftest.py", conftest), ("test_a.py", &tests), ("test_b.py", &tests)];
    let Some(suite) = Suite::new(&files) else { return };
    suite.sandbox.fifo("gate");
    suite.muster(&["--slots", "2"]).exits(0).says("24 selected = 24 passed");
}

#[test]
fn lock_taken_while_loading_holds_nobody_up() {
    let conftest = format!("{THREAD}import fcntl\nkept = open('lock', 'w')\nfcntl.flock(kept, fcntl.LOCK_EX)\n");
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", TESTS)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says(COUNTS).says("the suite locks lock while it is loaded");
}

#[test]
fn load_error_counts_first_for_exit_first() {
    let files = [("test_a.py", "def test_a(): open('ran', 'w').close()"), ("test_b.py", "import nothing_like_it")];
    let Some(suite) = Suite::new(&files) else { return };
    suite
        .muster(&["--slots", "1", "--", "-x", "--continue-on-collection-errors"])
        .exits(1)
        .says("1 failed + 1 cancelled");
    assert!(!suite.sandbox.path("ran").exists());
}

#[test]
fn report_of_a_load_error_has_the_skipped_modules() {
    let skipped = "import pytest\npytest.importorskip('nothing_like_it')";
    let files = [("test_a.py", skipped), ("test_b.py", "import nothing_like_it"), ("test_c.py", TESTS)];
    let Some(suite) = Suite::new(&files) else { return };
    assert_eq!(suite.pytest(&["--junitxml", "plain.xml"]), Some(2));
    suite.muster(&["--junit", "ours.xml"]).exits(2).says("1 part of the suite could not be loaded");
    assert_eq!(suite.junit("plain.xml").len(), 2);
    assert_eq!(suite.junit("ours.xml"), suite.junit("plain.xml"));
}

/// Each worker has a directory while its session lasts. The controller collects only when two of them exist.
const OF_WORKERS: &str = "\
import os, select, sys, pytest
WORKER = os.environ.get('PYTEST_XDIST_WORKER')
with open('loads', 'a') as file: print(WORKER, file=file)

def pytest_configure(config):
    if WORKER: os.mkdir(WORKER); config.add_cleanup(lambda: os.rmdir(WORKER))

def pytest_configure_node(node): node.workerinput['given'] = node.workerinput['workerid']

def pytest_collection_modifyitems(config):
    assert config.option.dist == 'no' and (not WORKER or config.workerinput['given'] == WORKER)
    while not (WORKER or os.path.isdir('gw0') and os.path.isdir('gw1')): select.select([], [], [], 0.01)
";

#[track_caller]
fn assert_two_workers_have_ended(suite: &Suite) {
    let mut loads = suite.sandbox.lines("loads");
    loads.sort();
    assert_eq!(loads, ["None", "gw0", "gw1"]);
    assert!(!suite.sandbox.path("gw0").exists() && !suite.sandbox.path("gw1").exists());
}

#[test]
fn with_n_all_processes_load_side_by_side() {
    let passing = TESTS.replace("!= 7", "< 12");
    let cases = [
        (passing.as_str(), 0, "12 selected = 12 passed"),
        ("def test_a(): pass", 0, "1 selected"),
        ("", 4, "no tests"),
    ];
    for (tests, code, said) in cases {
        let Some(suite) = Suite::new(&[("conftest.py", OF_WORKERS), ("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", "4", "--", "-n", "4", "--maxprocesses", "2"]).exits(code).says(said);
        assert_two_workers_have_ended(&suite);
    }
}

#[test]
fn with_n_a_thread_or_a_connection_starts_all_loads() {
    let waiting = "import os, select\n\
        def pytest_collection_modifyitems():\n    open(f'loaded{os.urandom(8).hex()}', 'w').close()\n    \
        while sum(name.startswith('loaded') for name in os.listdir()) < 3: select.select([], [], [], 0.01)\n";
    for (begin, said) in [(THREAD, "threads were"), ("import socket\nENDS = socket.socketpair()\n", "a connection")] {
        let conftest = format!("{begin}{waiting}");
        let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", TESTS)]) else { return };
        suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(1).says(COUNTS).says(said);
    }
}

#[test]
fn slow_second_load_names_its_cure() {
    let conftest =
        format!("{THREAD}def pytest_configure(config): config.pluginmanager.get_plugin('muster').began -= 600\n");
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", TESTS)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says("-- -n auto can save up to 6");
}

#[test]
fn error_at_the_end_of_an_idle_runner_counts() {
    let conftest = format!("{OF_WORKERS}def pytest_sessionfinish():\n    assert WORKER != 'gw1', 'cannot drop shop'\n");
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", "def test_a(): pass")]) else { return };
    suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(1).says("1 selected = 1 passed").says("cannot drop shop");
}

#[test]
fn suite_that_needs_one_process_still_gets_it() {
    let tests = "import os, pytest\ndef test_a(): pass\n@pytest.mark.order('last')\n\
                 def test_b(): assert 'PYTEST_XDIST_WORKER' not in os.environ\n";
    let Some(suite) = Suite::new(&[("conftest.py", OF_WORKERS), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(0).says("2 selected = 2 passed").says("one process");
}

#[test]
fn own_loop_runs_each_test_once() {
    let own_loop = "def pytest_runtestloop(session):\n    \
        for item in session.items: item.ihook.pytest_runtest_protocol(item=item, nextitem=None)\n    return True\n";
    let tests = "def test_a():\n    with open('ran', 'a') as file: print('a', file=file)\n\
                 def test_b(): pass\n";
    // The controller goes on only after both workers have collected.
    let conftest = OF_WORKERS.replace("os.mkdir(WORKER); ", "") + "    if WORKER: os.mkdir(WORKER)\n" + own_loop;
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(0).says("2 selected = 2 passed");
    assert_eq!(suite.sandbox.lines("ran"), ["a"]);
}

#[test]
fn runner_that_dies_while_loading_is_replaced() {
    let tests = format!(
        "import os\nif os.path.exists('dies') and os.getenv('PYTEST_XDIST_WORKER') == 'gw0':\n    \
        os.remove('dies'); os.rmdir('gw0'); os._exit(3)\n{TESTS}"
    );
    let conftest = OF_WORKERS.replace("os.path.isdir('gw0') and", "not os.path.exists('dies') and");
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", &tests), ("dies", "")]) else { return };
    suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(1).says(COUNTS);
}

#[test]
fn killed_first_process_waits_for_no_other() {
    let conftest = format!("{OF_WORKERS}    select.select([], [], []) if WORKER else os.kill(os.getpid(), 9)\n");
    let Some(suite) = Suite::new(&[("conftest.py", &conftest), ("test_a.py", TESTS)]) else { return };
    suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(5).says("killed by SIGKILL");
}

#[test]
fn without_n_the_first_load_is_alone() {
    let conftest = "import os\nos.getenv('PYTEST_XDIST_WORKER')\nwith open('loads', 'a') as file: print('begins', file=file)\n\
        def pytest_collection_finish():\n    with open('loads', 'a') as file: print('ends', file=file)\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", TESTS)]) else { return };
    suite.muster(&["--slots", "2"]).exits(1).says(COUNTS);
    assert_eq!(suite.sandbox.lines("loads")[..2], ["begins", "ends"]);
}

/// With `-n`, the runners begin before the first process has loaded the suite.
#[test]
fn cancel_stops_runners_that_are_loading() {
    let hangs = "import os\nif 'PYTEST_XDIST_WORKER' in os.environ:\n    open('loading', 'w').close()\n    threading.Event().wait()\n";
    for words in [&[][..], &["--", "-n", "2"]] {
        let Some(suite) = Suite::new(&[("conftest.py", &format!("{THREAD}{hangs}")), ("test_a.py", TESTS)]) else {
            return;
        };
        let run = suite.start("run", &[&["--slots", "2", "--run-id", "slow"], words].concat());
        let is_leased = || suite.sandbox.run("tasks slow --state running").stdout.contains("test_each");
        until(|| suite.sandbox.path("loading").exists() && is_leased(), || run.stdout());
        suite.sandbox.run("cancel slow").exits(0);
        run.wait().exits(130).says("12 selected = 0 passed + 12 cancelled").does_not_say("between two tests");
    }
}
