//! Tests of pytest classes on a cluster that lose their process, and with it what their first tests have left in memory.

use crate::pytest_cluster_order::start_project;
use crate::support::nodes::Nodes;
use crate::support::{Done, Running, Sandbox, until};

/// In pytest, the last test fails. The test that calls `wait` ends only when the file `go` exists.
const CART: &str = "\
import os, time
def note(name):
    with open('$DIR/ran', 'a') as file: file.write(name + '\\n')
def wait():
    open('$DIR/waits', 'w').close()
    while not os.path.exists('$DIR/go'): time.sleep(0.01)
class TestCart:
    items = []
    def test_adds(self):
        note('adds')
        self.items.append('ink')
        $ADDS
    def test_pays(self):
        note('pays')
        $PAYS
    def test_is_empty(self):
        note('is_empty')
        assert not self.items
";

struct Cluster {
    nodes: Nodes,
    sandbox: Sandbox,
}

impl Cluster {
    /// Returns once the worker `a` is in the test with this marker.
    fn waiting_in(test: &str, suite: &str, options: &str) -> Option<(Self, Running, Running)> {
        let python = crate::support::python::python()?;
        let sandbox = Sandbox::new();
        let nodes = Nodes::start(&sandbox, 1);
        let suite = suite.replace("$DIR", &sandbox.path("").to_string_lossy()).replace(test, "wait()");
        sandbox.write("project/pytest.ini", "[pytest]\n");
        sandbox.write("project/test_cart.py", suite.replace("$ADDS", "").replace("$PAYS", ""));
        let worker = nodes.worker(&sandbox, "a", "--slots 1");
        let run = start_project(&sandbox, &nodes, python, options);
        until(|| sandbox.path("waits").exists(), || "the test to wait".to_owned());
        Some((Self { nodes, sandbox }, worker, run))
    }

    fn worker(&self, name: &str) -> Running {
        self.nodes.worker(&self.sandbox, name, "--slots 1")
    }

    fn lose(&self, worker: Running) {
        drop(worker.kill());
        until(|| self.nodes.leased(&self.sandbox) == 0, || "the tests of the worker to be lost".to_owned());
    }
}

/// Kills the worker in the second test. The worker with this name ends the run.
fn lose_in_the_middle(suite: &str, options: &str, next: &str) -> Option<(Vec<String>, Done)> {
    let (cluster, worker, run) = Cluster::waiting_in("$PAYS", suite, options)?;
    run.until_stdout(|shown| shown.contains("1 of 3"));
    cluster.lose(worker);
    cluster.sandbox.write("go", "");
    let _worker = cluster.worker(next);
    let done = run.wait();
    Some((cluster.sandbox.lines("ran"), done))
}

#[test]
fn lost_worker_does_not_hide_a_failure() {
    for next in ["b", "a"] {
        let Some((_, done)) = lose_in_the_middle(CART, "", next) else { return };
        done.exits(1).says("3 selected = 2 passed + 1 failed");
    }
}

#[test]
fn class_begins_again_only_once() {
    let Some((ran, done)) = lose_in_the_middle(&CART.replace("assert not", "assert"), "", "b") else { return };
    done.exits(0).says("3 selected = 3 passed");
    assert_eq!(ran, ["adds", "pays", "adds", "pays", "is_empty"]);
}

#[test]
fn independent_tests_are_not_repeated() {
    let Some((ran, done)) = lose_in_the_middle(CART, "--independent --group-by class", "b") else { return };
    done.exits(0).says("3 selected = 3 passed");
    assert_eq!(ran, ["adds", "pays", "pays", "is_empty"]);
}

#[test]
fn drained_worker_does_not_hide_a_failure() {
    let Some((cluster, _worker, run)) = Cluster::waiting_in("$PAYS", CART, "") else { return };
    cluster.sandbox.run(&cluster.nodes.line("drain a")).exits(0);
    until(|| cluster.nodes.leased(&cluster.sandbox) == 1, || "the last test to come back".to_owned());
    cluster.sandbox.write("go", "");
    let _other = cluster.worker("b");
    run.wait().exits(1).says("3 selected = 2 passed + 1 failed");
}

