//! Tests of pytest suites on a cluster whose tests need an earlier test that another worker has run.

use std::path::Path;

use crate::support::nodes::Nodes;
use crate::support::{Done, Running, Sandbox};

/// The code of a test does not show muster what these functions share.
const SHOP: &str = "\
import os, time
checked = '$DIR/checked'
def meet(name, count):
    with open(f'$DIR/{name}.ran', 'a') as file: file.write('once\\n')
    while sum(each.endswith('.ran') for each in os.listdir('$DIR')) < count: time.sleep(0.01)
def stock(): return vars(time).setdefault('stock', [])
";

/// Gives each test a file and a worker: none goes on before all have begun.
fn run(tests: &[(&str, &str)], options: &str) -> Option<(Sandbox, Done)> {
    let python = crate::support::python::python()?;
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = spread(&sandbox, &nodes, tests);
    let done = run_project(&sandbox, &nodes, python, options);
    Some((sandbox, done))
}

/// Writes the project, and returns its workers.
fn spread(sandbox: &Sandbox, nodes: &Nodes, tests: &[(&str, &str)]) -> Vec<Running> {
    sandbox.write("project/pytest.ini", "[pytest]\npythonpath = shop\n");
    sandbox.write("project/shop/shop.py", SHOP.replace("$DIR", &sandbox.path("").to_string_lossy()));
    for (name, body) in tests {
        let head = "import os, threading, time, pytest\nfrom shop import checked, meet, stock\n";
        let text = format!("{head}def test_{name}():\n    meet('{name}', {})\n    {body}\n", tests.len());
        sandbox.write(&format!("project/test_{name}.py"), text);
    }
    tests.iter().map(|(name, _)| nodes.worker(sandbox, name, "--slots 1")).collect()
}

fn run_project(sandbox: &Sandbox, nodes: &Nodes, python: &Path, options: &str) -> Done {
    start_project(sandbox, nodes, python, options).wait()
}

pub(crate) fn start_project(sandbox: &Sandbox, nodes: &Nodes, python: &Path, options: &str) -> Running {
    let line = format!("{} --python {} {options}", nodes.line("run"), python.display());
    let mut command = sandbox.muster(line.split_whitespace());
    command.current_dir(sandbox.path("project"));
    sandbox.start_command("run", command)
}

const FILLS: (&str, &str) = ("a", "stock().append('pen')");
/// A test that passes, and five that fail. The second run of the last one makes the file `checked`.
const FIVE_FAILURES: &str = "pass
pytestmark = pytest.mark.xdist_group('b')
@pytest.mark.parametrize('number', range(5))
def test_fails(number):
    if number == 4: open(checked if os.path.exists(checked + '.once') else checked + '.once', 'w').close()
    assert False";

#[test]
fn failure_is_checked_after_other_workers_tests() {
    let Some((_, done)) = run(&[FILLS, ("b", "assert stock()")], "") else { return };
    done.exits(0).says("2 selected = 2 passed").says("passed in pytest's: test_b.py::test_b");
}

#[test]
fn second_worker_repeats_what_the_check_has_needed() {
    let Some((_, done)) = run(&[FILLS, ("b", "stock()[0]\n    assert 'it' == 'wrong'")], "") else { return };
    done.exits(1).says("1 passed + 1 failed").says("'wrong'").does_not_say("IndexError");
}

#[test]
fn skip_on_second_worker_widens_the_check() {
    let flaky = "if not stock(): pytest.skip('needs an earlier test')\n    \
                 if not os.path.exists(checked): os.mkdir(checked); assert False";
    let Some((_, done)) = run(&[FILLS, ("b", flaky)], "") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
}

#[test]
fn check_repeats_a_test_that_awaits_its_own() {
    let tests = [FILLS, ("b", "stock().append(stock()[0])"), ("c", "assert len(stock()) == 2")];
    let Some((_, done)) = run(&tests, "-- -x") else { return };
    done.exits(0).says("3 selected = 3 passed");
}

#[test]
fn true_failure_is_checked_and_confirmed_once() {
    let Some((sandbox, done)) = run(&[FILLS, ("b", "assert len(stock()) == 2")], "") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed").does_not_say("not all earlier tests ran");
    assert_eq!(["a.ran", "b.ran"].map(|name| sandbox.lines(name).len()), [2, 3]);
}

/// The worker may be broken, so it must not keep its failures to itself.
#[test]
fn failures_in_a_row_do_not_await_a_slow_test() {
    let waits = "while not os.path.exists(checked): time.sleep(0.01)";
    let Some((_, done)) = run(&[("a", waits), ("b", FIVE_FAILURES)], "") else { return };
    done.exits(1).says("7 selected = 2 passed + 5 failed").says("not all earlier tests ran before 5 failures");
}

/// The first test ends only after the one that waits behind it.
#[test]
fn worker_with_a_failure_takes_over_waiting_tests() {
    let waits = "while not os.path.exists(checked): time.sleep(0.01)\ndef test_behind(): open(checked, 'w').close()";
    let Some((_, done)) = run(&[("a", waits), ("b", "pass\ndef test_fails(): assert False")], "") else { return };
    done.exits(1).says("4 selected = 3 passed + 1 failed").does_not_say("not all earlier tests ran");
}

