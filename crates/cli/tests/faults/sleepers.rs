//! Tests processes that are suspended for a while and resume after the cluster's state has changed.

use rustix::process::Signal;

use super::lab::{DESK, Lab, SHORT_LEASES};
use super::{HELD, TASKS};
use crate::support::{published, until};

const FOUR: &[&str] = &["w1", "w2", "w3", "w4"];

#[test]
fn suspended_leader_rejoins_safely() {
    let Some(lab) = Lab::up(3, SHORT_LEASES, FOUR) else { return };
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(FOUR.len(), &run);
    let held = ["w1", "w2", "w3"].map(|worker| lab.held_by(worker));
    let lost = lab.leader(|_| true);
    lab.signal(&lost, Signal::STOP);
    lab.signal("w1", Signal::STOP);
    lab.leader(|node| node != lost);
    // The new leader waits for a whole lease, and the old leader and w1 stay suspended for this time. The fourth worker
    // runs all other tasks, and then the task of w1.
    lab.open_but(&held);
    lab.until_started_again(&held[0]);
    // This request waits in the sockets of the old leader until it resumes.
    lab.sandbox.write("stray.txt", "stray\tsh -c 'echo stray >> strays'\n");
    let line = format!("run --cmds stray.txt --run-id stray --cluster {}", lab.address(&lost));
    let stray = lab.begin_at(&lost, "stray", &line);
    // The old leader last heard from the other workers before its suspension. They still hold leases that it granted.
    lab.signal(&lost, Signal::CONT);
    lab.signal("w1", Signal::CONT);
    lab.works("w1");
    lab.open();
    lab.ends_well(run, TASKS);
    // When this task has passed, w1 has also sent all its earlier messages.
    lab.works("w1");
    let record = lab.recorded(TASKS);
    record.repeated_only_of("w1");
    let attempts = held.each_ref().map(|task| record.attempts[task].iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(attempts, [vec!["w1", "w4"], vec!["w2"], vec!["w3"]]);
    let done = stray.wait();
    if done.code != Some(0) {
        done.exits(6);
        lab.ask("run --cmds stray.txt --run-id stray").exits(0).says("1 selected = 1 passed");
    }
    assert_eq!(lab.sandbox.lines("strays"), ["stray"]);
    lab.ask("runs").exits(0).says("stray").says("night");
    lab.until_equal();
}

#[test]
fn suspended_leader_gives_no_old_data() {
    let Some(lab) = Lab::up(3, "", &["w1"]) else { return };
    let old = lab.leader(|_| true);
    lab.signal(&old, Signal::STOP);
    let new = lab.leader(|node| node != old);
    lab.begin_by(&new, "told", "drain w1").wait().exits(0).says("worker w1 is draining");
    let asked = lab.begin_by(&old, "asked", "workers --output json");
    until(|| lab.net.unread(DESK, &old) > 0, || asked.stderr());
    lab.signal(&old, Signal::CONT);
    let done = asked.wait();
    match done.code {
        Some(0) => done.says("\"draining\":true"),
        _ => done.exits(6),
    };
    lab.until_equal();
}

#[test]
fn package_passes_with_paused_worker() {
    let Some(lab) = Lab::up(3, SHORT_LEASES, FOUR) else { return };
    let Some(suite) = published::unpack(&lab.sandbox) else { return };
    let run = lab.start_run_of(&suite);
    lab.until_held(FOUR.len(), &run);
    let test = lab.held_by("w1");
    lab.signal("w1", Signal::STOP);
    lab.open_but(std::slice::from_ref(&test));
    lab.until_started_again(&test);
    lab.signal("w1", Signal::CONT);
    lab.works("w1");
    lab.open();
    let record = lab.ends_green(run);
    assert!(record.starts.len() > published::TESTS_MIN, "no suite: {:?}", record.starts);
    record.repeated_only_of("w1");
    assert_eq!(record.started_again(), [test], "what had only waited there began elsewhere");
    lab.until_equal();
}
