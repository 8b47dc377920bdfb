//! The joined end of pytest, which came with format 6.

use crate::harness::World;
use muster_core::{Refusal, Reply, State};
use muster_proto::limits::JOINED_PRINTED_BYTES_MAX;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn end(printed_bytes: usize) -> JoinedEnd {
    JoinedEnd { failure: "too little".into(), printed: vec![b'x'; printed_bytes].into() }
}

fn set(world: &mut World, end: JoinedEnd) -> Result<Reply, Refusal> {
    world.apply(Kind::SetJoinedEnd(SetJoinedEnd { run_id: world.summary().run_id, end: Some(end) }))
}

#[test]
fn ended_run_keeps_its_last_joined_end() {
    let mut world = World::with_tasks(&["a"]);
    assert!(matches!(set(&mut world, end(1)), Err(Refusal::Precondition(_))));
    world.register("w", 1);
    world.schedule();
    world.finish(0, Outcome::Passed).expect("leased");
    world.format = 5;
    assert!(set(&mut world, end(1)).is_err() && world.summary().joined_end.is_none());
    world.format = 6;
    for bytes in [1, JOINED_PRINTED_BYTES_MAX] {
        set(&mut world, end(bytes)).expect("it has ended");
    }
    assert!(matches!(set(&mut world, end(JOINED_PRINTED_BYTES_MAX + 1)), Err(Refusal::Invalid(_))));
    world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("complete");
    let run = world.summary();
    assert_eq!((run.verdict(), run.joined_end.as_deref()), (Verdict::Passed, Some(&end(JOINED_PRINTED_BYTES_MAX))));
}