#[test]
fn skip_for_lack_of_data_is_checked() {
    let Some((_, done)) = run(&[FILLS, ("b", "if not (items := stock()): pytest.skip('no items')")], "") else {
        return;
    };
    done.exits(0).says("2 selected = 2 passed");
}

#[test]
fn retry_of_a_crash_follows_the_earlier_tests() {
    let Some((_, done)) = run(&[FILLS, ("b", "stock() or os._exit(3)")], "") else { return };
    done.exits(0).says("2 selected = 1 passed + 1 flaky");
}

#[test]
fn deadlocked_test_is_checked() {
    let Some((_, done)) = run(&[FILLS, ("b", "stock() or threading.Event().wait()")], "") else { return };
    done.exits(0).says("2 selected = 2 passed");
}

#[test]
fn independent_tests_are_not_repeated() {
    let Some((sandbox, done)) = run(&[FILLS, ("b", "assert stock()")], "--independent") else { return };
    done.exits(1).says("2 selected = 1 passed + 1 failed");
    assert_eq!(sandbox.lines("a.ran").len(), 1);
}

/// A second worker would not run the first test, so the teardown would pass there.
#[test]
fn failure_of_a_suite_in_one_process_is_final() {
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = ["a", "b"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    let fixture =
        "@pytest.fixture(scope='session')\ndef pool():\n    taken = []\n    yield taken\n    assert not taken\n";
    sandbox.write("project/conftest.py", format!("import pytest\n{fixture}"));
    sandbox.write("project/test_a.py", "def test_a(pool): pool.append(1)\n");
    sandbox.write("project/test_b.py", "def test_b(pool): pass\n");
    let done = run_project(&sandbox, &nodes, python, "");
    done.exits(1).says("all tests run in one process").says("2 selected = 1 passed + 1 failed");
}

#[test]
fn retry_on_another_worker_does_not_hide_a_broken_teardown() {
    let body = "pass
pytestmark = pytest.mark.xdist_group('b')
@pytest.fixture(scope='module')
def door():
    yield
    raise OSError('no door')
def test_enters(door): pass
def test_last(): pass";
    let options = "--retries 1 --retry-elsewhere require --confirm-failures off";
    let Some((_, done)) = run(&[FILLS, ("b", body)], options) else { return };
    done.exits(1).says("4 selected = 3 passed + 1 failed").says("attempt 2 of 2");
}

#[test]
fn retry_on_another_worker_follows_its_class() {
    let body = "pass
class TestCart:
    def test_adds(self): stock().append('ink')
    def test_checks(self): assert 'ink' not in stock()";
    // The confirmation of a failure takes the test out of its group.
    for options in ["--retry-elsewhere require --confirm-failures off", "--confirm-failures auto"] {
        let Some((_, done)) = run(&[FILLS, ("b", body)], &format!("--retries 2 {options}")) else { return };
        done.exits(1).says("4 selected = 3 passed + 1 failed").says("attempt 3 of 3");
    }
}

/// Kills all workers while the failure of a test with this body waits for its check. A new worker ends the run.
fn lose_before_check(first: (&str, &str), progress: &str, check: &str) -> Option<Done> {
    let body = format!(
        "pass
pytestmark = pytest.mark.xdist_group('b')
def test_adds(): stock().append('ink')
def test_checks(): {check}
def test_waits():
    while not os.path.exists(checked): time.sleep(0.01)"
    );
    let python = crate::support::python::python()?;
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let workers = spread(&sandbox, &nodes, &[first, ("b", &body)]);
    let run = start_project(&sandbox, &nodes, python, "");
    run.until_stdout(|shown| shown.contains(&format!("{progress} · 1 to check")));
    workers.into_iter().for_each(|worker| drop(worker.kill()));
    crate::support::until(|| nodes.leased(&sandbox) == 0, || "the tests of killed workers to be lost".to_owned());
    sandbox.write("checked", "");
    let _worker = nodes.worker(&sandbox, "c", "--slots 1");
    Some(run.wait())
}

#[test]
fn lost_check_does_not_hide_a_failure() {
    let Some(done) = lose_before_check(FILLS, "3 of 5", "assert 'ink' not in stock()") else { return };
    done.exits(1).says("5 selected = 4 passed + 1 failed");
}

#[test]
fn lost_check_repeats_the_files_of_other_workers() {
    let Some(done) = lose_before_check(FILLS, "3 of 5", "assert 'pen' in stock()") else { return };
    done.exits(0).says("5 selected = 5 passed");
}

#[test]
fn lost_check_awaits_the_earlier_tests() {
    let fills = ("a", "while not os.path.exists(checked): time.sleep(0.01)\n    stock().append('pen')");
    let Some(done) = lose_before_check(fills, "2 of 5", "assert 'pen' in stock()") else { return };
    done.exits(0).says("5 selected = 5 passed");
}