/// A worker that gets no more tests tears down their fixtures. The same happens if it is held back for its failures.
#[test]
fn class_begins_again_after_an_early_teardown() {
    let fixture = "\
    @__import__('pytest').fixture(scope='class', autouse=True)
    def cart(self):
        yield
        self.items.clear()
        note('down')
";
    let suite = format!("{CART}    {fixture}");
    let Some((cluster, _worker, run)) = Cluster::waiting_in("$PAYS", &suite, "") else { return };
    cluster.sandbox.run(&cluster.nodes.line("drain a")).exits(0);
    until(|| cluster.nodes.leased(&cluster.sandbox) == 1, || "the last test to come back".to_owned());
    cluster.sandbox.write("go", "");
    until(|| cluster.sandbox.lines("ran").contains(&"down".to_owned()), || run.stdout());
    cluster.sandbox.run(&cluster.nodes.line("undrain a")).exits(0);
    run.wait().exits(1).says("3 selected = 2 passed + 1 failed");
    assert_eq!(cluster.sandbox.lines("ran")[..7], ["adds", "pays", "down", "adds", "pays", "is_empty", "down"]);
}

/// A failure leaves its group when it is sent to another worker.
#[test]
fn confirmed_failure_is_repeated_with_its_class() {
    let pays = "while not os.path.exists('$DIR/is_lost'): time.sleep(0.01)";
    let suite = CART.replace("$ADDS", "$WAITS; assert False").replace("$PAYS", pays);
    let Some((cluster, worker, run)) = Cluster::waiting_in("$WAITS", &suite, "") else { return };
    let witness = cluster.worker("b");
    cluster.sandbox.write("go", "");
    run.until_stdout(|shown| shown.contains("1 of 3"));
    drop(witness.kill());
    cluster.lose(worker);
    cluster.sandbox.write("is_lost", "");
    let _third = cluster.worker("c");
    run.wait().exits(1).says("3 selected = 1 passed + 2 failed");
}

#[test]
fn unchecked_failure_is_repeated_with_its_class() {
    lose_after_a_collision(&CART.replace("$PAYS", "\n    def test_waits(self): wait()"));
}

#[test]
fn unchecked_failure_just_before_a_loss_is_repeated() {
    let first = "items = []\n    def test_first(self): pass";
    lose_after_a_collision(&CART.replace("$PAYS", "wait()").replace("items = []", first));
}

/// `test_adds` may have met another slot, so it has no result while the rest of its class goes on.
fn lose_after_a_collision(suite: &str) {
    let suite = suite.replace("$ADDS", "raise OSError(98, 'Address already in use')");
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    sandbox.write("project/test_cart.py", suite.replace("$DIR", &sandbox.path("").to_string_lossy()));
    let worker = nodes.worker(&sandbox, "a", "--slots 2");
    let run = start_project(&sandbox, &nodes, python, "");
    run.until_stdout(|shown| shown.contains("1 of 4"));
    until(|| sandbox.path("waits").exists(), || "the test to wait".to_owned());
    let cluster = Cluster { nodes, sandbox };
    cluster.lose(worker);
    cluster.sandbox.write("go", "");
    let _other = cluster.worker("b");
    run.wait().exits(1).says("4 selected = 2 passed + 2 failed");
}

/// To the worker that comes back, the first test seems to have ended its process.
#[test]
fn confirmation_repeats_a_test_that_died_with_the_worker() {
    let suite = format!("{CART}        $LAST\n").replace("        assert not self.items\n", "");
    let last = "open('$DIR/last', 'w').close()
        while not os.path.exists('$DIR/is_back'): time.sleep(0.01)
        assert not self.items";
    let Some((cluster, worker, run)) = Cluster::waiting_in("$ADDS", &suite.replace("$LAST", last), "") else { return };
    cluster.lose(worker);
    cluster.sandbox.write("go", "");
    let _other = cluster.worker("b");
    until(|| cluster.sandbox.path("last").exists(), || "the last test to begin".to_owned());
    let _first = cluster.worker("a");
    cluster.sandbox.write("is_back", "");
    run.wait().exits(1).says("3 selected = 2 passed + 1 failed");
}

/// Five failures in a row are checked at once, and their runner must end for that. Quick tests would all be in it already.
#[test]
fn urgent_check_does_not_hide_a_failure() {
    let suite = "\
import pytest, time
def test_first(): pass
class TestCart:
    items = []
    @pytest.mark.parametrize('number', range(12))
    def test_adds(self, number):
        self.items.append(number)
        time.sleep(0.1)
        if number < 5: raise OSError(98, 'Address already in use')
    def test_is_not_full(self): assert len(self.items) < 12
";
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    sandbox.write("project/test_cart.py", suite);
    let _worker = nodes.worker(&sandbox, "a", "--slots 2");
    start_project(&sandbox, &nodes, python, "").wait().exits(1).says("14 selected = 8 passed + 6 failed");
}
