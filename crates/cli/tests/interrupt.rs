//! The first Ctrl-C lets running tasks finish, the second kills them, and the third exits at once. SIGTERM stops
//! running tasks at once. Nothing is corrupted.

use crate::support::suite::Suite;
use crate::support::{Running, Sandbox, until};
use rustix::process::Signal;

/// Starts two tasks that each wait for their own fifo, followed by more tasks.
fn start(sandbox: &Sandbox, task: &str) -> Running {
    let waiting = |n: usize| format!("wait-{n}\tsh -c 'gate=gate-{n}; echo {n} >> effects; {task}'\n");
    let more: String = (0..5).map(|n| format!("more-{n}\tsh -c 'echo more >> effects'\n")).collect();
    sandbox.write("jobs.txt", waiting(0) + &waiting(1) + &more);
    sandbox.fifo("gate-0");
    sandbox.fifo("gate-1");
    let muster = sandbox.start("run", "run --cmds jobs.txt --slots 2 --run-id r --grace 200ms");
    let both = || ["0", "1"].iter().all(|n| sandbox.lines("effects").contains(&(*n).to_owned()));
    until(both, || muster.stdout() + &muster.stderr());
    muster
}

fn interrupted(muster: &Running, signal: Signal, text: &str) {
    muster.signal(signal);
    muster.until_stdout(|stdout| stdout.contains(text));
}

#[test]
fn first_interrupt_cancels_the_rest() {
    let sandbox = Sandbox::new();
    let muster = start(&sandbox, "read x < $gate");
    interrupted(&muster, Signal::INT, "running tasks will finish");
    until(|| sandbox.json("tasks r --state pending --output json").is_empty(), || "still pending".into());
    sandbox.release("gate-0");
    sandbox.release("gate-1");
    muster.wait().exits(130).says("7 selected = 2 passed + 5 cancelled").says("interrupted").does_not_say("cancelling");
    assert!(!sandbox.lines("effects").contains(&"more".to_owned()));
    sandbox.run("attach r").exits(130).says("7 selected = 2 passed + 5 cancelled");
}

/// After quick tests, a runner holds several that it has not begun.
#[test]
fn interrupt_takes_tests_back_from_a_single_process() {
    let tests = "\
import pytest
def note(text): print(text, file=open('effects', 'a'), flush=True)

@pytest.fixture(scope='module', autouse=True)
def shared():
    yield
    note('torn down')

@pytest.mark.parametrize('n', range(120))
def test_each(n):
    if n >= 99: note(n); open('gate').read()
";
    let Some(suite) = Suite::new(&[("test_a.py", tests)]) else { return };
    let sandbox = &suite.sandbox;
    sandbox.fifo("gate");
    let muster = suite.start("run", &["--slots", "1", "--run-id", "r"]);
    until(|| sandbox.lines("effects") == ["99"], || muster.stdout() + &muster.stderr());
    interrupted(&muster, Signal::INT, "running tasks will finish");
    until(|| sandbox.last_run()["ledger"]["cancelled"] == 20, || sandbox.last_run().to_string());
    sandbox.release("gate");
    muster.wait().exits(130).says("120 selected = 100 passed + 20 cancelled");
    assert_eq!(sandbox.lines("effects"), ["99", "torn down"]);
}

/// The tasks clean up when they get SIGTERM, and never exit by themselves.
#[test]
fn sigterm_grants_a_grace_period() {
    let sandbox = Sandbox::new();
    let muster = start(&sandbox, "trap \"echo cleaned >> effects; exit\" TERM; while true; do read x < $gate; done");
    interrupted(&muster, Signal::TERM, "terminated: running tasks are killed");
    muster.wait().exits(130).says("7 selected = 0 passed + 7 cancelled");
    assert_eq!(sandbox.lines("effects").iter().filter(|line| *line == "cleaned").count(), 2);
    assert!(!sandbox.lines("effects").contains(&"more".to_owned()));
}

#[test]
fn second_interrupt_kills_tasks() {
    let sandbox = Sandbox::new();
    let muster = start(&sandbox, "trap : TERM; while true; do read x < $gate; done");
    interrupted(&muster, Signal::INT, "running tasks will finish");
    interrupted(&muster, Signal::INT, "running tasks are killed");
    muster.wait().exits(130).says("7 selected = 0 passed + 7 cancelled");
    assert_eq!(sandbox.last_run()["ledger"]["unaccounted"], 0);
}

#[test]
fn third_interrupt_exits_at_once() {
    let sandbox = Sandbox::new();
    let muster = start(&sandbox, "echo $$ >> pids; trap : TERM; while true; do read x < $gate; done");
    interrupted(&muster, Signal::INT, "running tasks will finish");
    muster.signal(Signal::INT);
    muster.signal(Signal::INT);
    let done = muster.wait();
    assert_eq!(done.code, Some(130), "{done:?}");
    for pid in sandbox.lines("pids") {
        let gone = || !std::path::Path::new("/proc").join(&pid).exists();
        until(gone, || format!("process {pid} is still there"));
    }
    sandbox.run("attach r").exits(130);
    assert_eq!(sandbox.last_run()["ledger"]["unaccounted"], 0);
}
