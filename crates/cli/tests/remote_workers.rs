//! Workers join late, drain, and leave in order while a run continues.

use std::collections::BTreeMap;

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};
use rustix::process::Signal;

/// Returns the number of times that each task took effect.
fn effects(sandbox: &Sandbox) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in sandbox.lines("effects") {
        *counts.entry(line).or_insert(0) += 1;
    }
    counts
}

/// Writes tasks that append their number to `effects`. Each of the first `held` tasks then waits for its own fifo.
fn jobs(sandbox: &Sandbox, count: usize, held: usize) {
    let line = |n: usize| {
        let wait = if n < held { format!("; test -e open || read x < gate{n}") } else { String::new() };
        format!("task-{n}\tsh -c 'echo {n} >> effects{wait}'\n")
    };
    (0..held).for_each(|n| drop(sandbox.fifo(&format!("gate{n}"))));
    sandbox.write("jobs.txt", (0..count).map(line).collect::<String>());
}

/// Returns the names of the workers that had an attempt of each task.
fn workers_of(sandbox: &Sandbox, nodes: &Nodes, run: &str) -> Vec<Vec<String>> {
    let rows = sandbox.json(&nodes.line(&format!("tasks {run} --output json")));
    let names = |row: &serde_json::Value| {
        let attempts = row["attempts"].as_array().expect("a list").iter();
        attempts.map(|attempt| attempt["worker"].as_str().expect("a name").to_owned()).collect()
    };
    rows.iter().map(names).collect()
}

#[test]
fn worker_joining_mid_run_gets_tasks() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _first = nodes.worker(&sandbox, "w1", "--slots 1");
    // Each task waits until it is released. There are more tasks than w1 may lease at once, so it cannot hold the whole
    // queue.
    let line = |n: usize| format!("task-{n}\tsh -c 'echo {n} >> effects; test -e open || read x < gate; true'\n");
    sandbox.fifo("gate");
    sandbox.write("jobs.txt", (0..400).map(line).collect::<String>());
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| !effects(&sandbox).is_empty(), || run.stdout());
    let _second = nodes.worker(&sandbox, "w2", "--slots 1");
    until(|| effects(&sandbox).len() == 2, || format!("{:?}", effects(&sandbox)));
    sandbox.write("open", "");
    until(
        || {
            sandbox.try_release("gate");
            run.stdout().contains("selected")
        },
        || run.stdout(),
    );
    run.wait().exits(0).says("400 selected = 400 passed");
    let counts = effects(&sandbox);
    assert!(counts.len() == 400 && counts.values().all(|count| *count == 1), "{counts:?}");
    assert!(workers_of(&sandbox, &nodes, "r").iter().any(|workers| workers == &["w2"]));
}

#[test]
fn drain_timeout_lets_tests_finish() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let leaving = nodes.worker(&sandbox, "w1", "--slots 1 --drain-timeout 10m");
    jobs(&sandbox, 20, 1);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| effects(&sandbox).len() == 1, || run.stdout());
    until(|| nodes.leased(&sandbox) > 1, || "w1 has nothing in its queue".to_owned());
    leaving.signal(Signal::TERM);
    until(|| nodes.leased(&sandbox) == 1, || "what had not started is not given back".to_owned());
    let _staying = nodes.worker(&sandbox, "w2", "--slots 1");
    until(|| effects(&sandbox).len() == 20, || run.stdout());
    sandbox.release("gate0");
    leaving.wait().exits(0).says("running tasks may finish within 10m");
    run.wait().exits(0).says("20 selected = 20 passed");
    let counts = effects(&sandbox);
    assert!(counts.values().all(|count| *count == 1), "nothing ran twice: {counts:?}");
    let workers = workers_of(&sandbox, &nodes, "r");
    assert_eq!(workers[0], ["w1"], "it ended where it had begun");
}

#[test]
fn unfinished_drain_tasks_run_first() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let leaving = nodes.worker(&sandbox, "w1", "--slots 1 --drain-timeout 1ms");
    jobs(&sandbox, 20, 1);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r --grace 0"));
    until(|| effects(&sandbox).len() == 1, || run.stdout());
    leaving.signal(Signal::TERM);
    leaving.wait().exits(0);
    sandbox.write("open", "");
    let _staying = nodes.worker(&sandbox, "w2", "--slots 1");
    run.wait().exits(0).says("20 selected = 20 passed");
    assert_eq!(effects(&sandbox)["0"], 2);
    assert_eq!(sandbox.lines("effects")[1], "0", "what was taken from it comes first");
    let workers = workers_of(&sandbox, &nodes, "r");
    assert_eq!(workers[0], ["w1", "w2"]);
}

