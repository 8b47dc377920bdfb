//! Several terminals in one project: one process hosts the coordinator, and the other ones join it and take over when
//! it dies.

use std::process::Stdio;

use crate::support::suite::Suite;
use crate::support::{Sandbox, until};
use rustix::process::Signal;

/// The task decides whether to wait before it reports its start.
fn blocked(sandbox: &Sandbox, name: &str) {
    sandbox.write(
        &format!("{name}.txt"),
        format!(
            "sh -c 'test -e {name}.open; shut=$?; echo {name} >> effects; [ $shut = 0 ] || read x < {name}.gate'\n"
        ),
    );
    sandbox.fifo(&format!("{name}.gate"));
}

fn started(sandbox: &Sandbox, name: &str) {
    until(|| sandbox.lines("effects").iter().any(|line| line == name), || format!("{name} does not start"));
}

#[test]
fn two_terminals_share_a_coordinator() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    blocked(&sandbox, "b");
    let a = sandbox.start("a", "run --cmds a.txt --slots 2 --run-id a");
    started(&sandbox, "a");
    let b = sandbox.start("b", "run --cmds b.txt --slots 7 --run-id b");
    started(&sandbox, "b");
    sandbox.run("status").exits(0).says(&format!("process {}", a.pid())).says("2 live");
    sandbox.run("workers").exits(0).says("local");
    sandbox.run("runs --live").exits(0).says("a ").says("b ");
    sandbox.release("b.gate");
    let b = b.wait().exits(0);
    b.says("joined process").says("2 slots").says("--slots 7 is ignored").says("1 selected = 1 passed");
    sandbox.release("a.gate");
    a.wait().exits(0).says("1 selected = 1 passed");
}

#[test]
fn host_stays_until_joined_runs_end() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    blocked(&sandbox, "b");
    let a = sandbox.start("a", "run --cmds a.txt --slots 2 --run-id a");
    started(&sandbox, "a");
    let b = sandbox.start("b", "run --cmds b.txt --run-id b");
    started(&sandbox, "b");
    sandbox.release("a.gate");
    until(|| a.stderr().contains("hosting until these runs end: b"), || a.stdout() + &a.stderr());
    sandbox.release("b.gate");
    b.wait().exits(0).does_not_say("is gone");
    a.wait().exits(0);
}

#[test]
fn interrupted_host_hands_over_runs() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    blocked(&sandbox, "b");
    let a = sandbox.start("a", "run --cmds a.txt --slots 2 --run-id a");
    started(&sandbox, "a");
    let b = sandbox.start("b", "run --cmds b.txt --run-id b --infra-retries 0");
    started(&sandbox, "b");
    sandbox.release("a.gate");
    until(|| a.stderr().contains("hosting until these runs end: b"), || a.stdout() + &a.stderr());
    sandbox.write("b.open", "");
    a.signal(Signal::INT);
    a.wait().exits(0);
    b.wait().exits(0).says("this process hosts now").says("1 selected = 1 passed");
}

#[test]
fn joined_terminal_replaces_dead_host() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    blocked(&sandbox, "b");
    let a = sandbox.start("a", "run --cmds a.txt --slots 2 --run-id a");
    started(&sandbox, "a");
    let b = sandbox.start("b", "run --cmds b.txt --run-id b");
    started(&sandbox, "b");
    sandbox.write("a.open", "");
    sandbox.write("b.open", "");
    a.kill();
    let b = b.wait().exits(0);
    b.says("this process hosts now").says("1 selected = 1 passed");
    assert_eq!(sandbox.run("attach a").code, Some(0), "the killed terminal's run went on too, or goes on now");
    assert_eq!(sandbox.lines("effects").iter().filter(|line| *line == "b").count(), 2);
}

