//! A process of pytest dies on a worker that lives on. The run must not wait for its end, nor hide what died with it.

use crate::support::nodes::Nodes;
use crate::support::{Running, Sandbox, until};
use rustix::process::{Pid, Signal, kill_process};

const SHOP: &str = "\
def first():
    pass
def last():
    pass
";
/// Helpers for tests. They use files beside the project.
const HELPERS: &str = "\
import os
def beside(name): return os.path.join(os.environ['BESIDE'], name)
def is_first(name): return not os.path.exists(beside(name)) and not open(beside(name), 'w').close()
def wait(): open(beside('gate')).read()
def keeper():
    pid = os.getppid()
    while b'\\0keeper\\0' not in open(f'/proc/{pid}/cmdline', 'rb').read():
        pid = int(open(f'/proc/{pid}/stat').read().rpartition(')')[2].split()[1])
    return pid
def note_keeper():
    with open(beside('keeper'), 'w') as file: file.write(str(keeper()))
";
const ONE_GROUP: &str = "\
import helpers, os, pytest, shop
pytestmark = pytest.mark.xdist_group('all')
";

struct Cluster {
    _workers: Vec<Running>,
    nodes: Nodes,
    sandbox: Sandbox,
    python: String,
}

impl Cluster {
    fn start(workers: &[&str], slots: u32, tests: &str) -> Option<Self> {
        let (python, sandbox) = (crate::support::python::python()?.display().to_string(), Sandbox::new());
        let nodes = Nodes::start(&sandbox, 1);
        let _workers = workers.iter().map(|name| nodes.worker(&sandbox, name, &format!("--slots {slots}"))).collect();
        for (name, text) in [("pytest.ini", ""), ("shop.py", SHOP), ("helpers.py", HELPERS), ("test_a.py", tests)] {
            sandbox.write(&format!("project/{name}"), text);
        }
        sandbox.fifo("gate");
        Some(Self { _workers, nodes, sandbox, python })
    }

    fn muster(&self, name: &str, line: &str) -> Running {
        let mut command = self.sandbox.muster(format!("--cluster {} {line}", self.nodes.all()).split_whitespace());
        command.current_dir(self.sandbox.path("project"));
        self.sandbox.start_command(name, command)
    }

    fn run(&self, options: &str) -> Running {
        let beside = self.sandbox.path("");
        self.muster(
            "run",
            &format!("run --run-id r --python {} --env BESIDE={} {options}", self.python, beside.display()),
        )
    }

    /// Kills the keeper that the first test has noted, once that test has its result.
    fn kill_keeper(&self, run: &Running) {
        let has_passed =
            || self.muster("tasks", "tasks r --output json").wait().stdout.contains(r#""result":"passed""#);
        until(has_passed, || run.stdout() + &run.stderr());
        let pid = self.sandbox.read("keeper").parse().ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, Signal::KILL).expect("it lives as long as its worker");
    }
}

/// The new keeper repeats the first test, which then does nothing.
const KILLED_HALFWAY: &str = "
def test_first():
    if helpers.is_first('first'): shop.first(); helpers.note_keeper()
def test_waits():
    if helpers.keeper() == int(open(helpers.beside('keeper')).read()): helpers.wait()
def test_last(): shop.last()
";

#[test]
fn coverage_lost_with_a_keeper_is_not_green() {
    // With `-n 0` the worker writes the files, and nothing is joined.
    for more in ["", "-n 0"] {
        let Some(cluster) = Cluster::start(&["w1"], 2, &format!("{ONE_GROUP}{KILLED_HALFWAY}")) else { return };
        let run = cluster.run(&format!("-- --cov=shop {more}"));
        cluster.kill_keeper(&run);
        for done in [run.wait(), cluster.muster("attach", "attach r").wait()] {
            done.exits(3).says("3 selected = 3 passed").says("w1: pytest was killed by SIGKILL");
        }
    }
}

