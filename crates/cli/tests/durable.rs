//! Kills `muster` with SIGKILL repeatedly in the middle of a run. Results must be kept and not repeated. At most the
//! running tasks may run again, and the ledger must close.

use std::collections::BTreeMap;

use crate::support::{Sandbox, until};
use muster_client::Client;
use muster_frameworks::command;
use muster_proto::v1::{AddTasks, OpenRun};

/// Writes tasks that append their number to `effects`. Tasks in `held` then wait until `open` exists, or for the fifo.
fn jobs(sandbox: &Sandbox, count: usize, held: std::ops::Range<usize>) {
    let line = |n: usize| {
        let wait = if held.contains(&n) { "; test -e open || read x < gate" } else { "" };
        format!("task-{n}\tsh -c 'echo {n} >> effects{wait}'\n")
    };
    sandbox.write("jobs.txt", (0..count).map(line).collect::<String>());
    sandbox.fifo("gate");
}

/// Returns the number of times that each task took effect.
fn effects(sandbox: &Sandbox) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in sandbox.lines("effects") {
        *counts.entry(line).or_insert(0) += 1;
    }
    counts
}

#[test]
fn run_resumes_after_process_kill() {
    let sandbox = Sandbox::new();
    jobs(&sandbox, 30, 10..12);
    let muster = sandbox.start("first", "run --cmds jobs.txt --slots 2 --run-id night");
    let both_wait = || ["10", "11"].iter().all(|n| effects(&sandbox).contains_key(*n));
    until(both_wait, || format!("{:?}", effects(&sandbox)));
    let recorded = || sandbox.json("tasks night --state ended --output json").len();
    until(|| recorded() >= 10, || format!("{} results", recorded()));
    muster.kill();
    let kept = recorded();
    assert!(kept >= 10, "acknowledged results are kept: {kept}");

    sandbox.write("open", "");
    let done = sandbox.run("attach night").exits(0);
    done.says("30 selected = 30 passed\n");
    let counts = effects(&sandbox);
    assert_eq!(counts.len(), 30, "every task ran: {counts:?}");
    let repeated: Vec<_> = counts.iter().filter(|(_, count)| **count > 1).collect();
    assert!(
        repeated.len() <= 2 && repeated.iter().all(|(_, count)| **count == 2),
        "only what was running: {repeated:?}"
    );
    sandbox.run("attach night").exits(0).says("30 selected = 30 passed\n");
    let left = std::fs::read_dir(sandbox.data("spool")).expect("it is there").count();
    assert_eq!(left, 0, "what dead sessions left is cleaned up");
}

#[test]
fn same_run_id_resumes_then_repeats() {
    let sandbox = Sandbox::new();
    jobs(&sandbox, 8, 3..5);
    let muster = sandbox.start("first", "run --cmds jobs.txt --slots 2 --run-id night");
    until(|| ["3", "4"].iter().all(|n| effects(&sandbox).contains_key(*n)), || format!("{:?}", effects(&sandbox)));
    muster.kill();
    sandbox.write("open", "");
    sandbox.run("run --cmds jobs.txt --slots 2 --run-id night").exits(0).says("8 selected = 8 passed\n");
    let before = effects(&sandbox);
    sandbox.run("run --cmds jobs.txt --slots 2 --run-id night").exits(0).says("8 selected = 8 passed\n");
    assert_eq!(effects(&sandbox), before, "nothing ran again");
}

#[test]
fn run_id_with_other_tests_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.write("one.txt", "true\necho a\n");
    sandbox.write("two.txt", "true\necho b\n");
    sandbox.run("run --cmds one.txt --run-id night").exits(0);
    let done = sandbox.run("run --cmds two.txt --run-id night").exits(2);
    done.says("only selected now: echo b").says("only in the run: echo a");
    sandbox.run("run --cmds one.txt --run-id night --retries 2").exits(2).says("--retries: now 2, in the run 0");
}

/// Writes tasks that are so large that five of them fill one chunk of a submission.
fn large_jobs(sandbox: &Sandbox, count: usize) {
    let argument = "x".repeat(100_000);
    let line = |n: usize| format!("task-{n}\ttrue {argument} {argument}\n");
    sandbox.write("large.txt", (0..count).map(line).collect::<String>());
}

