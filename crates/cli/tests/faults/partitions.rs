//! Tests coordinators that cannot reach each other.

use super::lab::Lab;
use super::net::Rule;
use super::{HELD, TASKS};
use crate::support::{Running, until};

const TWO: &[&str] = &["w1", "w2"];

/// Returns a cluster in the middle of a run. One task runs on each worker and waits.
fn in_mid_run(nodes: usize, workers: &[&str]) -> Option<(Lab, Running)> {
    let lab = Lab::up(nodes, "", workers)?;
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(workers.len(), &run);
    Some((lab, run))
}

/// Submits work as a client that can reach only one coordinator.
fn stray_work_for(lab: &Lab, node: &str) -> Running {
    lab.sandbox.write("stray.txt", "stray\tsh -c 'echo stray >> strays'\n");
    let line = format!("run --cmds stray.txt --run-id stray --cluster {}", lab.address(node));
    lab.begin_at(node, "stray", &line)
}

/// Checks that a leader without followers acknowledges nothing. The work that it received must be done when it can
/// reach them again.
fn a_lost_leader_acknowledges_nothing(rules: impl Fn(&Lab, &str) -> Vec<Rule>) {
    let Some((lab, run)) = in_mid_run(3, TWO) else { return };
    let lost = lab.leader(|_| true);
    lab.net.rule(&rules(&lab, &lost));
    let stray = stray_work_for(&lab, &lost);
    lab.leader(|node| node != lost);
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    assert!(!stray.stdout().contains("selected ="), "acknowledged by a leader without followers: {}", stray.stdout());
    assert_eq!(lab.sandbox.read("strays"), "");
    let runs = lab.ask("runs").exits(0);
    runs.says("night").does_not_say("stray");
    lab.net.rule(&[]);
    let done = stray.wait();
    if done.code != Some(0) {
        // The request was refused after some time, not acknowledged. The same command therefore continues the same run.
        done.exits(6);
        stray_work_for(&lab, &lost).wait().exits(0).says("1 selected = 1 passed");
    }
    assert_eq!(lab.sandbox.lines("strays"), ["stray"]);
    lab.until_equal();
    lab.recorded(TASKS).nothing_repeated();
}

#[test]
fn followerless_leader_confirms_none() {
    a_lost_leader_acknowledges_nothing(|lab, lost| {
        lab.others(lost).into_iter().map(|other| Rule::Cut(lost.to_owned(), other)).collect()
    });
}

#[test]
fn isolated_leader_confirms_nothing() {
    a_lost_leader_acknowledges_nothing(|lab, lost| lab.isolate(&[lost.to_owned()]));
}

/// Applies these rules to the packets from or to the leader. The run must still end, and the cluster must recover when
/// the packets pass again.
fn the_run_ends_whatever_is_lost(rules: impl Fn(&Lab, &str) -> Vec<Rule>) {
    let Some((lab, run)) = in_mid_run(3, TWO) else { return };
    let first = lab.leader(|_| true);
    lab.net.rule(&rules(&lab, &first));
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    lab.net.rule(&[]);
    lab.until_equal();
}

#[test]
fn leader_without_input_is_replaced() {
    the_run_ends_whatever_is_lost(|lab, leader| {
        lab.others(leader).into_iter().map(|other| Rule::OneWay(other, leader.to_owned())).collect()
    });
}

#[test]
fn leader_without_output_is_replaced() {
    the_run_ends_whatever_is_lost(|lab, leader| {
        lab.others(leader).into_iter().map(|other| Rule::OneWay(leader.to_owned(), other)).collect()
    });
}

#[test]
fn follower_without_input_keeps_term() {
    let Some((lab, run)) = in_mid_run(3, TWO) else { return };
    let leader = lab.leader(|_| true);
    let before = lab.led();
    let deaf = lab.others(&leader).remove(0);
    let rules: Vec<_> = lab.others(&deaf).into_iter().map(|other| Rule::OneWay(other, deaf.clone())).collect();
    lab.net.rule(&rules);
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    lab.net.rule(&[]);
    lab.until_equal();
    assert_eq!(lab.led(), before, "the term and its leader are what they were");
}

#[test]
fn monitor_names_a_cut_off_follower() {
    let Some(lab) = Lab::up(3, "", &["w1"]) else { return };
    let lost = lab.others(&lab.leader(|_| true)).remove(0);
    lab.net.rule(&lab.others(&lost).into_iter().map(|other| Rule::Cut(lost.clone(), other)).collect::<Vec<_>>());
    let report = || lab.ask("monitor --once").stdout;
    until(|| report().contains(&format!("{lost} is cut off from the leader")), report);
    lab.net.rule(&[]);
    until(|| report().contains("HEALTHY"), report);
}
