//! Tests which leases are asked back from which sessions when slots are idle.

use std::collections::BTreeMap;

use crate::harness::{World, task};
use muster_core::leader::{Recall, Recalls};
use muster_proto::v1::*;

/// Creates a world with `count` tasks. Worker `w1` has one slot and holds all leases.
fn hoarded(count: usize) -> (World, u64) {
    hoarded_tasks((0..count).map(|index| task(&index.to_string())).collect())
}

fn hoarded_tasks(tasks: Vec<TaskSpec>) -> (World, u64) {
    let mut world = World::with_run(RunOptions { infra_retries: 3, ..Default::default() }, tasks);
    let hoarder = worker(&mut world, "w1");
    world.schedule();
    (world, hoarder)
}

fn worker(world: &mut World, name: &str) -> u64 {
    worker_with(world, name, Vec::new())
}

fn worker_with(world: &mut World, name: &str, labels: Vec<KeyValue>) -> u64 {
    let name = name.into();
    world.register_as(RegisterWorker { name, nonce: 7, slots: 1, leases_max: 100, labels, ..Default::default() })
}

fn label() -> Vec<KeyValue> {
    vec![KeyValue { key: "zone".into(), value: "b".into() }]
}

fn next(recalls: &mut Recalls, world: &World, idle: &[u64]) -> Option<Recall> {
    let credits: BTreeMap<_, _> = idle.iter().map(|session| (*session, 5)).collect();
    recalls.next(&world.state, &credits)
}

#[test]
fn idle_slots_share_long_tasks_queue() {
    let (mut world, hoarder) = hoarded(9);
    let mut recalls = Recalls::default();
    assert_eq!(next(&mut recalls, &world, &[]), None);
    let idle = worker(&mut world, "w2");
    assert_eq!(next(&mut recalls, &world, &[idle]), None, "short tasks are over before they could be handed back");
    recalls.started(hoarder, world.lease(0).token);
    let tokens: Vec<_> = (5..9).rev().map(|index| world.lease(index).token).collect();
    assert_eq!(next(&mut recalls, &world, &[idle]), Some(Recall { session: hoarder, tokens }), "4 of 8");
    assert_eq!(next(&mut recalls, &world, &[idle]), None, "they are on their way");
    for index in 5..9 {
        world.finish(index, Outcome::Returned).expect("handed back");
    }
    let credits = [(hoarder, 50), (idle, 1)].into();
    let plan = muster_core::schedule::plan(&world.state, &credits);
    assert_eq!(plan[0].session, idle, "an idle slot comes before a longer queue");
}

#[test]
fn recalled_lease_is_no_retry() {
    let (mut world, _) = hoarded(2);
    let before = world.summary();
    world.finish(1, Outcome::Returned).expect("handed back");
    world.schedule();
    world.finish(1, Outcome::Passed).expect("taken");
    assert_eq!(world.result(1), Some(TaskResult::Passed));
    let after = world.summary();
    assert_eq!((after.attempts, after.attempts_repeated), (before.attempts, before.attempts_repeated));
}

#[test]
fn lost_attempt_counts_once_as_repeat() {
    let (mut world, hoarder) = hoarded(1);
    world.lose(hoarder, false).expect("lost");
    worker(&mut world, "w2");
    for _ in 0..3 {
        world.pass_time_ms(60_000);
        assert_eq!(world.schedule(), 1);
        world.finish(0, Outcome::Returned).expect("handed back");
    }
    assert_eq!(world.summary().attempts_repeated, 1);
}

#[test]
fn recall_skips_tasks_unfit_for_idle() {
    let mut tasks = vec![task("long")];
    tasks.extend((0..4).map(|index| TaskSpec { needs: label(), ..task(&format!("b{index}")) }));
    let mut world = World::with_run(RunOptions::default(), tasks);
    let hoarder = worker_with(&mut world, "w1", label());
    world.schedule();
    let mut recalls = Recalls::default();
    recalls.started(hoarder, world.lease(0).token);
    let elsewhere = worker(&mut world, "w2");
    assert_eq!(next(&mut recalls, &world, &[elsewhere]), None);
    let fitting = worker_with(&mut world, "w3", label());
    let recall = next(&mut recalls, &world, &[elsewhere, fitting]).expect("asked");
    assert_eq!(recall.session, hoarder);
}

#[test]
fn begun_group_stays_with_its_session() {
    let grouped = |index: usize| TaskSpec { group: 1, ..task(&index.to_string()) };
    let (mut world, hoarder) = hoarded_tasks((0..5).map(grouped).collect());
    let idle = worker(&mut world, "w2");
    let mut recalls = Recalls::default();
    recalls.started(hoarder, world.lease(0).token);
    assert_eq!(next(&mut recalls, &world, &[idle]), None);
}

