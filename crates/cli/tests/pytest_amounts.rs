//! Tests of pytest suites whose tests hold locks, or amounts such as GPUs.

use std::collections::BTreeSet;

use crate::support::Done;
use crate::support::nodes::Nodes;
use crate::support::suite::Suite;

const MODULE: &str = "\
import os, pytest

def note(text):
    with open('noted', 'a') as file: file.write(f'{text} {os.getpid()} {os.getenv(\"CUDA_VISIBLE_DEVICES\")}\\n')

@pytest.fixture(scope='module')
def model():
    note(__name__[-1] + '+')
    yield
    note(__name__[-1] + '-')
    assert __name__ != 'test_a'

@pytest.mark.parametrize('name', ['1', '2 with spaces', '3'])
def test_uses(model, name): note(__name__[-1] + name[0])
";
const AS_PYTEST: [&str; 10] = ["a+", "a1", "a2", "a3", "a-", "b+", "b1", "b2", "b3", "b-"];

fn suite(config: &str) -> Option<Suite> {
    Suite::new(&[("test_a.py", MODULE), ("test_b.py", MODULE), ("muster.toml", config)])
}

fn on_worker(suite: &Suite, resources: &str, options: &str) -> Done {
    let nodes = Nodes::start(&suite.sandbox, 1);
    let _worker = nodes.worker(&suite.sandbox, "w1", &format!("--slots 2 --resource {resources}"));
    let line = format!("--cluster {} --workspace none --timeout 60s {options}", nodes.all());
    suite.muster(&line.split(' ').collect::<Vec<_>>())
}

fn column(suite: &Suite, at: usize) -> Vec<String> {
    suite.sandbox.lines("noted").iter().map(|line| line.split(' ').nth(at).expect("three words").to_owned()).collect()
}

fn assert_as_pytest(suite: &Suite, done: Done) {
    done.exits(1).says("6 selected = 5 passed + 1 failed").says("error at teardown");
    assert_eq!(column(suite, 0), AS_PYTEST);
}

#[test]
fn fixtures_outlive_the_lease_of_a_test() {
    for amount in ["gpu=1", "licence=1"] {
        for groups in ["auto", "file"] {
            let Some(suite) = suite("") else { return };
            let done = on_worker(&suite, amount, &format!("--needs {amount} --group-by {groups}"));
            done.exits(1).says("6 selected = 5 passed + 1 failed").says("error at teardown");
            assert_eq!(column(&suite, 0), AS_PYTEST, "{amount} {groups}");
        }
    }
}

#[test]
fn one_slot_keeps_the_order_of_mixed_tests() {
    let cpus = std::thread::available_parallelism().expect("known");
    let config = format!("[[override]]\ntests = 'test_a.py::*'\nresources = {{ cpu = {cpus} }}\n");
    let Some(suite) = suite(&config) else { return };
    assert_as_pytest(&suite, suite.muster(&["--slots", "1"]));
}

#[test]
fn one_slot_runs_locked_tests_as_pytest_does() {
    for tests in ["*", "*spaces]", "test_a.py*"] {
        let Some(suite) = suite(&format!("[[override]]\ntests = '{tests}'\nlocks = 'database'\n")) else { return };
        assert_as_pytest(&suite, suite.muster(&["--slots", "1"]));
    }
}

#[test]
fn one_slot_runs_exclusive_tests_as_pytest_does() {
    for tests in ["*", "*spaces]", "test_a.py*"] {
        let Some(suite) = suite(&format!("[[override]]\ntests = '{tests}'\nexclusive = true\n")) else { return };
        assert_as_pytest(&suite, suite.muster(&["--slots", "1"]));
    }
}

/// The fixture is torn down before the first test returns its lock.
#[test]
fn failure_after_an_early_teardown_is_checked() {
    let module = "\
import pytest

@pytest.fixture(scope='module')
def rows(): yield [0]

def test_adds(rows): rows.append(1)
def test_reads(rows): assert rows == [0, 1]
";
    let config = "[[override]]\ntests = '*'\nlocks = 'database'\n";
    let Some(suite) = Suite::new(&[("test_a.py", module), ("muster.toml", config)]) else { return };
    suite.muster(&["--slots", "2"]).exits(0).says("2 passed");
}

#[test]
fn group_with_one_gpu_test_stays_together() {
    let Some(suite) = suite("[[override]]\ntests = '*spaces]'\nresources = { gpu = 1 }\n") else { return };
    assert_as_pytest(&suite, on_worker(&suite, "gpu=1", "--group-by file"));
}

#[test]
fn suite_in_one_process_gets_its_gpu() {
    let Some(suite) = suite("") else { return };
    assert_as_pytest(&suite, on_worker(&suite, "gpu=2", "--needs gpu=1 -- --setup-show"));
    assert_eq!(BTreeSet::from_iter(column(&suite, 1)).len(), 1);
    assert_eq!(column(&suite, 2), ["0"; 10]);
}

/// The first test of each file ends only when the other file has begun.
#[test]
fn each_gpu_runs_a_group() {
    let module = "\
import os, time

def test_meets():
    open('gpu' + os.environ['CUDA_VISIBLE_DEVICES'], 'w').close()
    while not (os.path.exists('gpu0') and os.path.exists('gpu1')): time.sleep(0.01)

def test_next(): pass
";
    let Some(suite) = Suite::new(&[("test_a.py", module), ("test_b.py", module)]) else { return };
    on_worker(&suite, "gpu=2", "--needs gpu=1 --group-by file").exits(0).says("4 passed");
}

/// The second try of the crashed test has its own process, and no licence besides that of its group.
#[test]
fn retry_waits_for_the_amounts_of_its_group() {
    let module = "\
import os, time, pytest

@pytest.mark.parametrize('number', range(12))
def test_uses(number):
    with open('noted', 'a', buffering=1) as file:
        file.write('takes\\n')
        time.sleep(0.05)
        file.write('frees\\n')
    number or os._exit(1)
";
    let Some(suite) = Suite::new(&[("test_a.py", module)]) else { return };
    on_worker(&suite, "licence=1", "--needs licence=1 --group-by file").exits(1).says("11 passed + 1 crashed");
    // The group begins again once, after it has made way for that try.
    let noted = suite.sandbox.lines("noted");
    assert_eq!(noted, ["takes", "frees"].repeat((noted.len() / 2).clamp(13, 24)));
}
