//! Runs whose client disappears before it has added all tasks and sealed the run.

use crate::harness::{RUN, World, task};
use muster_core::limits::{CANCELLED_OPEN_MS_MAX, ENTRY_ELAPSED_US_MAX, UNSEALED_SILENT_MS_MAX};
use muster_core::{Refusal, Reply, State};
use muster_proto::v1::*;

const STEP_MS: u64 = ENTRY_ELAPSED_US_MAX / 1_000;

fn pass(world: &mut World, ms: u64) {
    (0..ms / STEP_MS).for_each(|_| world.pass_time_ms(STEP_MS));
}

/// Returns the world of another node that received a snapshot.
fn restored(world: &World) -> World {
    let records: Vec<_> = world.state.snapshot_records().collect();
    let state = State::from_snapshot_records(records).expect("restored");
    World { state, index: world.index, term: world.term, ..World::new() }
}

#[test]
fn run_of_silent_client_is_incomplete() {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    world.register("w", 1);
    pass(&mut world, 2 * STEP_MS);
    world.add(0, vec![task("a"), task("b")]).expect("added");
    pass(&mut world, UNSEALED_SILENT_MS_MAX / 2);
    let mut other = restored(&world);
    for world in [&mut world, &mut other] {
        pass(world, UNSEALED_SILENT_MS_MAX / 2 - STEP_MS);
        assert!(!world.summary().sealed, "it is waited for yet");
        pass(world, STEP_MS);
        let summary = world.summary();
        assert_eq!((summary.sealed, summary.abandoned, summary.verdict()), (true, true, Verdict::Unspecified));
        assert_eq!(world.state.next_wakeup_ms(), None);
        for _ in 0..2 {
            assert_eq!(world.schedule(), 1, "what is there is executed");
            let run = world.state.run_by_id(RUN).expect("a run");
            let leased = run.tasks().position(|task| task.lease().is_some()).expect("one is");
            world.finish(leased as u32, Outcome::Passed).expect("taken");
        }
        assert_eq!((world.summary().verdict(), world.summary().exit_code()), (Verdict::Incomplete, 3));
    }
    assert_eq!(world.state.checksum(), other.state.checksum());
}

#[test]
fn abandoned_run_without_tasks_ends() {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    pass(&mut world, UNSEALED_SILENT_MS_MAX);
    assert_eq!((world.state.live_runs().count(), world.summary().verdict()), (0, Verdict::Incomplete));
    match world.add(0, vec![task("a")]) {
        Err(Refusal::Precondition(text)) => {
            assert!(text.contains("its client was silent") && text.contains(RUN), "{text}")
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn adding_tasks_restarts_client_wait() {
    let mut world = World::new();
    let most = UNSEALED_SILENT_MS_MAX - STEP_MS;
    world.open(RunOptions::default()).expect("opened");
    pass(&mut world, most);
    world.add(0, vec![task("a")]).expect("added");
    pass(&mut world, most);
    assert!(matches!(world.open(RunOptions::default()), Ok(Reply::RunOpened { existed: true, sealed: false, .. })));
    pass(&mut world, most);
    let other = RunOptions { priority: 7, ..RunOptions::default() };
    assert!(matches!(world.open(other), Err(Refusal::AlreadyExists(_))), "that is somebody else");
    assert!(!world.summary().sealed);
    pass(&mut world, STEP_MS);
    assert!(world.summary().abandoned);
}

#[test]
fn returning_client_can_seal_its_run() {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    world.add(0, vec![task("a")]).expect("added");
    pass(&mut world, UNSEALED_SILENT_MS_MAX);
    assert!(matches!(world.seal(2), Err(Refusal::Precondition(_))), "it has more");
    assert!(world.summary().abandoned);
    assert_eq!(world.seal(1), Ok(Reply::Done));
    world.register("w", 1);
    world.schedule();
    world.finish(0, Outcome::Passed).expect("taken");
    assert_eq!((world.summary().verdict(), world.summary().abandoned), (Verdict::Passed, false));
}

#[test]
fn earlier_deadline_cancels_open_run() {
    let mut world = World::new();
    world.open(RunOptions { deadline_ms: UNSEALED_SILENT_MS_MAX / 2, ..RunOptions::default() }).expect("opened");
    world.add(0, vec![task("a")]).expect("added");
    pass(&mut world, UNSEALED_SILENT_MS_MAX / 2 + CANCELLED_OPEN_MS_MAX);
    let summary = world.summary();
    assert_eq!((summary.cancel_reason(), summary.verdict()), (CancelReason::Deadline, Verdict::Cancelled));
    assert!(!summary.abandoned);
}