#[test]
fn reports_that_died_with_their_template_are_named() {
    let tests = "import helpers, os, shop\nTEMPLATE = int(os.readlink('/proc/self'))\n\
                 def test_a():\n    if helpers.is_first('death'): os.kill(TEMPLATE, 9)\n";
    let Some(cluster) = Cluster::start(&["w1"], 2, tests) else { return };
    cluster.run("-- --cov=shop").wait().exits(3).says("the reports of w1 are missing: pytest was killed there");
}

#[test]
fn new_keeper_has_no_reports_of_the_old_one() {
    let tests = format!("{ONE_GROUP}{KILLED_HALFWAY}").replace("shop.first()", "__import__('warnings').warn('stale')");
    let Some(cluster) = Cluster::start(&["w1"], 2, &tests) else { return };
    let run = cluster.run("");
    cluster.kill_keeper(&run);
    // The same directory could have been that of another run.
    run.wait().exits(0).says("w1: pytest was killed by SIGKILL").does_not_say("stale");
}

#[test]
fn keeper_killed_after_its_last_test_holds_up_nothing() {
    let tests = "\
import helpers
def test_a(): open(helpers.beside('meeting'), 'w').close(); helpers.note_keeper()
def test_b(): open(helpers.beside('meeting')).close(); helpers.wait()
";
    let Some(cluster) = Cluster::start(&["w1", "w2"], 1, tests) else { return };
    cluster.sandbox.fifo("meeting");
    let run = cluster.run("--group-by none");
    cluster.kill_keeper(&run);
    cluster.sandbox.release("gate");
    run.wait().exits(0).says("2 selected = 2 passed").says("pytest was killed by SIGKILL");
}

#[test]
fn keeper_killed_during_the_end_holds_up_nothing() {
    let conftest = "\
import helpers, os, signal
def pytest_unconfigure(config):
    if not (config.option.collectonly or hasattr(config, 'workerinput')):
        os.kill(helpers.keeper(), 9)
        signal.pause()
";
    let Some(cluster) = Cluster::start(&["w1"], 2, "def test_a(): open('written', 'w').close()\n") else { return };
    cluster.sandbox.write("project/conftest.py", conftest);
    let done = cluster.run("--collect worker --fetch written").wait();
    done.exits(0).says("1 selected = 1 passed").says("w1: pytest was killed by SIGKILL");
    assert!(cluster.sandbox.path("project/written").exists());
}

#[test]
fn coverage_lost_in_a_crash_is_named() {
    // The check of the crash repeats the first test.
    let tests = "
def test_first():
    if helpers.is_first('first'): shop.first()
def test_dies_once():
    if helpers.is_first('death'): os._exit(1)
def test_last(): shop.last()
";
    for (limit, code) in [(10, 0), (100, 3)] {
        let Some(cluster) = Cluster::start(&["w1"], 2, &format!("{ONE_GROUP}{tests}")) else { return };
        let run = cluster.run(&format!("-- --cov=shop --cov-fail-under={limit}")).wait();
        for done in [run, cluster.muster("attach", "attach r").wait()] {
            done.exits(code).says("2 passed + 1 flaky").says("may lack some tests");
        }
    }
}

#[test]
fn suite_is_loaded_again_after_a_kill_while_it_loads() {
    let kills = |when: &str| {
        format!(
            "import helpers, os, shop\n\
             if 'data-w1' in os.getcwd() and {when}: os.kill(os.getpid(), 9)\n\
             def test_a(): pass\n"
        )
    };
    let Some(cluster) = Cluster::start(&["w1"], 2, &kills("helpers.is_first('death')")) else { return };
    cluster.run("-- --cov=shop").wait().exits(0).says("1 selected = 1 passed").does_not_say("WARNING");
    assert!(cluster.sandbox.path("death").exists());

    let Some(cluster) = Cluster::start(&["w1"], 2, &kills("True")) else { return };
    cluster.run("").wait().exits(3).says("1 selected = 0 passed + 1 infra").says("while it loaded the suite (SIGKILL)");
}
