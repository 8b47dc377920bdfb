//! Tests how the tests of a suite are leased: in the listed order, and groups in stretches.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::harness::{World, task};
use muster_core::leader::Recalls;
use muster_core::limits::{SESSION_LEASES_MAX, SESSION_PROGRAM_LEASES_MAX};
use muster_core::{invariants, schedule};
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn options() -> RunOptions {
    RunOptions { runner: Some(RunnerSpec::default()), ..RunOptions::default() }
}

fn tests(groups: impl IntoIterator<Item = u32>) -> Vec<TaskSpec> {
    let test =
        |(index, group)| TaskSpec { group, item: format!("t{index}"), command: None, ..task(&format!("t{index}")) };
    groups.into_iter().enumerate().map(test).collect()
}

/// Returns a suite with `count` groups of `size` tests.
fn suite(count: u32, size: u32) -> World {
    World::with_run(options(), tests((0..count * size).map(|index| 1 + index / size)))
}

fn worker(world: &mut World, name: &str, slots: u32) -> u64 {
    world.register_as(RegisterWorker { name: name.into(), slots, leases_max: 4_096, ..Default::default() })
}

/// Plans for these sessions and applies the plan. Returns the task indices that the first session gets.
fn grant(world: &mut World, credits: &[(u64, u32)]) -> Vec<u32> {
    let grants = schedule::plan(&world.state, &credits.iter().copied().collect());
    let own = grants.iter().filter(|grant| grant.session == credits[0].0);
    let indices = own.map(|grant| grant.task.expect("named").index).collect();
    world.apply(Kind::GrantLeases(GrantLeases { grants })).expect("granted");
    invariants::check(&world.state).expect("a consistent state");
    indices
}

fn pass(world: &mut World, index: u32, wall_ms: u64) {
    pass_all(world, index..index + 1, wall_ms);
}

/// The tests must be of one session.
fn pass_all(world: &mut World, indices: Range<u32>, wall_ms: u64) {
    let (session, wall_us, outcome) = (world.lease(indices.start).session, wall_ms * 1_000, Outcome::Passed.into());
    let report = |index| {
        let (task, token) = (Some(TaskRef::at(1, index)), world.lease(index).token);
        AttemptReport { task, token, wall_us, outcome, ..Default::default() }
    };
    let reports = indices.map(report).collect();
    world.apply(Kind::FinishAttempts(FinishAttempts { session, reports })).expect("taken");
}

fn all(indices: Range<u32>) -> Vec<u32> {
    indices.collect()
}

#[test]
fn one_credit_brings_a_group() {
    let mut world = suite(4, 20);
    let session = worker(&mut world, "w1", 2);
    assert_eq!(grant(&mut world, &[(session, 1)]), all(0..20));
    assert_eq!(grant(&mut world, &[(session, 1)]), all(20..40));
}

#[test]
fn one_credit_brings_a_file() {
    let named = |(index, test): (usize, TaskSpec)| TaskSpec { name: format!("{}.py::t{index}", index / 10), ..test };
    let mut world = World::with_run(options(), tests([0; 40]).into_iter().enumerate().map(named).collect());
    let session = worker(&mut world, "w1", 2);
    assert_eq!(grant(&mut world, &[(session, 1)]), all(0..10));
    assert_eq!(grant(&mut world, &[(session, 11)]), all(10..30));
}

#[test]
fn stretch_is_at_most_a_fair_share() {
    let mut world = suite(1, 12);
    let [one, two] = ["w1", "w2"].map(|name| worker(&mut world, name, 2));
    assert_eq!(grant(&mut world, &[(one, 1)]), all(0..3));
    assert_eq!(grant(&mut world, &[(two, 1), (one, 1)]), all(3..6), "the idle session comes first, and goes forward");
}

#[test]
fn slow_tests_come_one_by_one() {
    let mut world = suite(1, 100);
    let session = worker(&mut world, "w1", 1);
    assert_eq!(grant(&mut world, &[(session, 1)]), all(0..32));
    (0..32).for_each(|index| pass(&mut world, index, 60_000));
    assert_eq!(grant(&mut world, &[(session, 2)]), [32, 33]);
}

