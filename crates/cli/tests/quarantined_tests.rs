//! `[[quarantine]]` in `muster.toml`: tests that are known to be unreliable still run, are counted in a separate line,
//! and do not fail the run.

use crate::support::nodes::Nodes;
use crate::support::suite::Suite;
use crate::support::{Sandbox, until};
use muster_client::{Access, Client};

const COMMANDS: &str = "net/a\tsh -c 'echo no; exit 3'\nnet/b\ttrue\nsound\ttrue\n";

fn entry(tests: &str, until: &str) -> String {
    format!("[[quarantine]]\ntests = {tests}\nowner = \"ann\"\nuntil = \"{until}\"\nreason = \"ports are taken\"\n")
}

/// Creates a sandbox with three commands, one of which fails.
fn sandbox(toml: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("muster.toml", toml);
    sandbox.write("jobs.txt", COMMANDS);
    sandbox
}

#[test]
fn quarantined_failure_fails_no_run() {
    let sandbox = sandbox(&entry("\"net/*\"", "2999-12-31"));
    let done = sandbox.run("run --cmds jobs.txt --run-id r --fail-fast --junit j.xml --events e.jsonl").exits(0);
    let done = done.says("FAILED  net/a (quarantined by ann until 2999-12-31)").says("exit code 3");
    let done = done.says("3 selected = 2 passed + 1 failed\nquarantined: 1 failed, 1 passed\n");
    done.does_not_say("WARNING").does_not_say("run the rest again");
    sandbox.run("attach r").exits(0).says("quarantined: 1 failed, 1 passed");
    sandbox.run("tasks r").exits(0).says("failed (quarantined)").says("passed (quarantined)");
    sandbox
        .run("why r net/a")
        .exits(0)
        .says("quarantined by ann until 2999-12-31: ports are taken; its result cannot make the verdict failed");
    let run = sandbox.last_run();
    assert_eq!((&run["verdict"], &run["ledger"]["failed"]), (&"passed".into(), &1.into()), "{run}");
    let of_quarantined = &run["ledger"]["quarantined"];
    assert_eq!((&of_quarantined["failed"], &of_quarantined["passed"]), (&1.into(), &1.into()), "{run}");
    let task = sandbox.json("tasks r --output json").remove(0);
    assert_eq!((&task["quarantined"], &task["quarantine"]["owner"]), (&true.into(), &"ann".into()), "{task}");
    let events = sandbox.read("e.jsonl");
    let result = events.lines().find(|line| line.contains("\"type\":\"result\"") && line.contains("net/a"));
    let result: serde_json::Value = serde_json::from_str(result.expect("its result")).expect("JSON");
    assert_eq!((&result["result"], &result["quarantine"]["until"]), (&"failed".into(), &"2999-12-31".into()));
    let junit = sandbox.read("j.xml");
    assert!(junit.contains("type=\"quarantined\"") && !junit.contains("<failure"), "{junit}");
}

#[test]
fn unquarantined_failures_still_count() {
    let failing = sandbox(&entry("\"net/a\"", "2999-12-31"));
    failing.write("jobs.txt", format!("{COMMANDS}other\tfalse\n"));
    failing.run("run --cmds jobs.txt").exits(1).says("quarantined: 1 failed\n").says("run the rest again");
    failing.write("jobs.txt", "net/a\tno-such-program-anywhere\nsound\ttrue\n");
    failing.run("run --cmds jobs.txt").exits(0).says("exit code 127");
    // The directory does not exist, so the command cannot be started at all.
    failing.write("jobs.jsonl", "{\"name\": \"net/a\", \"argv\": [\"true\"], \"cwd\": \"/no/such/directory\"}\n");
    failing.run("run --cmds jobs.jsonl --infra-retries 0").exits(3).says("quarantined: 1 infra");
}

#[test]
fn expired_quarantine_is_reported() {
    let toml = [entry("\"net/*\"", "2001-02-03"), entry("[\"gone\", \"away\"]", "2999-12-31")].concat();
    let done = sandbox(&toml).run("run --cmds jobs.txt").exits(1);
    let over = "entry 1 of [[quarantine]] in muster.toml (net/*; owner ann) expired after 2001-02-03: 2 tests of this run count again";
    done.says(over)
        .says("entry 2 of [[quarantine]] in muster.toml (gone and 1 more; owner ann) matches no test of this run");
}

#[test]
fn invalid_quarantine_is_usage_error() {
    for (toml, says) in [
        ("[[quarantine]]\ntests = \"a\"\nuntil = \"2999-12-31\"\n", "entry 1 of [[quarantine]]: `owner` is missing"),
        (
            &*entry("\"a\"", "2999-13-31"),
            "muster.toml:4: entry 1 of [[quarantine]]: `until = \"2999-13-31\"` is not a date",
        ),
        (&*(entry("\"a\"", "2999-12-31") + "ticket = 3\n"), "entry 1 of [[quarantine]]: `ticket` is not known"),
    ] {
        sandbox(toml).run("run --cmds jobs.txt").exits(2).says("muster.toml").says(says);
    }
}

