//! Leases that are granted by the same entry that adds their tasks.

use std::collections::BTreeMap;

use crate::harness::{RUN, World, after, task};
use muster_core::{Applied, Reply, schedule};
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn add(seq: u32, tasks: Vec<TaskSpec>) -> Kind {
    Kind::AddTasks(AddTasks { run_id: RUN.into(), seq, tasks })
}

/// Returns the grants that a leader would append to these commands.
fn foreseen(world: &World, commands: &[Kind]) -> Vec<(u32, u64)> {
    let credits: BTreeMap<u64, u32> = world.state.sessions().map(|session| (session.id(), 1000)).collect();
    let commands: Vec<_> = commands.iter().map(|kind| Command { kind: Some(kind.clone()) }).collect();
    let grants = schedule::grant_ahead(&world.state, &credits, &commands);
    grants.into_iter().map(|grant| (grant.task.expect("named").index, grant.session)).collect()
}

/// Applies commands and the grants foreseen for them as one entry.
fn apply_with_foreseen(world: &mut World, commands: Vec<Kind>) -> Applied {
    let grants = foreseen(world, &commands).into_iter();
    let grants = grants.map(|(index, session)| Grant { task: Some(TaskRef::at(1, index)), session }).collect();
    world.apply_all(commands.into_iter().chain([Kind::GrantLeases(GrantLeases { grants })]).collect())
}

fn open_run(slots: &[(&str, u32)]) -> World {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    for (name, slots) in slots {
        world.register(name, *slots);
    }
    world
}

#[test]
fn added_task_is_leased_to_idle_slot() {
    let mut world = open_run(&[("w1", 1), ("w2", 2)]);
    let chunks = vec![add(0, vec![task("a")]), add(1, vec![task("b"), task("c")])];
    assert_eq!(foreseen(&world, &chunks), [(0, 2), (1, 1), (2, 2)], "the one with most idle slots first");
    let applied = apply_with_foreseen(&mut world, chunks);
    assert_eq!(applied.replies.last(), Some(&Ok(Reply::LeasesGranted { granted: 3, refused: 0 })));
    assert_eq!(foreseen(&world, &[add(2, vec![task("d")])]), [], "no slot is idle");
}

#[test]
fn only_simple_additions_are_foreseen() {
    let mut world = open_run(&[("w", 2)]);
    let needs = vec![KeyValue { key: "os".into(), value: "linux".into() }];
    for (why, tasks) in [
        ("more tasks than idle slots", vec![task("a"), task("b"), task("c")]),
        ("one needs a label", vec![TaskSpec { needs, ..task("a") }]),
        ("one is of a group", vec![TaskSpec { group: 1, ..task("a") }]),
        ("one comes after another", vec![task("a"), after("b", &[0])]),
        ("one wants a lock", vec![TaskSpec { locks: vec!["port".into()], ..task("a") }]),
    ] {
        assert_eq!(foreseen(&world, &[add(0, tasks)]), [], "{why}");
    }
    assert_eq!(foreseen(&world, &[add(1, vec![task("a")])]), [], "a chunk that will be refused");
    world.add(0, vec![task("waits")]).expect("added");
    assert_eq!(foreseen(&world, &[add(1, vec![task("a")])]), [], "another task is ready");
    world.schedule();
    assert_eq!(foreseen(&world, &[add(1, vec![task("a")])]), [(1, 1)]);
}

#[test]
fn foreseen_grants_need_added_tasks() {
    let mut world = open_run(&[("w", 2)]);
    let applied = apply_with_foreseen(&mut world, vec![add(0, vec![task("twice"), task("twice")])]);
    assert!(applied.replies[0].is_err(), "two tasks of one name");
    assert_eq!(applied.replies[1], Ok(Reply::LeasesGranted { granted: 0, refused: 2 }));
}
