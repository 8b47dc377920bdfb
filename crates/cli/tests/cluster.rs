//! Runs three coordinators and four workers as real processes. Some of them exit, stop, or come back in the middle of a
//! run.

mod audit;
mod command;
mod config;
mod doctor;
mod growing;
mod hosts;
mod killers;
mod monitor;
mod reading;
mod recover;
mod refusals;
mod removed;
mod rig;
mod service;
mod sites;
mod slow_readers;

use crate::support::{Done, Running, Sandbox, published, until};
use rig::Cluster;
use rustix::process::Signal;

/// Four workers that each run one task at a time.
const FOUR: &str = "--workers 4 --slots 1";
/// Number of tasks in a run, and index of the first task that waits. One such task runs on each worker when the test
/// causes a fault.
const TASKS: usize = 40;
const HELD: usize = 12;

/// Returns a cluster with a run in progress. A waiting task runs on each of its four workers.
fn in_mid_run() -> (Cluster, Running) {
    let cluster = Cluster::up(FOUR);
    cluster.jobs(TASKS, HELD);
    let run = cluster.start_run("");
    cluster.until_held(HELD, 4, &run);
    (cluster, run)
}

/// Checks that the run passed normally and reported the cost of the change of leaders.
#[track_caller]
fn passed_and_told(done: Done, lost: &str, tasks: usize) {
    let done = done.exits(0).says(&format!("{tasks} selected = {tasks} passed\n"));
    // A machine under load may have had other elections, too.
    let told = done.stdout.lines().find(|line| line.contains(&format!("leader {lost} lost, ")));
    let told = told.unwrap_or_else(|| panic!("{}", done.stdout));
    assert!(told.contains(" elected in ") && told.contains(", 0 results lost, 0 repeated"), "{told}");
}

#[test]
fn killed_leader_loses_no_result() {
    let (cluster, run) = in_mid_run();
    let lost = cluster.leader(|_| true);
    cluster.cluster("kill leader").exits(0).says(&lost);
    cluster.leader(|name| name != lost);
    cluster.open();
    passed_and_told(run.wait(), &lost, TASKS);
    cluster.each_ran_once(TASKS);
    cluster.cluster(&format!("start {lost}")).exits(0);
    cluster.until_caught_up(&lost);
}

#[test]
fn package_passes_despite_dead_leader() {
    let sandbox = Sandbox::new();
    let Some(suite) = published::unpack(&sandbox) else { return };
    let cluster = Cluster::in_sandbox(sandbox, FOUR);
    let run = cluster.sandbox.start("run", &format!("{suite} --run-id night --cluster {}", cluster.addresses));
    let wait = || cluster.sandbox.lines("waiting").len() == 4;
    until(wait, || format!("{}\n{}{}", cluster.effects().len(), run.stdout(), run.stderr()));
    let lost = cluster.leader(|_| true);
    cluster.cluster("kill leader").exits(0).says(&lost);
    cluster.leader(|name| name != lost);
    cluster.open();
    let done = run.wait();
    let tests = cluster.effects().len();
    assert!(tests > published::TESTS_MIN, "{tests} tests are no suite: {}", done.stdout);
    passed_and_told(done, &lost, tests);
    cluster.each_ran_once(tests);
}

#[test]
fn killed_follower_catches_up() {
    let (cluster, run) = in_mid_run();
    let follower = cluster.follower();
    cluster.cluster(&format!("kill {follower}")).exits(0);
    assert_eq!(cluster.cluster("status").code, Some(1), "a process is missing");
    cluster.open();
    run.wait().exits(0).says(&format!("{TASKS} selected = {TASKS} passed\n"));
    cluster.each_ran_once(TASKS);
    cluster.cluster(&format!("start {follower}")).exits(0);
    cluster.until_caught_up(&follower);
    cluster.cluster("status").exits(0);
}

#[test]
fn worker_leaves_past_a_coordinator_that_hangs() {
    let cluster = Cluster::up("--workers 1");
    cluster.signal("node-1", Signal::STOP);
    // A finished run shows that the worker uses another coordinator.
    let others = cluster.addresses.split_once(',').expect("there are three").1;
    cluster.jobs(1, 1);
    cluster.sandbox.run(&format!("run --cluster {others} --cmds jobs.txt")).exits(0);
    cluster.signal("w1", Signal::TERM);
    until(|| cluster.status()["workers"][0]["pid"].is_null(), || cluster.status().to_string());
    cluster.signal("node-1", Signal::CONT);
    let log = cluster.sandbox.read("cluster/logs/w1.log");
    assert!(!log.contains("cannot report that this worker has left"), "{log}");
}

#[test]
fn resumed_leader_expires_no_session() {
    let (cluster, run) = in_mid_run();
    let sessions = cluster.sessions();
    let lost = cluster.leader(|_| true);
    cluster.signal(&lost, Signal::STOP);
    cluster.leader(|name| name != lost);
    let all_over = || run.stdout().contains(&format!("leader {lost} lost, "));
    until(all_over, || format!("{}\n{}", run.stdout(), cluster.status()));
    cluster.signal(&lost, Signal::CONT);
    until(|| cluster.node(&lost)["role"] == "follower", || cluster.status().to_string());
    assert_eq!(cluster.sessions(), sessions, "no worker was given up");
    cluster.open();
    passed_and_told(run.wait(), &lost, TASKS);
    cluster.each_ran_once(TASKS);
    cluster.until_caught_up(&lost);
}

#[test]
fn leadership_transfer_fails_no_call() {
    let (cluster, run) = in_mid_run();
    let to = cluster.follower();
    let admin = |line: &str| cluster.sandbox.run(&format!("admin --cluster {} {line}", cluster.addresses));
    admin(&format!("transfer-leader {to}")).exits(0).says(&format!("{to} leads"));
    cluster.sandbox.run(&format!("tasks night --cluster {}", cluster.addresses)).exits(0);
    cluster.open();
    let done = run.wait();
    assert_eq!(done.stderr, "", "no request failed");
    let done = done.exits(0).says(&format!("{TASKS} selected = {TASKS} passed\n")).does_not_say("trying again");
    done.says(&format!(" handed over to {to}, which leads after ")).does_not_say(" elected in ");
    cluster.each_ran_once(TASKS);
}

#[test]
fn any_coordinator_is_a_cluster_entry() {
    let mut cluster = Cluster::up("--workers 2 --slots 1");
    let follower = cluster.follower();
    cluster.addresses = cluster.address(&follower);
    let entry = cluster.addresses.clone();
    cluster.sandbox.write("jobs.txt", "one\ttrue\ntwo\ttrue\n");
    let run = cluster.start_run("").wait();
    run.exits(0).says("2 selected = 2 passed\n");
    let ask = |line: &str| cluster.sandbox.run(&format!("{line} --cluster {entry}")).exits(0);
    let states = || {
        let nodes = cluster.sandbox.json(&format!("nodes --checksum --output json --cluster {entry}"));
        nodes.iter().map(|node| (node["checksum_applied"].as_u64(), node["checksum"].clone())).collect::<Vec<_>>()
    };
    // Only the archiving of the run can still change the state, and only at first.
    let changes_nothing = || {
        let before = states();
        ask("tasks night").says("one").says("two");
        ask("workers").says("w1").says("w2");
        ask("runs").says("night");
        ask("nodes").says("leader");
        ask("status").says("0 live");
        ask("why night 0").says("one");
        before.len() == 3 && before == states()
    };
    until(changes_nothing, || format!("{:?}", states()));
}