#[test]
fn two_silent_ticks_recall_leases() {
    let (mut world, hoarder) = hoarded(5);
    let idle = worker(&mut world, "w2");
    let mut recalls = Recalls::default();
    recalls.tick(&world.state, 0);
    assert_eq!(next(&mut recalls, &world, &[idle]), None);
    recalls.tick(&world.state, 0);
    let recall = next(&mut recalls, &world, &[idle]).expect("asked");
    assert_eq!((recall.session, recall.tokens.len()), (hoarder, 2), "the first one may be executed: 2 of 4");
}

#[test]
fn broken_stream_repeats_its_recall() {
    let (mut world, hoarder) = hoarded(3);
    let idle = worker(&mut world, "w2");
    let mut recalls = Recalls::default();
    recalls.started(hoarder, world.lease(0).token);
    let first = next(&mut recalls, &world, &[idle]).expect("asked");
    recalls.stream_opened(hoarder);
    assert_eq!(next(&mut recalls, &world, &[idle]), Some(first));
}

#[test]
fn unanswered_recall_is_replaced() {
    let (mut world, hoarder) = hoarded(9);
    let idle = worker(&mut world, "w2");
    let mut recalls = Recalls::default();
    recalls.started(hoarder, world.lease(0).token);
    assert!(next(&mut recalls, &world, &[idle]).is_some());
    assert_eq!(next(&mut recalls, &world, &[idle]), None);
    recalls.tick(&world.state, 0);
    recalls.tick(&world.state, 0);
    assert_eq!(
        next(&mut recalls, &world, &[idle]).expect("others").tokens.len(),
        2,
        "of the 4 that were not asked for"
    );
}

#[test]
fn task_on_all_slots_recalls_queue() {
    let large = TaskSpec { needs: vec![KeyValue { key: "cpu".into(), value: "4".into() }], ..task("large") };
    let mut world = World::with_run(RunOptions::default(), vec![large, task("a"), task("b")]);
    let resources = vec![Resource { name: "cpu".into(), amount: 4 }];
    let four = RegisterWorker { slots: 4, leases_max: 100, resources, ..RegisterWorker::default() };
    let busy = world.register_as(RegisterWorker { name: "w1".into(), nonce: 7, ..four });
    assert_eq!(world.schedule(), 3);
    let session = world.state.session(busy).expect("there");
    assert_eq!((session.taken_slots(), session.idle_slots(0)), (6, 0));
    let mut recalls = Recalls::default();
    recalls.started(busy, world.lease(0).token);
    let idle = worker(&mut world, "w2");
    let tokens = vec![world.lease(2).token];
    assert_eq!(next(&mut recalls, &world, &[idle]), Some(Recall { session: busy, tokens }));
}

/// Creates a world in which the second of two workers holds only the last task, which waits for its check.
fn with_doubt(count: u32) -> (World, Recalls, [u64; 2]) {
    let (mut world, hoarder) = hoarded(count as usize);
    world.finish(count - 1, Outcome::Returned).expect("handed back");
    let checker = worker(&mut world, "w2");
    let grants = muster_core::schedule::plan(&world.state, &[(checker, 1)].into());
    world.apply(command::Kind::GrantLeases(GrantLeases { grants })).expect("granted");
    let mut recalls = Recalls::default();
    recalls.started(hoarder, world.lease(0).token);
    recalls.started(checker, world.lease(count - 1).token);
    assert_eq!(next(&mut recalls, &world, &[checker]), None);
    recalls.doubted(checker, world.lease(count - 1).token);
    (world, recalls, [hoarder, checker])
}

#[test]
fn worker_that_awaits_a_check_takes_over() {
    let (mut world, mut recalls, [hoarder, checker]) = with_doubt(3);
    let tokens = vec![world.lease(1).token];
    assert_eq!(next(&mut recalls, &world, &[checker]), Some(Recall { session: hoarder, tokens }));
    world.finish(1, Outcome::Returned).expect("handed back");
    let credits = [(hoarder, 50), (checker, 1)].into();
    let grants = muster_core::schedule::plan_with(&world.state, &credits, &recalls.freed(&world.state, &credits));
    assert_eq!(grants[0].session, checker);
    world.apply(command::Kind::GrantLeases(GrantLeases { grants })).expect("granted");

    // Both may be in their checks, and must not pass the task back and forth.
    recalls.doubted(hoarder, world.lease(0).token);
    (0..3).for_each(|_| recalls.tick(&world.state, 0));
    assert_eq!(next(&mut recalls, &world, &[hoarder, checker]), None);
    let idle = worker(&mut world, "w3");
    let tokens = vec![world.lease(1).token];
    assert_eq!(next(&mut recalls, &world, &[hoarder, checker, idle]), Some(Recall { session: checker, tokens }));
}
