//! Tests that are known to be unreliable. They are executed and counted, but do not fail the run and do not count
//! against a worker. After every entry the harness also recounts everything (`invariants::check`).

use crate::harness::{World, after, task};
use muster_core::{State, explain};
use muster_proto::v1::*;

fn quarantine() -> Quarantine {
    Quarantine { owner: "ann".into(), until: "2999-12-31".into(), reason: "its port is taken now and then".into() }
}

fn known(name: &str) -> TaskSpec {
    TaskSpec { quarantine: Some(quarantine().into()), ..task(name) }
}

/// Creates a run with one quarantined task and one normal task, and a worker with two slots.
fn world(options: RunOptions) -> World {
    let mut world = World::with_run(options, vec![known("bad"), task("good")]);
    world.register("w1", 2);
    assert_eq!(world.schedule(), 2);
    world
}

#[test]
fn quarantined_failure_fails_no_run() {
    for outcome in [Outcome::Failed, Outcome::TimedOut, Outcome::Crashed] {
        let mut world = world(RunOptions::default());
        world.finish(0, outcome).expect("taken");
        world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
        world.finish(1, Outcome::Passed).expect("taken");
        let held = world.ledger();
        assert_eq!((held.failures(), held.failures_that_count(), held.passed), (1, 0, 1));
        assert_eq!(held.quarantined.map(|results| (results.selected, results.failures())), Some((1, 1)));
        assert_eq!((world.summary().verdict(), world.summary().exit_code()), (Verdict::Passed, 0));
    }
}

#[test]
fn other_failures_still_fail_the_run() {
    let mut world = world(RunOptions::default());
    world.finish(0, Outcome::Failed).expect("taken");
    world.finish(1, Outcome::Failed).expect("taken");
    assert_eq!(world.summary().exit_code(), 1);
}

#[test]
fn unexecuted_quarantined_is_a_hole() {
    let mut world = world(RunOptions::default());
    world.finish(0, Outcome::Env).expect("taken");
    world.finish(1, Outcome::Passed).expect("taken");
    assert_eq!(world.result(0), Some(TaskResult::Infra));
    assert_eq!(world.summary().exit_code(), 3, "nobody knows what it would have said");
}

#[test]
fn unrun_dependents_leave_a_hole() {
    let mut world = World::with_run(RunOptions::default(), vec![known("bad"), after("later", &[0])]);
    world.register("w1", 1);
    world.schedule();
    world.finish(0, Outcome::Failed).expect("taken");
    assert_eq!(world.result(1), Some(TaskResult::Cancelled));
    assert_eq!(world.summary().exit_code(), 3);
}

#[test]
fn max_fail_ignores_quarantined_tests() {
    let mut world = world(RunOptions { max_fail: 1, ..Default::default() });
    world.finish(0, Outcome::Failed).expect("taken");
    assert_eq!(world.summary().cancel_reason(), CancelReason::Unspecified);
    world.finish(1, Outcome::Failed).expect("taken");
    assert_eq!(world.summary().cancel_reason(), CancelReason::MaxFail);
}

#[test]
fn quarantined_retry_is_no_flake() {
    let options = RunOptions { retries: 1, flaky_fails: true, ..Default::default() };
    let mut world = world(options);
    world.finish(1, Outcome::Passed).expect("taken");
    world.finish(0, Outcome::Failed).expect("taken");
    world.schedule();
    world.finish(0, Outcome::Passed).expect("taken");
    assert_eq!((world.result(0), world.summary().exit_code()), (Some(TaskResult::Flaky), 0));
}

#[test]
fn quarantined_failure_is_unconfirmed() {
    let mut options = RunOptions { retries: 1, ..Default::default() };
    options.set_confirm_failures(ConfirmFailures::Auto);
    let mut world = World::with_run(options, vec![known("bad")]);
    let (one, two) = (world.register("w1", 1), world.register("w2", 1));
    world.grant(0, one);
    world.finish(0, Outcome::Failed).expect("taken");
    assert_eq!((world.ledger().suspect, world.summary().suspected), (0, 0));
    world.grant(0, two);
    world.finish(0, Outcome::Passed).expect("taken");
    assert_eq!(world.state.circuit("w1"), None, "no vote");
}

#[test]
fn rows_name_the_quarantine_owner() {
    let mut world = world(RunOptions::default());
    world.finish(0, Outcome::Failed).expect("taken");
    let run = world.state.run(1).expect("it goes on");
    let row = muster_core::view::task_row(&world.state, run, 0).expect("a row");
    assert_eq!((row.quarantined, row.quarantine), (true, Some(quarantine())));
    let why = explain::why(&world.state, run, 0);
    let line = "quarantined by ann until 2999-12-31: its port is taken now and then; \
                its result cannot make the verdict failed";
    assert!(why.contains(&line.to_owned()), "{why:?}");
    let row = muster_core::view::task_row(&world.state, run, 1).expect("a row");
    assert_eq!((row.quarantined, row.quarantine), (false, None));
}

#[test]
fn ownerless_quarantine_is_refused() {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    for wrong in [
        Quarantine { owner: String::new(), ..quarantine() },
        Quarantine { until: String::new(), ..quarantine() },
        Quarantine { reason: "x".repeat(600), ..quarantine() },
    ] {
        let refused = world.add(0, vec![TaskSpec { quarantine: Some(wrong.into()), ..task("a") }]);
        assert!(matches!(refused, Err(muster_core::Refusal::Invalid(_))), "{refused:?}");
    }
}
