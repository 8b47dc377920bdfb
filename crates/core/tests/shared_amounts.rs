//! Tests how a suite's groups hold amounts.

use crate::harness::{World, task};
use muster_core::{State, invariants, schedule, view};
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

const A: u32 = WHOLE_GROUP_MIN;
const B: u32 = WHOLE_GROUP_MIN + 1;

fn gpus(amount: u64) -> Vec<Resource> {
    vec![Resource { name: "gpu".into(), amount }]
}

/// Takes the group and the GPUs of each test.
fn suite(tests: &[(u32, u64)]) -> World {
    let test = |(index, (group, amount)): (usize, &(u32, u64))| {
        let name = format!("t{index}");
        TaskSpec { group: *group, resources: gpus(*amount), item: name.clone(), command: None, ..task(&name) }
    };
    let options = RunOptions { runner: Some(RunnerSpec::default()), ..RunOptions::default() };
    World::with_run(options, tests.iter().enumerate().map(test).collect())
}

fn add_worker(world: &mut World, amount: u64, serial_groups: bool) {
    let (name, resources) = ("w".into(), gpus(amount));
    world.register_as(RegisterWorker {
        name,
        slots: 2,
        leases_max: 99,
        resources,
        serial_groups,
        ..Default::default()
    });
}

/// Returns the tests that the worker gets.
fn grant(world: &mut World) -> Vec<u32> {
    let grants = schedule::plan(&world.state, &[(1, 99)].into());
    let indices: Vec<u32> = grants.iter().map(|grant| grant.task.expect("named").index).collect();
    world.apply(Kind::GrantLeases(GrantLeases { grants })).expect("granted");
    invariants::check(&world.state).expect("a consistent state");
    assert!(indices.iter().all(|index| world.lease(*index).session == 1));
    indices
}

#[test]
fn whole_group_holds_only_its_largest_amount() {
    let mut world = suite(&[(A, 1), (A, 2), (A, 1), (B, 1), (B, 1), (0, 1)]);
    add_worker(&mut world, 2, true);
    assert_eq!(grant(&mut world), [0, 1, 2]);
    world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("complete");
    for (ended, next) in [(0, &[][..]), (1, &[3, 4]), (3, &[]), (2, &[5])] {
        world.finish(ended, Outcome::Passed).expect("leased");
        assert_eq!(grant(&mut world), next, "after {ended}");
    }
}

#[test]
fn group_waits_for_the_amounts_of_all_its_tests() {
    let mut world = suite(&[(A, 1), (B, 1), (B, 2), (B + 1, 1)]);
    add_worker(&mut world, 2, true);
    assert_eq!(grant(&mut world), [0, 3]);
    for (ended, next) in [(0, &[][..]), (3, &[1, 2])] {
        world.finish(ended, Outcome::Passed).expect("leased");
        assert_eq!(grant(&mut world), next, "after {ended}");
    }
    assert_eq!(view::lease(&world.state, TaskRef::at(1, 1), false).expect("leased").holds, gpus(2));
}

#[test]
fn test_that_fits_nowhere_holds_up_no_other() {
    let mut world = suite(&[(A, 1), (A, 3), (A, 1)]);
    add_worker(&mut world, 2, true);
    assert_eq!(grant(&mut world), [0, 2]);
}

#[test]
fn old_workers_and_formats_share_nothing() {
    for (format, serial_groups) in [(7, true), (8, false)] {
        let mut world = World { format, ..suite(&[(A, 1), (A, 1)]) };
        add_worker(&mut world, 1, serial_groups);
        assert_eq!(grant(&mut world), [0]);
        assert_eq!(world.grant(1, 1), 0);
    }
}

#[test]
fn stretch_leaves_amounts_for_other_slots() {
    let mut world = suite(&[(1, 1), (1, 1), (1, 1), (2, 1), (2, 1), (2, 1)]);
    add_worker(&mut world, 2, true);
    assert_eq!(grant(&mut world), [0, 3]);
}
