//! Runs that `-x` or `--maxfail` ends while another slot has a test that pytest would never have begun.

use crate::support::suite::Suite;

const WAITS: &str = "\
import os, select, signal, time, unittest, pytest

def note(name):
    with open(name.encode(), 'a') as file: print(file=file)

def wait_for(name):
    while not os.path.exists(name.encode()): select.select([], [], [], 0.01)
";
const FAILS: &str = "\
from waits import *

@pytest.mark.parametrize('number', range(FAILURES))
def test_fails(number):
    wait_for('begun')
    note('failed')
    assert False
";

fn suite(failures: u32, later: &str) -> Option<Suite> {
    let (fails, later) = (FAILS.replace("FAILURES", &failures.to_string()), format!("from waits import *\n{later}"));
    Suite::new(&[("waits.py", WAITS), ("test_a.py", &fails), ("test_b.py", &later)])
}

#[test]
fn later_test_is_interrupted_and_torn_down() {
    let later = "\
@pytest.fixture(scope='session')
def server():
    yield
    note('stopped')

def test_hangs(server):
    note('begun')
    time.sleep(3600)
";
    for options in [&["--", "-x"][..], &["--fail-fast", "--no-fork"]] {
        let Some(suite) = suite(1, later) else { return };
        suite
            .muster(&[&["--slots", "2"], options].concat())
            .exits(1)
            .says("2 selected = 0 passed + 1 failed + 1 cancelled");
        assert_eq!([suite.sandbox.lines("begun").len(), suite.sandbox.lines("stopped").len()], [1, 1]);
    }
}

#[test]
fn setup_is_not_interrupted() {
    let later = "\
class TestSlow(unittest.TestCase):
    def setUp(self):
        note('begun')
        # Until muster asks to interrupt the test.
        signal.pause()
        note('ready')

    def tearDown(self):
        note('stopped')

    def test_hangs(self):
        time.sleep(3600)
";
    let Some(suite) = suite(1, later) else { return };
    suite.muster(&["--slots", "2", "--", "-x"]).exits(1).says("2 selected = 0 passed + 1 failed + 1 cancelled");
    assert_eq!([suite.sandbox.lines("ready").len(), suite.sandbox.lines("stopped").len()], [1, 1]);
}

#[test]
fn overdue_setup_is_interrupted() {
    let later = "\
@pytest.fixture
def client(pytestconfig):
    pytestconfig.pluginmanager.get_plugin('muster').runner.limit.overdue_at = 0
    yield
    note('stopped')

@pytest.fixture
def server(client):
    note('begun')
    time.sleep(3600)

def test_hangs(server): pass
";
    let Some(suite) = suite(1, later) else { return };
    suite.muster(&["--slots", "2", "--", "-x"]).exits(1).says("2 selected = 0 passed + 1 failed + 1 cancelled");
    assert_eq!(suite.sandbox.lines("stopped").len(), 1);
}

#[test]
fn caught_interruption_is_no_failure() {
    let later = "\
def test_hangs():
    try:
        note('begun')
        time.sleep(3600)
    except BaseException:
        note('caught')
    try:
        time.sleep(3600)
    except KeyboardInterrupt:
        assert False
";
    let Some(suite) = suite(2, later) else { return };
    let done = suite.muster(&["--slots", "2", "--group-by", "file", "--", "--maxfail=2"]);
    done.exits(1).says("3 selected = 0 passed + 2 failed + 1 cancelled");
    assert_eq!(suite.sandbox.lines("caught").len(), 1);
}

#[test]
fn later_failure_is_not_reported() {
    let later = "\
@pytest.fixture
def late():
    note('begun')
    # Until muster asks to interrupt the test. The first failure counts by then.
    signal.pause()
    assert False

def test_fails_too(late): pass
";
    let Some(suite) = suite(1, later) else { return };
    suite.muster(&["--slots", "2", "--", "-x"]).exits(1).says("2 selected = 0 passed + 1 failed + 1 cancelled");
}

/// The first test fails like one whose server is down. With `once`, it passes its check.
fn with_collision(once: bool) -> Option<Suite> {
    let first = format!(
        "from waits import *\n\
         def test_connects():\n    \
             wait_for('begun')\n    \
             if {} and os.path.exists(b'stopped'): return\n    \
             raise ConnectionRefusedError(111, 'no server')\n",
        u8::from(once)
    );
    let later = "\
from waits import *

@pytest.fixture
def client():
    yield
    note('stopped')

def test_hangs_once(client):
    note('begun')
    os.path.exists(b'stopped') or time.sleep(3600)
";
    Suite::new(&[("waits.py", WAITS), ("test_a.py", &first), ("test_b.py", later)])
}

#[test]
fn check_of_a_collision_interrupts_a_test() {
    let Some(suite) = with_collision(false) else { return };
    suite.muster(&["--slots", "2", "--", "-x"]).exits(1).says("2 selected = 0 passed + 1 failed + 1 cancelled");
    assert_eq!(suite.sandbox.lines("stopped").len(), 1);
}

#[test]
fn interrupted_test_runs_after_a_passed_check() {
    let Some(suite) = with_collision(true) else { return };
    suite.muster(&["--slots", "2", "--", "-x"]).exits(0).says("2 selected = 2 passed");
    assert_eq!(suite.sandbox.lines("begun").len(), 2);
}

#[test]
fn earlier_test_finishes() {
    let earlier = "\
from waits import *

def test_slow():
    note('begun')
    wait_for('failed')
    # Longer than muster waits before it interrupts a test.
    time.sleep(2)
";
    let fails = FAILS.replace("FAILURES", "1");
    let Some(suite) = Suite::new(&[("waits.py", WAITS), ("test_a.py", earlier), ("test_b.py", &fails)]) else { return };
    suite.muster(&["--slots", "2", "--independent", "--", "-x"]).exits(1).says("2 selected = 1 passed + 1 failed");
}

#[test]
fn later_failure_gets_no_check() {
    let later = "\
def test_fails_too():
    note('failed too')
    raise ConnectionRefusedError(111, 'no server')

def test_last():
    note('begun')
";
    let Some(suite) = suite(1, later) else { return };
    let done = suite.muster(&["--slots", "2", "--group-by", "file", "--", "-x"]).exits(1);
    done.says("+ 1 failed + ").does_not_say("test_fails_too");
    assert_eq!(suite.sandbox.lines("failed too").len(), 1);
}
