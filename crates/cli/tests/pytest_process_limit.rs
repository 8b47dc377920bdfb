//! The number of processes that the options and hooks of pytest-xdist ask for.

use std::collections::BTreeSet;

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;

/// Each process has a database to itself, and there are two.
const TWO_DATABASES: &str = "\
import fcntl, os, pytest
@pytest.fixture(scope='session', autouse=True)
def database(worker_id):
    with open('workers', 'a', buffering=1) as log, open(worker_id, 'w') as own:
        try: fcntl.flock(own, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError: log.write('in use\\n')
        log.write(f\"{worker_id} of {os.getenv('PYTEST_XDIST_WORKER_COUNT')}\\n\")
        yield
";
const TESTS: &str = "\
import os, pytest
@pytest.mark.parametrize('number', range(40))
def test_step(number):
    if number == 30 and os.path.exists('crashes'): os._exit(1)
    assert number != 35
";

fn suite(more: &str) -> Option<Suite> {
    Suite::new(&[("test_a.py", TESTS), ("test_b.py", TESTS), ("conftest.py", &format!("{TWO_DATABASES}{more}"))])
}

#[track_caller]
fn assert_workers(suite: &Suite, count: usize) {
    let allowed: BTreeSet<String> = (0..count).map(|number| format!("gw{number} of {count}")).collect();
    let seen = BTreeSet::from_iter(suite.sandbox.lines("workers"));
    assert!(!seen.is_empty() && seen.is_subset(&allowed), "{seen:?}");
}

#[test]
fn limit_holds_through_crashes_and_checks() {
    for mode in ["--retries=0", "--retries=1", "--no-fork"] {
        let Some(suite) = suite("") else { return };
        suite.sandbox.write("crashes", "");
        let done = suite.muster(&["--slots=5", mode, "--", "-n", "auto", "--maxprocesses=2"]);
        done.exits(1).says("76 passed + 2 failed + 2 crashed").says("tests run in 2 processes");
        assert_workers(&suite, 2);
    }
}

#[test]
fn limit_holds_on_a_worker() {
    let Some(suite) = suite("") else { return };
    let nodes = Nodes::start(&suite.sandbox, 1);
    let _worker = nodes.worker(&suite.sandbox, "w1", "--slots 5");
    let line = nodes.line("run");
    let more = ["--workspace=none", "test_a.py", "test_b.py", "--", "--maxprocesses=2"];
    let words: Vec<&str> = line.split_whitespace().filter(|word| *word != "run").chain(more).collect();
    suite.muster(&words).exits(1).says("78 passed + 2 failed");
    assert_workers(&suite, 2);
}

#[test]
fn n_counts_unless_slots_are_given() {
    let many = std::thread::available_parallelism().map_or(1, usize::from) + 1;
    for (wanted, option, expected) in [(2, "--retries=0", 2), (many, "--retries=0", many), (2, "--slots=3", 3)] {
        let Some(suite) = suite("") else { return };
        suite.sandbox.write("pytest.ini", format!("[pytest]\naddopts = -n {wanted}"));
        let says_so = suite.muster(&[option]).exits(1).stdout.contains("-n 2 is ignored");
        assert_eq!(says_so, wanted != expected);
        suite.sandbox.run(if says_so { "rerun last --slots=3" } else { "rerun last" }).exits(1);
        assert_workers(&suite, expected);
    }
}

#[test]
fn hook_decides_what_auto_means() {
    let hook = "def pytest_xdist_auto_num_workers(config): return {'auto': 0}[config.option.numprocesses]";
    let Some(suite) = suite(hook) else { return };
    suite.muster(&["--", "-n", "auto"]).exits(1).says("one process: pytest_xdist_auto_num_workers returned 0");
    assert_eq!(suite.sandbox.lines("workers"), ["master of None"]);
}