#[test]
fn terminated_worker_returns_tasks() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let leaving = nodes.worker(&sandbox, "w1", "--slots 1");
    jobs(&sandbox, 20, 1);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r --grace 0"));
    until(|| effects(&sandbox).len() == 1, || run.stdout());
    until(|| nodes.leased(&sandbox) > 1, || "w1 has nothing in its queue".to_owned());
    leaving.signal(Signal::TERM);
    leaving.wait().exits(0);
    sandbox.write("open", "");
    let _staying = nodes.worker(&sandbox, "w2", "--slots 1");
    run.wait().exits(0).says("20 selected = 20 passed");
    let counts = effects(&sandbox);
    let repeated: Vec<_> = counts.iter().filter(|(_, count)| **count > 1).collect();
    assert_eq!(repeated, [(&"0".to_owned(), &2)], "only what was killed runs again");
    assert_eq!(counts.len(), 20);
}

#[test]
fn worker_after_orderly_exit_has_left() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let [leaving, _staying] = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    jobs(&sandbox, 1, 1);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r --needs host=none"));
    run.until_stdout(|text| text.contains("no connected worker can ever run"));
    leaving.signal(Signal::TERM);
    leaving.wait().exits(0);
    assert_eq!(nodes.workers(&sandbox), ["w2"], "by the time it is gone");
    run.until_stdout(|text| text.contains("worker w1 left: it was told to stop"));
    let status = sandbox.run(&nodes.line("status")).exits(0);
    status.says("slots     1\n").says("lost after 15.2 s of silence").does_not_say("away");
    assert!(nodes.processes[0].stdout().contains("workers: a heartbeat every 1.0 s; lost after 15.2 s of silence"));
    assert!(!run.stdout().contains("lost"), "{}", run.stdout());
}

#[test]
fn new_leader_keeps_worker_draining() {
    let sandbox = Sandbox::new();
    let mut nodes = Nodes::start(&sandbox, 3);
    let _draining = nodes.worker(&sandbox, "w1", "--slots 1");
    jobs(&sandbox, 20, 1);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| effects(&sandbox).len() == 1, || run.stdout());
    sandbox.run(&nodes.line("drain w1")).exits(0).says("worker w1 is draining: no new tasks");
    sandbox.run(&nodes.line("drain w1")).exits(0).says("worker w1 is already draining");
    sandbox.run(&nodes.line("drain nobody")).exits(2).says("there is no worker \"nobody\"; workers: w1");
    until(|| nodes.leased(&sandbox) == 1, || "what had not started is not handed back".to_owned());
    sandbox.run(&nodes.line("why r 1")).exits(0).says("w1 drains");
    let leader = nodes.processes.iter().position(|node| node.stdout().contains("this node leads")).expect("one");
    nodes.processes.remove(leader).kill();
    let still = || sandbox.run(&nodes.line("workers")).stdout.contains("draining");
    until(still, || "the next leader does not know that w1 drains".to_owned());
    let _other = nodes.worker(&sandbox, "w2", "--slots 1");
    until(|| effects(&sandbox).len() == 20, || format!("{:?}", effects(&sandbox)));
    sandbox.release("gate0");
    run.wait().exits(0).says("20 selected = 20 passed");
    let on_w1 = workers_of(&sandbox, &nodes, "r").iter().filter(|workers| workers.contains(&"w1".to_owned())).count();
    assert_eq!(on_w1, 1, "only what ran when it was drained");
    let counts = effects(&sandbox);
    assert!(counts.values().all(|count| *count == 1), "{counts:?}");
    sandbox.run(&nodes.line("undrain w1")).exits(0).says("worker w1 gets tasks again");
    let workers = sandbox.run(&nodes.line("workers")).exits(0);
    assert!(!workers.stdout.contains("draining"), "{}", workers.stdout);
}

#[test]
fn idle_worker_takes_queued_tasks() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    // After the short tasks, both workers have learned that tasks are short, and lease many in advance.
    let mut lines: String = (0..200).map(|n| format!("short-{n}\ttrue\n")).collect();
    sandbox.fifo("gate");
    lines.push_str("long\tsh -c 'read x < gate'\n");
    lines.extend((0..30).map(|n| format!("task-{n}\tsh -c 'echo {n} >> effects'\n")));
    sandbox.write("jobs.txt", lines);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| effects(&sandbox).len() == 30, || format!("{:?}", effects(&sandbox)));
    sandbox.release("gate");
    run.wait().exits(0).says("231 selected = 231 passed").does_not_say("again");
    assert!(effects(&sandbox).values().all(|count| *count == 1), "{:?}", effects(&sandbox));
    assert!(workers_of(&sandbox, &nodes, "r").iter().all(|workers| workers.len() == 1), "nothing was retried");
}

#[test]
fn drained_worker_stays_so_on_restart() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let first = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.run(&nodes.line("drain w1")).exits(0).says("worker w1 is draining");
    first.signal(Signal::TERM);
    first.wait().exits(0);
    let _second = nodes.worker(&sandbox, "w1", "--slots 1");
    until(|| sandbox.run(&nodes.line("workers")).stdout.contains("draining"), || "it is ready again".to_owned());
    sandbox.run(&nodes.line("undrain w1")).exits(0).says("worker w1 gets tasks again");
    sandbox.write("jobs.txt", "true\n");
    sandbox.run(&nodes.line("run --cmds jobs.txt")).exits(0).says("1 passed");
}

