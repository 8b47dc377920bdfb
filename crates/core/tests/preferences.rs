//! After an infrastructure failure or a crash, another worker is preferred. The task never waits for a worker that
//! cannot come. After every entry the harness also recounts everything (`invariants::check`).

use crate::harness::{World, task};
use muster_core::limits::{PREFER_ANOTHER_MS, REQUIRE_ANOTHER_MS};
use muster_core::{State, explain};
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

/// Creates a run with this many tasks, and the workers w1 and w2 with one slot each.
fn world(tasks: usize) -> World {
    let options = RunOptions { crash_retries: 3, infra_retries: 3, retries: 3, ..Default::default() };
    let tasks = (0..tasks).map(|number| task(&format!("t{number}"))).collect();
    let mut world = World::with_run(options, tasks);
    world.register("w1", 1);
    world.register("w2", 1);
    world
}

#[test]
fn crashed_task_goes_elsewhere() {
    for outcome in [Outcome::Crashed, Outcome::Env] {
        let mut world = world(1);
        world.grant(0, 1);
        world.finish(0, outcome).expect("taken");
        world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
        assert_eq!(world.grant(0, 1), 0, "not where it ended badly");
        let why = explain::why(&world.state, world.state.run(1).expect("it goes on"), 0);
        assert!(why.iter().any(|line| line.starts_with("a worker other than w1 is preferred for")), "{why:?}");
        assert_eq!(world.schedule(), 1);
        assert_eq!(world.lease(0).session, 2);
    }
}

#[test]
fn lost_worker_is_avoided_on_return() {
    let mut world = world(1);
    world.grant(0, 1);
    world.lose(1, false).expect("lost");
    let back = world.register_as(RegisterWorker {
        name: "w1".into(),
        nonce: 8,
        slots: 1,
        leases_max: 1,
        ..Default::default()
    });
    assert_eq!(world.grant(0, back), 0);
    assert_eq!(world.schedule(), 1);
    assert_eq!(world.lease(0).session, 2);
}

#[test]
fn failed_or_preempted_go_anywhere() {
    for outcome in [Outcome::Failed, Outcome::Preempted, Outcome::Returned] {
        let mut world = world(1);
        world.grant(0, 1);
        world.finish(0, outcome).expect("taken");
        assert_eq!(world.grant(0, 1), 1, "{outcome:?}");
    }
}

#[test]
fn returned_lease_keeps_preference() {
    let mut world = world(1);
    world.grant(0, 1);
    world.finish(0, Outcome::Env).expect("taken");
    world.grant(0, 2);
    world.finish(0, Outcome::Returned).expect("taken");
    assert_eq!((world.grant(0, 1), world.grant(0, 2)), (0, 1));
}

#[test]
fn only_worker_gets_its_task_again() {
    let gone: [fn(&mut World); 3] = [
        |world| drop(world.lose(2, false)),
        |world| drop(world.apply(Kind::DrainWorker(DrainWorker { session: 2, draining: true, ..Default::default() }))),
        |world| {
            let (worker, reason) = ("w2".to_owned(), "smells".to_owned());
            drop(world.apply(Kind::QuarantineWorker(QuarantineWorker { worker, quarantined: true, reason })));
        },
    ];
    for (before, gone) in [true, false].into_iter().flat_map(|before| gone.map(|gone| (before, gone))) {
        let mut world = world(1);
        world.grant(0, 1);
        if before {
            gone(&mut world);
        }
        world.finish(0, Outcome::Env).expect("taken");
        if !before {
            assert_eq!(world.grant(0, 1), 0);
            gone(&mut world);
        }
        assert_eq!(world.grant(0, 1), 1);
    }
}

#[test]
fn long_busy_worker_is_not_waited_for() {
    let mut world = world(2);
    (0..2).for_each(|index| assert_eq!(world.grant(index, u64::from(index) + 1), 1));
    world.finish(0, Outcome::Env).expect("taken");
    assert_eq!(world.schedule(), 0, "the other one is busy");
    let due = world.state.next_wakeup_ms().expect("the end of the preference");
    assert_eq!(due - world.state.log_time().us() / 1_000, PREFER_ANOTHER_MS);
    (0..3).for_each(|_| world.pass_time_ms(PREFER_ANOTHER_MS / 3));
    assert_eq!(world.schedule(), 1);
    assert_eq!(world.lease(0).session, 1);
}

#[test]
fn cancel_ends_wait_for_other_worker() {
    let mut world = world(1);
    world.grant(0, 1);
    world.finish(0, Outcome::Env).expect("taken");
    world.cancel(CancelMode::Kill).expect("cancelled");
    assert_eq!(world.result(0), Some(TaskResult::Cancelled));
}

