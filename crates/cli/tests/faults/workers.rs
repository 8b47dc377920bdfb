//! Tests workers that no coordinator can reach, that can reach only some coordinators, and that are killed.

use super::lab::{Lab, PATIENT, SHORT_LEASES, name};
use super::net::Rule;
use super::{HELD, TASKS};
use crate::support::{Running, published, until};

const FOUR: &[&str] = &["w1", "w2", "w3", "w4"];

/// Returns a cluster in the middle of a run. One task runs on each worker and waits.
fn in_mid_run(options: &str, workers: &[&str]) -> Option<(Lab, Running)> {
    let lab = Lab::up(3, options, workers)?;
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(workers.len(), &run);
    Some((lab, run))
}

#[test]
fn isolated_worker_stops_before_rerun() {
    its_test_goes_to_another_worker(|lab| lab.isolate(&["w1".to_owned()]));
}

#[test]
fn worker_without_input_loses_test() {
    its_test_goes_to_another_worker(|lab| {
        lab.nodes.iter().map(|node| Rule::OneWay(node.clone(), "w1".to_owned())).collect()
    });
}

/// Checks that another worker runs the task of w1 after these rules make it impossible on w1.
fn its_test_goes_to_another_worker(rules: impl Fn(&Lab) -> Vec<Rule>) {
    let Some((lab, run)) = in_mid_run(SHORT_LEASES, &["w1", "w2"]) else { return };
    let task = lab.held_by("w1");
    lab.net.rule(&rules(&lab));
    lab.open_but(std::slice::from_ref(&task));
    // The record is checked later to ensure that no start of the task overlapped with an earlier one.
    lab.until_started_again(&task);
    lab.net.rule(&[]);
    lab.works("w1");
    lab.open();
    lab.ends_well(run, TASKS);
    // When this task has passed, w1 has also sent all its earlier messages.
    lab.works("w1");
    let record = lab.recorded(TASKS);
    record.repeated_only_of("w1");
    assert_eq!(record.attempts[&task], ["w1", "w2"]);
    lab.until_equal();
}

#[test]
fn result_of_returning_worker_counts() {
    let Some((lab, run)) = in_mid_run("", &["w1", "w2"]) else { return };
    let task = lab.held_by("w1");
    lab.net.rule(&lab.isolate(&["w1".to_owned()]));
    lab.open_but(&(HELD..TASKS).map(name).filter(|name| *name != task).collect::<Vec<_>>());
    until(|| !lab.executes(&task), || format!("{task} goes on"));
    lab.net.rule(&[]);
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    lab.until_equal();
}

/// Kills w1 while one of its tasks waits. Checks that only this task gets another attempt.
fn what_ran_on_a_killed_worker_runs_again(lab: &Lab, run: Running) {
    let task = lab.held_by("w1");
    lab.kill("w1");
    until(|| !lab.executes(&task), || format!("{task} outlives its worker"));
    lab.open();
    let record = lab.ends_green(run);
    record.repeated_only_of("w1");
    assert_eq!(record.started_again(), [task], "what had only waited there began elsewhere");
    lab.until_equal();
}

#[test]
fn only_killed_worker_tasks_run_again() {
    let Some((lab, run)) = in_mid_run(SHORT_LEASES, FOUR) else { return };
    what_ran_on_a_killed_worker_runs_again(&lab, run);
}

#[test]
fn package_passes_despite_dead_worker() {
    let Some(lab) = Lab::up(3, SHORT_LEASES, FOUR) else { return };
    let Some(suite) = published::unpack(&lab.sandbox) else { return };
    let run = lab.start_run_of(&suite);
    lab.until_held(FOUR.len(), &run);
    what_ran_on_a_killed_worker_runs_again(&lab, run);
    assert!(lab.starts().len() > published::TESTS_MIN, "no suite: {:?}", lab.starts());
}

#[test]
fn followers_relay_workers_to_leader() {
    let Some((lab, run)) = in_mid_run(PATIENT, FOUR) else { return };
    let (leader, elections) = (lab.leader(|_| true), lab.elections());
    let rules: Vec<_> = lab.workers().into_iter().map(|worker| Rule::Cut(leader.clone(), worker)).collect();
    lab.net.rule(&rules);
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    assert_eq!((lab.leader(|_| true), lab.elections()), (leader, elections));
    lab.net.rule(&[]);
    lab.until_equal();
}

#[test]
fn one_follower_keeps_worker_going() {
    let Some((lab, run)) = in_mid_run("", &["w1", "w2"]) else { return };
    let leader = lab.leader(|_| true);
    let entry = lab.others(&leader).pop().expect("there are three");
    let rules: Vec<_> = lab.others(&entry).into_iter().map(|node| Rule::Cut(node, "w1".to_owned())).collect();
    lab.net.rule(&rules);
    lab.open();
    let record = lab.ends_well(run, TASKS);
    record.nothing_repeated();
    // The worker must do this new work although it can reach only one follower.
    lab.works("w1");
    lab.net.rule(&[]);
    lab.until_equal();
}
