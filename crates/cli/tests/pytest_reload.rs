//! A pytest suite is loaded again after one of its processes was killed, and its tests still get pytest's results.

use crate::support::suite::Suite;
use crate::support::{Done, Running, until};
use rustix::process::{Pid, Signal, kill_process};

/// `/proc/self` gives the process id without making muster load the suite in each slot.
const KILLS_THE_LOADER: &str = "\
import contextlib, os, select, pytest

with open('loads', 'a') as file: print(os.readlink('/proc/self'), file=file)

@pytest.fixture(autouse=True)
def first_loader_is_dead():
    with open('loads') as file: pid = int(file.readline())
    with contextlib.suppress(ProcessLookupError):
        handle = os.pidfd_open(pid)
        os.kill(pid, 9)
        select.select([handle], [], [])
";

const OF_ALL_KINDS: &str = "\
import os, pytest

@pytest.mark.parametrize('n', range(30))
def test_each(n): assert n != 20

def test_needs_a_second_process(): os._exit(1)
";

#[test]
fn killed_loader_costs_no_test_its_result() {
    for more in [&[][..], &["--no-fork"]] {
        let files = [("conftest.py", KILLS_THE_LOADER), ("test_a.py", OF_ALL_KINDS)];
        let Some(suite) = Suite::new(&files) else { return };
        let done = suite.muster(&[&["--slots", "2"], more].concat());
        done.says("31 selected = 29 passed + 1 failed + 1 crashed").says("pytest was killed by SIGKILL");
    }
}

#[test]
fn killed_loader_leaves_the_run_incomplete() {
    let tests = "def test_1(): pass\ndef test_2(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", KILLS_THE_LOADER), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "2"]).exits(3).says("2 selected = 2 passed").says("final reports may be missing");
}

const FILLS: &str = "\
import pytest, shop
pytestmark = pytest.mark.xdist_group('all')

def test_fills(): shop.add('a')
";

const WAITS: &str = "\
import os, pytest, shop
pytestmark = pytest.mark.xdist_group('all')

def test_first(): shop.first()

def test_waits():
    if not os.path.exists('pid'):
        with open('pid.new', 'w') as file: file.write(str(os.getpid()))
        os.rename('pid.new', 'pid')
        open('gate').read()
";

const NEEDS: &str = "\
def test_needs_its_file(): assert shop.has('b')
def test_needs_another_file(): assert shop.has('a')
def test_fails(): assert shop.has('c')
";

const SHOP: (&str, &str) =
    ("shop.py", "items = set()\nadd, has = items.add, items.__contains__\ndef first(): add('b')\n");

fn failed(suite: &Suite) -> Vec<String> {
    let is_green = |result: &str| ["passed", "flaky"].contains(&result);
    suite.tasks().into_iter().filter(|(_, task)| !is_green(&task.result)).map(|(name, _)| name).collect()
}

fn dependent_suite() -> Option<Suite> {
    Suite::new(&[SHOP, ("test_a.py", FILLS), ("test_b.py", &format!("{WAITS}{NEEDS}"))])
}

fn run_to_the_gate(suite: &Suite, options: &[&str]) -> Running {
    suite.sandbox.fifo("gate");
    let muster = suite.start("run", options);
    until(|| suite.sandbox.path("pid").exists(), || muster.stdout() + &muster.stderr());
    // Tests begin before the list is known to be complete, and until then `attach` waits for more.
    until(|| suite.sandbox.json("runs --output json")[0]["sealed"] == true, || muster.stdout());
    muster
}

#[test]
fn resumed_run_repeats_what_a_test_needs() {
    for slots in ["1", "2"] {
        let Some(suite) = dependent_suite() else { return };
        run_to_the_gate(&suite, &["--slots", slots]).kill();
        suite.sandbox.run("attach last").exits(1);
        assert_eq!(failed(&suite), ["test_b.py::test_fails"], "--slots {slots}");
    }
}

/// With two slots the failures come before the kill, and wait for their check. With one they come after it.
#[test]
fn resumed_run_keeps_failures_that_would_not_recur() {
    let tests = "\
import os, shop
def test_spoils(): shop.add('x')
def test_spoiled(): assert not shop.has('x')
def test_snapshot(): assert os.path.exists('golden') or open('golden', 'w').close()
def test_last(): os.makedirs('reached', exist_ok=True)
";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[SHOP, ("test_a.py", WAITS), ("test_b.py", tests)]) else { return };
        let muster = run_to_the_gate(&suite, &["--slots", slots, "--group-by", "file"]);
        until(|| slots == "1" || suite.sandbox.path("reached").exists(), || muster.stdout());
        muster.kill();
        suite.sandbox.run("attach last").exits(1);
        assert_eq!(failed(&suite), ["test_b.py::test_snapshot", "test_b.py::test_spoiled"], "--slots {slots}");
    }
}