#[test]
fn last_terminal_outlives_two_hosts() {
    let sandbox = Sandbox::new();
    let names = ["a", "b", "c"];
    let mut terminals = Vec::new();
    for name in names {
        blocked(&sandbox, name);
        terminals.push(sandbox.start(name, &format!("run --cmds {name}.txt --slots 3 --run-id {name}")));
        started(&sandbox, name);
    }
    let host = || sandbox.json("status --output json").remove(0)["pid"].as_u64();
    for _ in 0..2 {
        let pid = host().expect("somebody hosts");
        let at = terminals.iter().position(|terminal| u64::from(terminal.pid()) == pid).expect("one of ours");
        terminals.remove(at).kill();
        until(|| host().is_some_and(|now| now != pid), || format!("nobody hosts after {pid}: {:?}", host()));
    }
    names.iter().for_each(|name| drop(sandbox.write(&format!("{name}.open"), "")));
    let last = terminals.pop().expect("one is left");
    // The new host may have restarted a task before the files existed.
    for name in names {
        let gone_on =
            || sandbox.json("runs --output json").iter().any(|run| run["run"] == name && run["verdict"] == "passed");
        until(
            || gone_on() || sandbox.try_release(&format!("{name}.gate")) && gone_on(),
            || format!("{name} does not end"),
        );
    }
    last.wait().exits(0).says("1 selected = 1 passed");
    for name in names {
        sandbox.run(&format!("attach {name}")).exits(0).says("1 selected = 1 passed");
        let times = sandbox.lines("effects").iter().filter(|line| *line == name).count();
        assert!(times <= 3, "{name} ran {times} times with two hosts killed");
    }
}

#[test]
fn run_continues_after_detach() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    let a = sandbox.start("a", "run --cmds a.txt --slots 1 --run-id a");
    started(&sandbox, "a");
    let follower = sandbox.start("follower", "attach last");
    follower.until_stdout(|text| text.contains("continues"));
    until(|| follower.stdout().contains("joined"), || follower.stdout());
    follower.signal(Signal::INT);
    follower.wait().exits(130).says("the run continues without this terminal");
    sandbox.release("a.gate");
    a.wait().exits(0).says("1 selected = 1 passed");
}

#[test]
fn other_terminal_cancels_run() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    let a = sandbox.start("a", "run --cmds a.txt --slots 1 --run-id a --grace 0");
    started(&sandbox, "a");
    sandbox.run("cancel a").exits(0).says("run a is cancelled");
    a.wait().exits(130).says("1 selected = 0 passed + 1 cancelled").says("cancelled on request");
    sandbox.run("cancel a").exits(0).says("has already ended");
}

#[test]
fn unhosted_run_can_be_cancelled() {
    let sandbox = Sandbox::new();
    blocked(&sandbox, "a");
    let a = sandbox.start("a", "run --cmds a.txt --slots 1 --run-id a");
    started(&sandbox, "a");
    a.kill();
    sandbox.run("why a 0").exits(0).says("no process hosts");
    sandbox.run("cancel a").exits(0).says("run a is cancelled");
    sandbox.run("attach a").exits(130).says("1 selected = 0 passed + 1 cancelled");
    assert_eq!(sandbox.lines("effects").len(), 1);
}

#[test]
fn running_output_is_followed_to_end() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "sh -c 'echo before; read x < gate; echo after'\n");
    sandbox.fifo("gate");
    let run = sandbox.start("run", "run --cmds jobs.txt");
    let logs = || sandbox.run("logs last 0");
    until(|| logs().stdout.contains("before"), || format!("{:?}", logs()));
    let follower = sandbox.start("follower", "logs last 0 --follow");
    follower.until_stdout(|text| text.contains("before"));
    sandbox.release("gate");
    follower.wait().exits(0).says("before\nafter\n");
    run.wait().exits(0);
}

#[test]
fn closed_pipe_ends_reader_quietly() {
    let sandbox = Sandbox::new();
    let lines: String = (0..5000).map(|n| format!("echo some-long-name-of-a-task-to-fill-a-pipe-{n}\n")).collect();
    sandbox.write("jobs.txt", lines);
    let mut child =
        sandbox.muster(["completions", "bash"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("starts");
    drop(child.stdout.take());
    let done = child.wait_with_output().expect("our own child");
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert!(done.stderr.is_empty(), "{done:?}");
}

#[test]
fn one_slot_is_plain_pytest_beside_another_run() {
    let tests = "import os, pytest\nran = []\n@pytest.mark.parametrize('number', range(6))\ndef test_a(number):\n    \
                 assert 'PYTEST_XDIST_WORKER' not in os.environ and len(ran) == number; ran.append(number)\n";
    let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
    blocked(&suite.sandbox, "a");
    let host = suite.sandbox.start("a", "run --cmds a.txt --slots 3");
    started(&suite.sandbox, "a");
    let done = suite.muster(&["--slots", "1", "--run-id", "one"]).exits(0).says("joined process");
    done.says("one process: --slots 1 was given").does_not_say("is ignored").says("6 selected = 6 passed");
    suite.sandbox.run("rerun one --slots 1").exits(0).does_not_say("is ignored");
    suite.sandbox.run("rerun one").exits(1).does_not_say("--slots 1 was given");
    suite.sandbox.release("a.gate");
    host.wait().exits(0);
}