#[test]
fn another_worker_confirms_a_crash() {
    let mut options = RunOptions { crash_retries: 1, ..Default::default() };
    options.set_confirm_failures(ConfirmFailures::Auto);
    let mut world = World::with_run(options, vec![task("a")]);
    world.register("w1", 1);
    world.register("w2", 1);
    world.grant(0, 1);
    world.finish(0, Outcome::Crashed).expect("taken");
    assert_eq!(world.ledger().suspect, 1);
    world.grant(0, 2);
    world.finish(0, Outcome::Crashed).expect("taken");
    assert_eq!(world.result(0), Some(TaskResult::Crashed));
}

/// Creates the same world, but only another worker may repeat a failed task.
fn strict(tasks: usize) -> World {
    let mut options = RunOptions { retries: 3, infra_retries: 3, ..Default::default() };
    options.set_retry_elsewhere(RetryElsewhere::Require);
    let mut world = World::with_run(options, (0..tasks).map(|number| task(&format!("t{number}"))).collect());
    world.register("w1", 1);
    world.register("w2", 1);
    world
}

fn why(world: &World) -> String {
    explain::why(&world.state, world.state.run(1).expect("it is kept"), 0).join("\n")
}

#[test]
fn busy_required_worker_is_awaited() {
    for outcome in [Outcome::Failed, Outcome::TimedOut, Outcome::Env] {
        let mut world = strict(2);
        (0..2).for_each(|index| assert_eq!(world.grant(index, u64::from(index) + 1), 1));
        world.finish(0, outcome).expect("taken");
        (0..9).for_each(|_| world.pass_time_ms(PREFER_ANOTHER_MS / 3));
        world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
        assert_eq!((world.grant(0, 1), world.schedule()), (0, 0), "{outcome:?}");
        assert!(why(&world).contains("a worker other than w1 is required"), "{}", why(&world));
        world.finish(1, Outcome::Passed).expect("taken");
        assert_eq!(world.schedule(), 1);
        assert_eq!(world.lease(0).session, 2);
        // A preempted attempt does not count against its worker. An earlier failure still does.
        world.finish(0, Outcome::Preempted).expect("taken");
        assert_eq!((world.grant(0, 1), world.grant(0, 2)), (0, 1));
        world.finish(0, outcome).expect("taken");
        assert_eq!((world.grant(0, 2), world.grant(0, 1)), (0, 1), "another than the last one");
    }
}

#[test]
fn failure_is_final_without_others() {
    for (outcome, result) in [(Outcome::Failed, TaskResult::Failed), (Outcome::Env, TaskResult::Infra)] {
        let mut world = strict(1);
        world.grant(0, 1);
        world.finish(0, outcome).expect("taken");
        world.lose(2, false).expect("lost");
        assert!(why(&world).contains("none is available: the failure becomes final in 60 s"), "{}", why(&world));
        (0..5).for_each(|_| world.pass_time_ms(REQUIRE_ANOTHER_MS / 6));
        let back = world.register("w3", 1);
        (0..20).for_each(|_| world.pass_time_ms(REQUIRE_ANOTHER_MS / 6));
        assert_eq!((world.result(0), world.grant(0, 1)), (None, 0), "one came in time, and is waited for");
        world.lose(back, false).expect("lost");
        world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("restored");
        (0..5).for_each(|_| world.pass_time_ms(REQUIRE_ANOTHER_MS / 6));
        assert_eq!(world.result(0), None);
        world.pass_time_ms(REQUIRE_ANOTHER_MS / 6);
        assert_eq!(world.result(0), Some(result));
        assert!(why(&world).contains("not repeated: for 60 s no worker other than w1 matched"), "{}", why(&world));
        assert_ne!(world.summary().verdict(), Verdict::Unspecified, "the run is over");
    }
}

#[test]
fn task_can_require_another_worker() {
    let mut own = RetryRules { retries: Some(1), ..Default::default() };
    own.set_elsewhere(RetryElsewhere::Require);
    let tasks = vec![TaskSpec { retry_rules: Some(own.into()), ..task("a") }, task("b")];
    let mut world = World::with_run(RunOptions { retries: 1, ..Default::default() }, tasks);
    for number in 1..3 {
        world.register_as(RegisterWorker { slots: 2, leases_max: 2, ..hello(number) });
    }
    (0..2).for_each(|index| assert_eq!(world.grant(index, 1), 1));
    for index in 0..2 {
        world.finish(index, Outcome::Failed).expect("taken");
    }
    assert_eq!((world.grant(0, 1), world.grant(1, 1), world.grant(0, 2)), (0, 1, 1));
}

fn hello(number: u64) -> RegisterWorker {
    RegisterWorker { name: format!("w{number}"), nonce: number, slots: 1, leases_max: 1, ..Default::default() }
}