#[test]
fn new_process_repeats_what_a_test_needs() {
    for slots in ["1", "2"] {
        let Some(suite) = dependent_suite() else { return };
        let muster = run_to_the_gate(&suite, &["--slots", slots]);
        let pid = suite.sandbox.read("pid").parse().ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, Signal::KILL).expect("it waits for the gate");
        muster.wait().exits(1);
        assert_eq!(failed(&suite), ["test_b.py::test_fails"], "--slots {slots}");
    }
}

/// Each step skips itself without the one before, as with pytest-dependency.
const STEPS: &str = "\
import os, pytest, shop
def step(number):
    if number > 1 and not shop.has(number - 1): pytest.skip('the last step is missing')
    if os.path.exists(f'kill{number}'):
        os.remove(f'kill{number}')
        os.kill(os.getpid(), 9)
    shop.add(number)

class TestSteps:
    def test_1(self): step(1)
    def test_2(self): step(2)
    def test_3(self): step(3)
    def test_4(self): step(4); assert 'it' == 'broken'
    def test_never(self): pytest.skip('always')
";

#[test]
fn test_is_not_skipped_for_what_a_kill_has_taken() {
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[SHOP, ("test_a.py", STEPS), ("kill2", "")]) else { return };
        let done = suite.muster(&["--slots", slots]).exits(1);
        done.says("5 selected = 2 passed + 1 flaky + 1 skipped + 1 failed").does_not_say("failed in another order");
    }
}

#[test]
fn rerun_checks_a_skip() {
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[SHOP, ("test_a.py", STEPS)]) else { return };
        suite.muster(&["--slots", slots]).exits(1);
        suite.sandbox.run(&format!("rerun last --failed --slots {slots}")).exits(1).says("0 passed + 1 failed");
    }
}

#[test]
fn check_survives_a_test_that_is_always_killed() {
    let tests = "import os, pytest\nclass TestAll:\n    def test_1(self): pass\n    \
                 def test_2(self): os.kill(os.getpid(), 9)\n    def test_3(self): pytest.skip()\n    \
                 def test_4(self): assert False\n";
    for slots in ["1", "2"] {
        let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", slots]).exits(1).says("4 selected = 1 passed + 1 skipped + 1 failed + 1 crashed");
    }
}

#[test]
fn one_slot_repeats_no_crash_and_checks_once() {
    let tests = "\
import os, pytest, shop

def test_fills():
    shop.add('a')
    with open('fills', 'a') as file: print('ran', file=file)

def test_crashes(): os._exit(1)
def test_needs(): assert shop.has('a')

@pytest.mark.parametrize('n', range(5))
def test_fails(n): assert shop.has('b')
";
    let Some(suite) = Suite::new(&[SHOP, ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "1"]).exits(1).says("8 selected = 2 passed + 5 failed + 1 crashed");
    assert_eq!(suite.sandbox.lines("fills").len(), 2);
}

#[test]
fn end_of_a_replaced_process_does_not_count() {
    let conftest = "def pytest_sessionfinish(session): session.exitstatus = 7 if session.testsfailed else 0\n";
    let tests = "\
import os, shop

def test_fills(): shop.add('a')

def test_dies_once():
    if not os.path.exists('died'):
        open('died', 'w').close()
        os._exit(1)

def test_needs(): assert shop.has('a')
";
    // With its failure in pytest's cache, the next process would list the tests in another way.
    for option in ["-q", "--ff", "--lf"] {
        let Some(suite) = Suite::new(&[SHOP, ("conftest.py", conftest), ("test_a.py", tests)]) else { return };
        suite.muster(&["--slots", "1", "--", option]).exits(0).says("3 selected = 2 passed + 1 flaky");
    }
}

const COVERED: (&str, &str) = ("shop.py", "def first():\n    pass\ndef last():\n    pass\n");

/// Kills muster during the second of three tests, and resumes the run.
fn resumed(conftest: &str, options: &[&str], slots: &str) -> Option<(Suite, Done)> {
    let tests = format!("{WAITS}def test_last(): shop.last()\n");
    let suite = Suite::new(&[COVERED, ("conftest.py", conftest), ("test_a.py", &tests)])?;
    run_to_the_gate(&suite, &[&["--slots", slots, "--"], options].concat()).kill();
    let done = suite.sandbox.run("attach last");
    Some((suite, done))
}