#[test]
fn impossible_needs_are_reported() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 1 --label zone=a");
    sandbox.write("jobs.txt", "one\techo said\n");
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r --needs zone=b"));
    let said = "no connected worker can ever run the tasks that need zone=b: worker w1: needs zone=b, has zone=a";
    run.until_stdout(|text| text.split_whitespace().collect::<Vec<_>>().join(" ").contains(said));
    let why = sandbox.run(&nodes.line("why r 0")).exits(0);
    why.says("no connected worker can ever run it").says("worker w1: needs zone=b, has zone=a");
    let _other = nodes.worker(&sandbox, "w2", "--slots 1 --label zone=b");
    let done = run.wait().exits(0).says("1 selected = 1 passed");
    let words = done.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("worker w2 can run tasks that need zone=b"), "{words}");
    assert_eq!(workers_of(&sandbox, &nodes, "r"), [["w2"]]);
    sandbox.run(&nodes.line("run --cmds jobs.txt --run-id r --needs zone=a")).exits(2).says("changed --needs: one");
}

/// Returns the number of ended attempts in a spool. After the header, each record has its length, a checksum and that
/// many bytes.
fn records(spool: &[u8]) -> usize {
    let mut rest = spool.get(36..).unwrap_or_default();
    let mut count = 0;
    while let Some(length) = rest.first_chunk::<4>().map(|length| u32::from_le_bytes(*length) as usize) {
        let Some(next) = rest.get(8 + length..) else { break };
        (rest, count) = (next, count + 1);
    }
    count
}

#[test]
fn spooled_results_survive_deaths() {
    let sandbox = Sandbox::new();
    let mut nodes = Nodes::start(&sandbox, 1);
    let worker = nodes.worker(&sandbox, "w1", "--slots 2");
    jobs(&sandbox, 2, 2);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| effects(&sandbox).len() == 2, || run.stdout());
    // Tasks begin before the coordinator knows that the run has all its tasks.
    until(|| sandbox.json(&nodes.line("runs --output json"))[0]["sealed"] == true, || run.stdout());
    nodes.processes.remove(0).kill();
    let spool = sandbox.path("data-w1/spool/1.spool");
    ["gate0", "gate1"].iter().for_each(|gate| sandbox.release(gate));
    // Both attempts end, and their results stay in the spool because there is no coordinator.
    let records = || records(&std::fs::read(&spool).unwrap_or_default());
    until(|| records() == 2, || format!("{} ended attempts in the spool", records()));
    worker.kill();
    run.kill();
    nodes.restart(&sandbox, 0);
    let _again = nodes.worker(&sandbox, "w1", "--slots 2");
    sandbox.run(&nodes.line("attach r")).exits(0).says("2 selected = 2 passed");
    let counts = effects(&sandbox);
    assert!(counts.len() == 2 && counts.values().all(|count| *count == 1), "nothing runs again: {counts:?}");
    until(|| !spool.exists(), || "the spool of a session that is settled stays behind".to_owned());
}

/// Two tasks that wait for each other, so both must run at the same time.
#[test]
fn concurrent_tasks_share_no_resource() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 4 --resource gpu=2 --resource licence=2 --resource cpu=8");
    let rows = sandbox.json(&nodes.line("workers --output json"));
    let has = |name: &str| rows[0]["resources"][name].as_u64();
    assert_eq!((has("gpu"), has("licence"), has("cpu")), (Some(2), Some(2), Some(8)));
    let line = |name: &str| {
        let shell = "echo $CUDA_VISIBLE_DEVICES >> seen; while test $(wc -l < seen) -lt 2; do sleep 0.01; done";
        format!("{}\n", serde_json::json!({"name": name, "shell": shell, "resources": {"gpu": 1, "cpu": 2}}))
    };
    sandbox.write("jobs.jsonl", line("a") + &line("b"));
    sandbox.run(&nodes.line("run --cmds jobs.jsonl --timeout 60s --needs licence=1")).exits(0);
    let mut seen = sandbox.lines("seen");
    seen.sort();
    assert_eq!(seen, ["0", "1"]);
}

#[test]
fn retry_elsewhere_waits_for_worker() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _first = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.write("jobs.txt", "flaky\tsh -c 'echo x >> effects; test $(wc -l < effects) -gt 1'\n");
    let line = "run --cmds jobs.txt --run-id r --retries 1 --retry-elsewhere require --confirm-failures off";
    let run = sandbox.start("run", &nodes.line(line));
    let note = "failures on w1 must be retried on another worker, but none matches";
    until(|| run.stdout().contains(note), || run.stdout());
    let _second = nodes.worker(&sandbox, "w2", "--slots 1");
    run.wait().exits(0).says("1 flaky");
    assert_eq!(workers_of(&sandbox, &nodes, "r"), [["w1", "w2"]]);
}

#[test]
fn monitor_sees_unrunnable_tasks() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 1");
    sandbox.write("jobs.txt", "true\n");
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --needs os=plan9"));
    run.until_stdout(|text| text.contains("can ever run"));
    sandbox.run(&nodes.line("monitor --once")).exits(1).says("tasks wait that no worker can run");
}
