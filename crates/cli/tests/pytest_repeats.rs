//! Processes of pytest that end outside of a test. That fails the run, unless muster's own repetition has caused it.

use crate::pytest_cluster_order::start_project;
use crate::support::nodes::Nodes;
use crate::support::python::python;
use crate::support::{Done, Sandbox};

/// The second test seems to collide once, so a new process checks it behind the first.
const CHECKED: &str = "\
import os, select
def test_runs_once():
    if os.path.exists('$DIR/ran'): $AGAIN
    os.mkdir('$DIR/ran')
def test_collides():
    if not os.path.exists('$DIR/met'): os.mkdir('$DIR/met'); open('missing')
";

fn run(is_local: bool, files: &[(&str, &str)], options: &str) -> Option<Done> {
    let (python, sandbox) = (python()?, Sandbox::new());
    sandbox.write("project/pytest.ini", "[pytest]\n");
    for (name, text) in files {
        sandbox.write(&format!("project/{name}"), text.replace("$DIR", &sandbox.path("").to_string_lossy()));
    }
    if is_local {
        let mut command = sandbox.muster(format!("run --slots 2 {options} --python").split_whitespace());
        command.arg(python).current_dir(sandbox.path("project"));
        return Some(sandbox.start_command("run", command).wait());
    }
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "a", "--slots 2");
    Some(start_project(&sandbox, &nodes, python, options).wait())
}

#[test]
fn death_of_a_repeated_test_does_not_fail_the_run() {
    for (is_local, again) in [(true, "os._exit(3)"), (false, "os.abort()"), (true, "select.select([], [], [])")] {
        let tests = CHECKED.replace("$AGAIN", again);
        let Some(done) = run(is_local, &[("test_a.py", &tests)], "--group-by file --timeout 10s") else { return };
        done.exits(0).says("2 selected = 2 passed").says("test_a.py::test_runs_once ended its process");
    }
}

#[test]
fn worker_shows_why_a_runner_has_failed() {
    let conftest = "import os\ndef pytest_sessionfinish(session):\n    \
                    if hasattr(session.config, 'workerinput'): os.write(2, b'out of ink'); os._exit(9)\n";
    let files = [("conftest.py", conftest), ("test_a.py", "def test_a(): pass\ndef test_b(): pass\n")];
    let Some(done) = run(false, &files, "-- -n 2") else { return };
    done.exits(1).says("a runner ended between two tests: exit code 9").says("out of ink");
}