#[test]
fn attach_waits_for_the_end_of_pytest() {
    let conftest = "def pytest_sessionfinish(session): session.exitstatus = 1\n";
    for slots in ["1", "2"] {
        let Some((_, done)) = resumed(conftest, &[], slots) else { return };
        done.exits(3).says("3 selected = 3 passed").says("pytest failed after its last test");
    }
}

#[test]
fn resumed_run_checks_the_limit_of_coverage() {
    for (limit, code) in [("--cov-fail-under=70", 0), ("--cov-fail-under=100", 3)] {
        let Some((suite, done)) = resumed("", &["--cov=shop", limit], "2") else { return };
        for done in [done, suite.sandbox.run("attach last")] {
            done.exits(code).says("Total coverage: 75.00%").says("may lack some tests");
        }
    }
}

#[test]
fn run_killed_before_its_coverage_is_not_green() {
    let conftest = "\
def pytest_sessionfinish():
    open('pid', 'w').close()
    open('gate').read()
";
    let tests = "import shop\ndef test_a(): shop.first()\n";
    let Some(suite) = Suite::new(&[COVERED, ("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    run_to_the_gate(&suite, &["--", "--cov=shop", "--cov-fail-under=100"]).kill();
    suite.sandbox.run("attach last").exits(3).says("1 selected = 1 passed");
}

#[test]
fn coverage_lost_in_a_crash_is_named() {
    let tests = "\
import os, pytest, shop
pytestmark = pytest.mark.xdist_group('all')

def test_a(): shop.first()

def test_dies_once():
    if not os.path.exists('died'):
        open('died', 'w').close()
        os._exit(1)
";
    let Some(suite) = Suite::new(&[COVERED, ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "1", "--", "--cov=shop", "--cov-fail-under=75"]).exits(3).says("may lack some tests");
}

#[test]
fn failed_end_after_a_crash_is_incomplete() {
    let conftest = "ran = []\ndef pytest_runtest_call(item): ran.append(item)\n\
                    def pytest_sessionfinish(session): session.exitstatus = int(len(ran) < 2)\n";
    let tests = "import os\ndef test_a(): pass\ndef test_dies_once():\n    \
                 if not os.path.exists('died'): os.mkdir('died'); os.kill(os.getpid(), 9)\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", tests)]) else { return };
    suite.muster(&["--slots", "1"]).exits(3).says("1 passed + 1 flaky").says("it did not see all tests");
}

#[test]
fn runner_killed_outside_a_test_is_no_failure() {
    let conftest = "import os\ndef pytest_sessionfinish(session):\n    \
                    if hasattr(session.config, 'workerinput'): os.kill(os.getpid(), 9)\n";
    let text = "def test_a(): pass\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", text)]) else { return };
    let done = suite.muster(&["--slots", "2", "--", "-n", "2"]).exits(3);
    done.says("2 selected = 2 passed").says("pytest was killed by SIGKILL");
}

#[test]
fn runner_killed_before_it_connects_holds_up_nothing() {
    // `os.register_at_fork` would keep muster from forking.
    let conftest = "\
import os, posix
forks = []
def in_child():
    forks.append(1)
    if len(forks) == 2 and not os.path.exists('died'):
        open('died', 'w').close()
        os.kill(os.getpid(), 9)
posix.register_at_fork(after_in_child=in_child)
";
    let text = "def test_a(): pass\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("2 selected = 2 passed");
    assert!(suite.sandbox.path("died").exists());
}

#[test]
fn loader_killed_right_after_its_listing_is_replaced() {
    let conftest = "import os\ndef pytest_xdist_setupnodes():\n    \
                    if not os.path.exists('died'): os.mkdir('died'); os.kill(os.getpid(), 9)\n";
    let text = "def test_a(): pass\ndef test_b(): pass\n";
    let Some(suite) = Suite::new(&[("conftest.py", conftest), ("test_a.py", text)]) else { return };
    suite.muster(&["--slots", "2"]).exits(3).says("2 selected = 2 passed").says("pytest was killed by SIGKILL");
}

#[test]
fn keeper_killed_while_listing_is_no_failed_start() {
    let text = "import os, signal\nos.kill(os.getppid(), 9)\nsignal.pause()\n";
    let Some(suite) = Suite::new(&[("test_a.py", text)]) else { return };
    suite.muster(&[]).exits(5).says("ended before it had listed all tests");
}
