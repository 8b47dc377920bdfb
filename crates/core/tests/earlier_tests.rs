//! The list of earlier tests that a worker gets for the check of a failure.

use muster_core::earlier;
use muster_core::limits::EARLIER_LIST_BYTES;
use muster_core::state::task::Lease;
use muster_proto::v1::*;

use crate::harness::{World, task};

const ASKING: u64 = 1;
const OTHER: u64 = 2;

fn test(name: &str) -> TaskSpec {
    TaskSpec { item: name.into(), command: None, ..task(name) }
}

/// The asking session holds the last test.
fn world(tests: Vec<TaskSpec>) -> World {
    let last = u32::try_from(tests.len() - 1).expect("few");
    let mut world = World::with_run(RunOptions { runner: Some(RunnerSpec::default()), ..Default::default() }, tests);
    for name in ["w1", "w2"] {
        let labels = ["os", "db"].map(|key| KeyValue { key: key.into(), value: "a".into() }).into();
        world.register_as(RegisterWorker { name: name.into(), slots: 4, leases_max: 4, labels, ..Default::default() });
    }
    assert_eq!(world.grant(last, ASKING), 1);
    world
}

fn end_elsewhere(world: &mut World, index: u32, outcome: Outcome) {
    assert_eq!(world.grant(index, OTHER), 1);
    world.finish(index, outcome).expect("taken");
}

/// Returns the names, with `!` for a test that has ended its process, and the end of the list.
fn listed(world: &World, request: ListEarlier, doubtful_us: impl Fn(Lease) -> Option<u64>) -> (String, u32) {
    let list = earlier::list(&world.state, ASKING, &request, doubtful_us).expect("it holds the lease");
    let names = list.tests.iter().map(|test| format!("{}{}", test.item, if test.ended_process { "!" } else { "" }));
    (names.collect::<Vec<_>>().join(" "), list.end)
}

fn request(world: &World, index: u32) -> ListEarlier {
    ListEarlier { token: world.lease(index).token, ..Default::default() }
}

#[test]
fn list_stops_at_a_test_that_is_open_elsewhere() {
    let mut world = world(["a", "b", "own", "open", "c", "checked"].map(test).into());
    for (index, outcome) in [(0, Outcome::Failed), (1, Outcome::TimedOut), (4, Outcome::Passed)] {
        end_elsewhere(&mut world, index, outcome);
    }
    assert_eq!((world.grant(2, ASKING), world.grant(3, OTHER)), (1, 1));
    let asked = request(&world, 5);
    assert_eq!(listed(&world, asked, |_| None), ("a b!".into(), 3));
    assert_eq!(listed(&world, ListEarlier { from: 3, skips_open: true, ..asked }, |_| None), ("c".into(), 6));
    assert_eq!(listed(&world, asked, |_| Some(7)), ("a b! open c".into(), 6), "it waits for its own check");
    assert_eq!(listed(&world, asked, |_| Some(0)), ("a b! open! c".into(), 6));
}

/// Its next attempt may be a check, which comes after the one that asks.
#[test]
fn lost_test_is_listed_for_its_new_worker() {
    let mut world = world(["lost", "checked"].map(test).into());
    end_elsewhere(&mut world, 0, Outcome::Preempted);
    assert_eq!(world.grant(0, ASKING), 1);
    assert_eq!(listed(&world, request(&world, 1), |_| None), ("lost".into(), 2));
}

#[test]
fn tests_that_need_a_lease_are_left_out() {
    let needs = |key: &str| TaskSpec { needs: vec![KeyValue { key: key.into(), value: "a".into() }], ..test(key) };
    let locked = |name| TaskSpec { locks: vec!["l".into()], ..test(name) };
    let checked = TaskSpec { needs: needs("os").needs, ..test("checked") };
    let mut world = world(vec![locked("ended"), locked("open"), needs("db"), needs("os"), checked]);
    [0, 2, 3].into_iter().for_each(|index| end_elsewhere(&mut world, index, Outcome::Passed));
    assert_eq!(listed(&world, request(&world, 4), |_| None), ("os".into(), 5));
}

#[test]
fn only_the_holder_of_a_lease_gets_a_list() {
    let world = world(vec![test("a")]);
    assert_eq!(earlier::list(&world.state, OTHER, &request(&world, 0), |_| None), None);
}

#[test]
fn long_names_come_in_parts() {
    let long = |number| TaskSpec { item: "x".repeat(EARLIER_LIST_BYTES / 32), ..test(&format!("t{number}")) };
    let mut world = world((0..40).map(long).collect());
    (0..39).for_each(|index| end_elsewhere(&mut world, index, Outcome::Passed));
    let end = |from| listed(&world, ListEarlier { from, ..request(&world, 39) }, |_| None).1;
    assert_eq!([0, 32, u32::MAX].map(end), [32, 40, u32::MAX]);
}