#[test]
fn session_that_keeps_asking_hoards_nothing() {
    let mut world = suite(1, 1_000);
    let session = worker(&mut world, "w1", 2);
    let granted: usize = (0..20).map(|_| grant(&mut world, &[(session, 2)]).len()).sum();
    assert_eq!(granted, 96);
}

#[test]
fn busy_session_joins_no_group() {
    let mut world = World::with_run(options(), tests([[1; 10], [2; 10], [2; 10], [2; 10], [2; 10]].concat()));
    let [one, two] = ["w1", "w2"].map(|name| worker(&mut world, name, 1));
    assert_eq!(grant(&mut world, &[(one, 1), (two, 1)]), all(0..10));
    assert_eq!(grant(&mut world, &[(one, 1)]), []);
}

#[test]
fn only_long_tests_overtake_the_list() {
    let mut world = World::with_run(options(), tests([0; 5]));
    let session = worker(&mut world, "w1", 1);
    grant(&mut world, &[(session, 5)]);
    (0..).zip([5, 900, 3_000, 50, 4_000]).for_each(|(index, wall_ms)| pass(&mut world, index, wall_ms));
    let open = OpenRun { run_id: "r2".into(), project: "p".into(), options: Some(options()), ..Default::default() };
    world.apply(Kind::OpenRun(Box::new(open))).expect("opened");
    world.apply(Kind::AddTasks(AddTasks { run_id: "r2".into(), seq: 0, tasks: tests([0; 5]) })).expect("added");
    assert_eq!(grant(&mut world, &[(session, 5)]), [2, 4, 0, 1, 3]);
}

/// Returns the tasks that an idle worker gets from one that holds all. The first tests took these times; the next runs.
fn recalled(groups: u32, taken_ms: &[u64]) -> Vec<u32> {
    recalled_after_setup(groups, taken_ms, None)
}

/// The same, if the running test has had a setup of so many milliseconds, and has run for so many since.
fn recalled_after_setup(groups: u32, taken_ms: &[u64], times_ms: Option<(u64, u64)>) -> Vec<u32> {
    let mut world = suite(groups, 10);
    let holder = worker(&mut world, "w1", 1);
    grant(&mut world, &[(holder, 100)]);
    (0..).zip(taken_ms).for_each(|(index, wall_ms)| pass(&mut world, index, *wall_ms));
    let mut recalls = Recalls::default();
    let token = world.lease(taken_ms.len() as u32).token;
    recalls.started(holder, token);
    if let Some((setup_ms, running_ms)) = times_ms {
        recalls.set_up(&world.state, holder, Setup { token, wall_us: setup_ms * 1_000 }, 0);
        recalls.tick(&world.state, running_ms);
    }
    let idle = worker(&mut world, "w2", 1);
    let tokens = recalls.next(&world.state, &BTreeMap::from([(idle, 2)])).map_or_else(Vec::new, |recall| recall.tokens);
    (taken_ms.len() as u32..groups * 10).filter(|index| tokens.contains(&world.lease(*index).token)).collect()
}

#[test]
fn tests_move_only_if_they_outlast_the_setup() {
    assert_eq!(recalled(1, &[]), [], "the setup may be running");
    assert_eq!(recalled(1, &[5_000, 30]), []);
    assert_eq!(recalled(1, &[5_000, 4_000]), all(6..10));
}

#[test]
fn slow_first_test_keeps_no_tests_on_its_worker() {
    assert_eq!(recalled_after_setup(1, &[], Some((5, 0))), all(5..10));
    assert_eq!(recalled_after_setup(1, &[], Some((5_000, 500))), [], "the tests may be quick");
    assert_eq!(recalled_after_setup(1, &[], Some((5_000, 2_000))), all(5..10));
}

#[test]
fn setup_in_the_middle_of_a_group_counts() {
    let recalled = |opening_ms, other_ms| {
        let mut world = suite(1, 20);
        let (holder, mut recalls) = (worker(&mut world, "w1", 1), Recalls::default());
        grant(&mut world, &[(holder, 100)]);
        pass_all(&mut world, 0..10, other_ms);
        recalls.set_up(&world.state, holder, Setup { token: world.lease(10).token, wall_us: 800_000 }, 0);
        pass(&mut world, 10, opening_ms);
        pass_all(&mut world, 11..17, other_ms);
        recalls.started(holder, world.lease(17).token);
        let idle = worker(&mut world, "w2", 1);
        recalls.next(&world.state, &BTreeMap::from([(idle, 2)])).is_some()
    };
    assert!(!recalled(820, 20));
    assert!(recalled(810, 790), "each test has that setup");
}