#[test]
fn only_rerun_reloads_quarantine() {
    let sandbox = sandbox(&entry("\"net/a\"", "2999-12-31"));
    sandbox.fifo("gate");
    // The command waits without limit in its first execution, and passes after that.
    sandbox
        .write("jobs.txt", format!("{COMMANDS}waits\tsh -c 'test -e begun || {{ touch begun; read go < gate; }}'\n"));
    let first = sandbox.start("first", "run --cmds jobs.txt --run-id r");
    first.until_stdout(|said| said.contains("FAILED  net/a"));
    until(|| sandbox.path("begun").exists(), || first.stdout());
    first.kill();
    sandbox.write("muster.toml", "");
    let again = sandbox.run("run --cmds jobs.txt --run-id r").exits(0);
    again.says("continues").says("quarantined: 1 failed");
    sandbox.run("rerun r --failed").exits(1).does_not_say("quarantined");
    sandbox.write("muster.toml", entry("\"net/a\"", "2999-12-31"));
    sandbox.run("rerun last --failed").exits(0).says("quarantined: 1 failed");
}

#[test]
fn quarantine_matches_parametrized() {
    let text = "\
import pytest

@pytest.mark.parametrize('x', [1, 2])
def test_each(x): assert x == 2

def test_sound(): pass
";
    let Some(suite) = Suite::new(&[("tests/test_a.py", text)]) else { return };
    suite.sandbox.write("muster.toml", entry("\"tests/test_a.py::test_each[1]\"", "2999-12-31"));
    let done = suite.muster(&["--junit", "j.xml", "--", "-x"]).exits(0);
    done.says("3 selected = 2 passed + 1 failed").says("quarantined: 1 failed\n").says("assert 1 == 2");
    let junit = suite.sandbox.read("j.xml");
    assert!(junit.contains("quarantined by ann until 2999-12-31 (ports are taken): failed"), "{junit}");
    suite.sandbox.run("rerun last --failed").exits(0).says("quarantined: 1 failed\n");
}

#[test]
fn x_counts_only_failures_that_fail_the_run() {
    let text = "\
import os

def test_once():
    if not os.path.exists('tried'):
        os.mkdir('tried')
        assert False

def test_next(): pass
";
    let retried = "[[override]]\ntests = \"*test_once\"\nretries = 1\n".to_owned();
    for (rules, result) in [(entry("\"*test_once\"", "2999-12-31"), "1 failed"), (retried, "1 flaky")] {
        let Some(suite) = Suite::new(&[("test_a.py", text), ("muster.toml", &rules)]) else { return };
        suite.muster(&["--slots", "1", "--", "-x"]).exits(0).says(&format!("2 selected = 1 passed + {result}"));
    }
}

#[test]
fn quarantined_crash_in_a_single_process() {
    let rules = entry("\"*test_dies\"", "2999-12-31");
    for (body, result) in
        [("os.abort()", "1 crashed"), ("os._exit(1)", "1 crashed"), ("time.sleep(600)", "1 timed_out")]
    {
        let text = format!("import os, time\ndef test_sound(): pass\ndef test_dies(): {body}\n");
        let Some(suite) = Suite::new(&[("test_a.py", &text), ("muster.toml", &rules)]) else { return };
        let done = suite.muster(&["--slots", "1", "--timeout", "3s"]).exits(0);
        done.says(&format!("quarantined: {result}")).says("WARNING pytest died during its last test");
    }
}

#[test]
fn quarantine_does_not_excuse_a_killed_loader() {
    let conftest = "import os\ndef pytest_sessionfinish(session):\n    hasattr(session.config, 'workerinput') or os.kill(os.getpid(), 9)\n";
    let text = "import os\ndef test_sound(): pass\ndef test_dies(): os.kill(os.getpid(), 9)\n";
    let rules = entry("\"*test_dies\"", "2999-12-31");
    let Some(suite) = Suite::new(&[("test_a.py", text), ("conftest.py", conftest), ("muster.toml", &rules)]) else {
        return;
    };
    suite.muster(&["--slots", "2"]).exits(3).says("quarantined: 1 crashed").says("pytest was killed by SIGKILL");
}

#[test]
fn quarantine_survives_leader_loss() {
    let sandbox = sandbox(&entry("\"net/*\"", "2999-12-31"));
    sandbox.fifo("gate");
    sandbox.write("jobs.txt", format!("{COMMANDS}waits\tsh -c 'read go < gate'\n"));
    let mut nodes = Nodes::start(&sandbox, 3);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 4");
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    run.until_stdout(|said| said.contains("FAILED  net/a (quarantined by ann until 2999-12-31)"));
    let leader = nodes.processes.iter().position(|node| node.stdout().contains("this node leads")).expect("one leads");
    nodes.processes.remove(leader).kill();
    sandbox.release("gate");
    run.wait().exits(0).says("quarantined: 1 failed, 1 passed");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let archived = |at| {
        runtime.block_on(async {
            let client = Client::connect_tcp(nodes.address(at), &Access::default()).await.ok()?;
            Some(client.get("r").await.ok()?.archived)
        })
    };
    until(|| (0..3).any(|at| at != leader && archived(at) == Some(true)), || "the run is not archived".into());
    sandbox.run(&nodes.line("tasks r")).exits(0).says("failed (quarantined)");
    sandbox.run(&nodes.line("attach r")).exits(0).says("FAILED  net/a (quarantined by ann until 2999-12-31)");
}