/// Acts like a `muster run` that is killed during its submission: opens the run and sends one chunk.
fn submit_half(sandbox: &Sandbox, run_id: &str) {
    let host: serde_json::Value =
        serde_json::from_str(&sandbox.read(sandbox.data("host.json"))).expect("somebody hosts");
    let socket = host["socket"].as_str().expect("it listens").to_owned();
    let mut tasks = command::from_cmds_file(&sandbox.path("large.txt"), false).expect("a list of commands");
    tasks.truncate(5);
    let submit = async {
        let client = Client::connect_unix(socket).await.expect("somebody hosts");
        let like = client.get("holds").await.expect("it is there");
        let run_id = run_id.to_owned();
        let open =
            OpenRun { run_id: run_id.clone(), client: like.client, project: like.project, options: like.options };
        client.open(open).await.expect("a new run");
        client.add(AddTasks { run_id, seq: 0, tasks }).await.expect("its first chunk");
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(submit);
}

#[test]
fn same_command_completes_submission() {
    let sandbox = Sandbox::new();
    jobs(&sandbox, 1, 0..1);
    let muster = sandbox.start("holds", "run --cmds jobs.txt --slots 2 --run-id holds");
    until(|| !effects(&sandbox).is_empty(), || muster.stdout() + &muster.stderr());
    large_jobs(&sandbox, 7);
    submit_half(&sandbox, "night");
    muster.kill();

    large_jobs(&sandbox, 4);
    sandbox.run("run --cmds large.txt --run-id night").exits(2).says("only in the run: task-4");
    large_jobs(&sandbox, 7);
    sandbox.write("open", "");
    sandbox.run("run --cmds large.txt --run-id night").exits(0).says("continues").says("7 selected = 7 passed");
    sandbox.run("attach holds").exits(0).says("1 selected = 1 passed");
}

#[test]
fn incomplete_run_shows_next_commands() {
    let sandbox = Sandbox::new();
    jobs(&sandbox, 1, 0..1);
    let muster = sandbox.start("holds", "run --cmds jobs.txt --slots 2 --run-id holds");
    until(|| !effects(&sandbox).is_empty(), || muster.stdout() + &muster.stderr());
    large_jobs(&sandbox, 7);
    submit_half(&sandbox, "night");
    let follower = sandbox.start("follower", "attach night");
    follower.until_stdout(|text| text.contains("--run-id night") && text.contains("muster cancel night"));
    let ended = || sandbox.json("tasks night --state ended --output json").len();
    until(|| ended() == 5, || format!("{} have ended", ended()));
    sandbox.run("cancel night").exits(0);
    follower.wait().exits(130).says("5 selected = 5 passed").says("cancelled on request");
    sandbox.write("open", "");
    sandbox.release("gate");
    muster.wait().exits(0);
}

#[test]
fn repeated_kills_repeat_no_result() {
    const TASKS: usize = 120;
    const SLOTS: usize = 2;
    const KILLS: usize = 10;
    let sandbox = Sandbox::new();
    let line = |n: usize| format!("task-{n}\tsh -c 'echo {n} >> effects; sleep 0.01'\n");
    sandbox.write("jobs.txt", (0..TASKS).map(line).collect::<String>());
    let mut command = format!("run --cmds jobs.txt --slots {SLOTS} --run-id night");
    for round in 0..KILLS {
        let before = sandbox.lines("effects").len();
        let muster = sandbox.start(&format!("round-{round}"), &command);
        until(
            || sandbox.lines("effects").len() >= before + 6,
            || format!("round {round}\n{}\n{}", muster.stdout(), muster.stderr()),
        );
        muster.kill();
        command = format!("attach night --slots {SLOTS}");
    }
    let done = sandbox.run(&command).exits(0);
    done.says(&format!("{TASKS} selected = {TASKS} passed\n"));
    let counts = effects(&sandbox);
    assert_eq!(counts.len(), TASKS, "every task ran: {counts:?}");
    let again: usize = counts.values().map(|count| count - 1).sum();
    assert!(again <= KILLS * SLOTS, "{again} repeated, at most {} were running when it was killed", KILLS * SLOTS);
    let rows = sandbox.json("tasks night --output json");
    assert!(rows.iter().all(|row| row["result"] == "passed"), "{rows:?}");
}

#[test]
fn killed_muster_leaves_no_processes() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "sh -c 'sleep 1000 & echo $! > child; echo $$ > shell; wait'\n");
    let muster = sandbox.start("first", "run --cmds jobs.txt --grace 0");
    until(|| sandbox.read("shell").ends_with('\n'), || "the task does not start".into());
    muster.kill();
    for name in ["shell", "child"] {
        let pid = sandbox.read(name).trim().to_owned();
        let gone = || !std::path::Path::new("/proc").join(&pid).exists();
        until(gone, || format!("{name} {pid} is still there"));
    }
}

/// Every command reads the log, so it must not grow with the number of earlier runs.
#[test]
fn earlier_runs_leave_the_log() {
    let sandbox = Sandbox::new();
    let padding = "x".repeat(20_000);
    sandbox.write("jobs.txt", (0..25).map(|n| format!("task-{n}\ttrue {padding}\n")).collect::<String>());
    for number in 0..12 {
        sandbox.run(&format!("run --cmds jobs.txt --data-dir data --run-id r{number}")).exits(0);
    }
    let files = std::fs::read_dir(sandbox.path("data/raft/log")).expect("there");
    let bytes: u64 = files.map(|file| file.and_then(|file| file.metadata()).expect("readable").len()).sum();
    assert!(bytes < 4 << 20, "{bytes} of 6 MB are left");
    assert_eq!(sandbox.json("tasks r0 --data-dir data --output json").len(), 25);
}
