//! Snapshots: a restored state equals the original, and damaged snapshots are refused.

use crate::harness::{World, after, task};
use muster_core::invariants;
use muster_proto::v1::*;

#[test]
fn snapshot_in_a_run_restores_state() {
    let tasks = vec![task("a"), after("b", &[0]), after("c", &[1]), TaskSpec { priority: 3, ..task("d") }, task("e")];
    let mut world = World::with_run(RunOptions { retries: 1, retry_backoff_ms: 50, ..Default::default() }, tasks);
    world.register("w", 3);
    world.schedule();
    world.finish(0, Outcome::Passed).expect("taken");
    world.finish(3, Outcome::Failed).expect("taken");
    let records: Vec<_> = world.state.snapshot_records().collect();
    let restored = muster_core::State::from_snapshot_records(records).expect("restored");
    invariants::check(&restored).expect("every rule holds");
    assert_eq!(restored.checksum(), world.state.checksum());
    let mut other = World { state: restored, index: world.index, ..World::new() };
    for world in [&mut world, &mut other] {
        world.pass_time_ms(50);
        world.schedule();
        for _ in 0..10 {
            for index in 0..5 {
                if world.state.task(TaskRef::at(1, index)).expect("task").lease().is_some() {
                    world.finish(index, Outcome::Passed).expect("taken");
                    world.schedule();
                }
            }
        }
        assert_eq!(world.ledger(), Ledger { selected: 5, passed: 4, flaky: 1, ..Default::default() });
    }
}

#[test]
fn session_keeps_longest_sent_ttl() {
    let hello = |lease_ttl_ms| {
        let (name, nonce) = ("w".to_owned(), 7);
        RegisterWorker { name, nonce, slots: 1, leases_max: 1, lease_ttl_ms, ..Default::default() }
    };
    let mut world = World::with_tasks(&["a"]);
    let session = world.register_as(hello(20_000));
    let told = |state: &muster_core::State| state.session(session).expect("it lives").lease_ttl_ms();
    for (next_leader, longest) in [(15_000, 20_000), (30_000, 30_000), (15_000, 30_000)] {
        assert_eq!(world.register_as(hello(next_leader)), session, "it is the same session");
        assert_eq!(told(&world.state), longest);
    }
    let restored = muster_core::State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
    assert_eq!(told(&restored), 30_000);
    assert_eq!(restored.checksum(), world.state.checksum());
}

#[test]
fn a_damaged_snapshot_is_refused() {
    let world = World::with_tasks(&["a", "b"]);
    let records: Vec<_> = world.state.snapshot_records().collect();
    let restore = |records: Vec<muster_proto::Bytes>| muster_core::State::from_snapshot_records(records).map(drop);
    assert!(restore(records.clone()).is_ok());
    for missing in 0..records.len() {
        let mut records = records.clone();
        records.remove(missing);
        assert!(restore(records).is_err(), "without record {missing}");
    }
    for (record, bytes) in records.iter().enumerate() {
        for byte in 0..bytes.len() {
            let mut records = records.clone();
            let mut flipped = bytes.to_vec();
            flipped[byte] ^= 1;
            records[record] = flipped.into();
            assert!(restore(records).is_err(), "record {record}, byte {byte} flipped");
        }
    }
}

fn backup_schedule(every_s: u64, keep: u32) -> command::Kind {
    command::Kind::SetBackupSchedule(SetBackupSchedule { schedule: Some(BackupSchedule { every_s, keep }) })
}

fn backup_outcome(index: Option<u64>, failure: &str) -> command::Kind {
    let backup = index.map(|index| BackupRecord { index, ..Default::default() });
    command::Kind::RecordBackup(Box::new(RecordBackup { backup, attempt_ms: 5, failure: failure.into() }))
}

#[test]
fn snapshot_keeps_schedule_and_newest_backup() {
    let mut world = World::with_tasks(&["a"]);
    world.apply(backup_schedule(60, 2)).expect("valid");
    for (index, failure) in [(Some(3), ""), (Some(2), ""), (None, "full")] {
        world.apply(backup_outcome(index, failure)).expect("valid");
    }
    let restored = muster_core::State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
    let backups = restored.backups().expect("kept").clone();
    assert_eq!(backups.schedule, Some(BackupSchedule { every_s: 60, keep: 2 }));
    assert_eq!((backups.last.map(|last| last.index), backups.failure.as_str()), (Some(3), "full"));
}

#[test]
fn refused_backup_commands_leave_no_state() {
    let long = backup_outcome(None, &"x".repeat(5_000));
    let invalid = [backup_schedule(0, 1), backup_schedule(1, 0), backup_outcome(Some(9), ""), long];
    let too_new = [1, 2].into_iter().flat_map(|old| [(old, backup_schedule(1, 1)), (old, backup_outcome(None, ""))]);
    for (format, command) in too_new.chain(invalid.map(|command| (3, command))) {
        let mut world = World { format, ..World::new() };
        assert!(world.apply(command).is_err());
        assert_eq!(world.state.backups(), None);
    }
}
