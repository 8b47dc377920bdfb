//! syrupy fails a session for snapshots that no test has used, or deletes them. That must happen as in plain pytest, and
//! never because a session had only some of the tests.

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;
use crate::support::{Done, Sandbox};

const TESTS: &str = "\
import os, pytest
def beside(name): return os.path.join(os.environ['BESIDE'], name)

@pytest.mark.parametrize('name', 'abc')
def test_it(name, snapshot):
    if name == 'b' and os.path.exists(beside('kill')):
        os.remove(beside('kill'))
        os.kill(os.getpid(), 9)
    assert not (name == 'b' and os.path.exists(beside('fail')))
    assert name + open('version').read() == snapshot
";
const NOT_CHECKED: &str = "unused snapshots are not checked";
const SNAPSHOTS: &str = "__snapshots__/test_a.ambr";

/// Returns a suite whose snapshots have the version 1.
fn suite(tests: &str) -> Option<Suite> {
    let suite = Suite { python: crate::support::python::python_with_syrupy()?, sandbox: Sandbox::new() };
    let conftest = format!("import os\nos.environ['BESIDE'] = {:?}\n", suite.sandbox.path(""));
    for (name, text) in [("pytest.ini", ""), ("conftest.py", &conftest), ("test_a.py", tests), ("version", "1")] {
        suite.sandbox.write(name, text);
    }
    assert_eq!(suite.pytest(&["--snapshot-update"]), Some(0));
    Some(suite)
}

fn values(suite: &Suite) -> Vec<String> {
    suite.sandbox.lines(SNAPSHOTS).iter().filter_map(|line| Some(line.split('\'').nth(1)?.to_owned())).collect()
}

/// Has a test fail once, and runs it again.
fn rerun(suite: &Suite, options: &[&str]) -> Done {
    let fail = suite.sandbox.write("fail", "");
    suite.muster(options).exits(1);
    std::fs::remove_file(fail).expect("it was written");
    suite.sandbox.run(&format!("rerun last --failed {}", options[..2].join(" ")))
}

#[test]
fn unused_snapshot_fails_the_run() {
    for options in [&["--slots", "1"][..], &["--slots", "2"], &["--slots", "2", "--no-fork"]] {
        let Some(suite) = suite(TESTS) else { return };
        suite.sandbox.write("test_a.py", TESTS.replace("'abc'", "'ab'"));
        suite.muster(options).exits(1).says("2 selected = 2 passed").says("1 snapshot unused");
    }
}

#[test]
fn rerun_has_no_unused_snapshots() {
    for slots in ["1", "2"] {
        let Some(suite) = suite(TESTS) else { return };
        rerun(&suite, &["--slots", slots]).exits(0).says("1 selected = 1 passed").says(NOT_CHECKED);
    }
}

#[test]
fn rerun_deletes_no_snapshots() {
    let Some(suite) = suite(TESTS) else { return };
    suite.sandbox.write("version", "2");
    rerun(&suite, &["--slots", "2", "--", "--snapshot-update"]).exits(0);
    assert_eq!(values(&suite), ["a2", "b2", "c2"]);
}

#[test]
fn kill_leaves_no_unused_snapshots() {
    for slots in ["1", "2"] {
        let Some(suite) = suite(TESTS) else { return };
        suite.sandbox.write("kill", "");
        suite.muster(&["--slots", slots, "--group-by", "file"]).exits(0).says("1 flaky").says(NOT_CHECKED);
    }
}

#[test]
fn update_that_was_killed_is_incomplete() {
    let Some(suite) = suite(TESTS) else { return };
    suite.sandbox.write("version", "2");
    suite.sandbox.write("kill", "");
    for done in [suite.muster(&["--", "--snapshot-update"]), suite.sandbox.run("attach last")] {
        done.exits(3).says("2 passed + 1 flaky").says("may not be updated");
    }
    assert_eq!(values(&suite), ["a1", "b2", "c2"]);
}

#[test]
fn snapshots_of_all_workers_count() {
    let meet = |mode| format!("def test_{mode}(snapshot): meet('{mode}'); assert 1 == snapshot\n");
    let head =
        "import os\ndef meet(mode):\n    if 'MEETING' in os.environ: open(os.environ['MEETING'], mode).close()\n";
    let tests = format!("{head}{}{}", meet("w"), meet("r"));
    let Some(suite) = suite(&format!("{tests}def test_old(snapshot): assert 2 == snapshot\n")) else { return };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    let (cluster, meeting) = (nodes.all(), format!("MEETING={}", sandbox.fifo("meeting").display()));
    let run = || suite.muster(&["--cluster", &cluster, "--group-by", "none", "--env", &meeting]);
    suite.sandbox.write("test_a.py", &tests);
    run().exits(1).says("2 snapshots passed. 1 snapshot unused").does_not_say("pytest's end on");
    assert_eq!(suite.pytest(&["--snapshot-update"]), Some(0));
    run().exits(0).says("2 snapshots passed").does_not_say("unused");
}