/// Returns true if tests move from a worker that has 10 waiting ones of 200 ms. Only an earlier worker has told its setup.
fn moves_after_setup_elsewhere(setup_ms: u64, slots: u32) -> bool {
    let (mut world, mut recalls) = (suite(1, 24), Recalls::default());
    let [first, holder] = [("w1", 1), ("w2", slots)].map(|(name, slots)| worker(&mut world, name, slots));
    let lease = |index| Grant { task: Some(TaskRef::at(1, index)), session: if index < 13 { first } else { holder } };
    world.apply(Kind::GrantLeases(GrantLeases { grants: (0..24).map(lease).collect() })).expect("granted");
    recalls.set_up(&world.state, first, Setup { token: world.lease(5).token, wall_us: setup_ms * 1_000 }, 0);
    (0..13).for_each(|index| pass(&mut world, index, if index == 5 { 200 + setup_ms } else { 200 }));
    (13..13 + slots).for_each(|index| recalls.started(holder, world.lease(index).token));
    recalls.next(&world.state, &BTreeMap::from([(first, 2)])).is_some()
}

#[test]
fn setup_of_another_worker_counts() {
    assert_eq!([800, 2_000].map(|setup_ms| moves_after_setup_elsewhere(setup_ms, 1)), [true, false]);
}

#[test]
fn several_slots_keep_their_last_tests() {
    assert_eq!([300, 800].map(|setup_ms| moves_after_setup_elsewhere(setup_ms, 4)), [true, false]);
}

#[test]
fn group_that_has_not_begun_moves_whole() {
    assert_eq!(recalled(2, &[]), all(10..20));
}

/// Returns a session that may hold more leases than it asks for.
fn large_worker(world: &mut World) -> u64 {
    let (leases_max, program_leases_max) = (SESSION_LEASES_MAX, SESSION_PROGRAM_LEASES_MAX);
    let worker = RegisterWorker { name: "w".into(), slots: 2, leases_max, program_leases_max, ..Default::default() };
    world.register_as(worker)
}

#[test]
fn limit_on_leases_divides_no_class() {
    let mut world = World::with_run(options(), tests((0..6_000).map(|index| WHOLE_GROUP_MIN + index / 1_500)));
    let session = large_worker(&mut world);
    assert_eq!(grant(&mut world, &[(session, SESSION_LEASES_MAX)]), all(0..4_500));
}

#[test]
fn huge_class_gets_more_tests_before_it_runs_out() {
    let groups = (0..8_000).map(|index| if index < 5_000 { WHOLE_GROUP_MIN } else { 0 });
    let mut world = World::with_run(options(), tests(groups));
    let session = large_worker(&mut world);
    assert_eq!(grant(&mut world, &[(session, SESSION_LEASES_MAX)]), all(0..4_096));
    pass_all(&mut world, 0..1_000, 1);
    assert_eq!(grant(&mut world, &[(session, 1)])[0], 5_000, "the other slot needs work");
    pass_all(&mut world, 1_000..2_100, 1);
    assert_eq!(grant(&mut world, &[(session, 1)]), all(4_096..5_000));
}

#[test]
fn late_part_of_a_whole_group_comes_first() {
    let mut world = World::new();
    world.open(options()).expect("opened");
    let session = large_worker(&mut world);
    let mut first = tests([WHOLE_GROUP_MIN, 0, 0, 0, WHOLE_GROUP_MIN]);
    let second = first.split_off(3);
    world.add(0, first).expect("added");
    assert_eq!(grant(&mut world, &[(session, 1)]), [0]);
    world.add(1, second).expect("added");
    assert_eq!(grant(&mut world, &[(session, 1)]), [4]);
}

#[test]
fn returned_test_of_a_huge_class_does_not_wait() {
    let mut world = World::with_run(options(), tests([WHOLE_GROUP_MIN; 2_500]));
    let session = large_worker(&mut world);
    grant(&mut world, &[(session, 1)]);
    world.finish(0, Outcome::Preempted).expect("taken");
    assert_eq!(grant(&mut world, &[(session, 1)]), [0]);
}
