//! Tests the loss of as many coordinators as the cluster tolerates, and of one more.

use super::lab::Lab;
use super::{HELD, TASKS};

/// Kills `dying` coordinators in the middle of a run, each time the current leader. The run must still end.
fn a_minority_dies(nodes: usize, dying: usize) {
    let Some(lab) = Lab::up(nodes, "", &["w1", "w2"]) else { return };
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(2, &run);
    let mut dead = Vec::new();
    for _ in 0..dying {
        let leader = lab.leader(|node| !dead.contains(&node.to_owned()));
        lab.kill(&leader);
        dead.push(leader);
    }
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    dead.iter().for_each(|node| lab.start(node));
    lab.until_equal();
    lab.recorded(TASKS).nothing_repeated();
}

#[test]
fn run_survives_two_of_five_lost() {
    a_minority_dies(5, 2);
}

#[test]
fn run_survives_three_of_seven_lost() {
    a_minority_dies(7, 3);
}

#[test]
fn run_stalls_until_majority_returns() {
    let Some(lab) = Lab::up(3, "", &["w1", "w2"]) else { return };
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(2, &run);
    let first = lab.leader(|_| true);
    let second = lab.others(&first).remove(0);
    lab.kill(&first);
    lab.kill(&second);
    lab.open();
    // Without a majority, a new request must be refused with a clear message.
    let refused = lab.begin("refused", "drain w1").wait().exits(6);
    refused.says("retry");
    let told = run.stdout().lines().filter(|line| line.contains("\"type\":\"result\"")).count();
    assert!(told < TASKS, "what nobody could record was told: {}", run.stdout());
    lab.start(&first);
    lab.start(&second);
    lab.ends_well(run, TASKS).nothing_repeated();
    lab.until_equal();
}
