//! Histories in which the simulator found a broken rule, reduced to the essential steps. Each test names the seed that
//! showed the problem.

use crate::harness::{World, after, task};
use muster_core::{Refusal, Reply};
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn process_of(pid: u32) -> RegisterWorker {
    let process = ProcessIdentity { boot_id: "b".into(), pid, start_ticks: u64::from(pid), ..Default::default() };
    RegisterWorker {
        name: "w".into(),
        nonce: u64::from(pid),
        slots: 1,
        leases_max: 1,
        process: Some(process),
        ..Default::default()
    }
}

/// Seed 124, rule `heals`: the run never ended, because a task that was added later was not cancelled.
#[test]
fn late_added_dependent_is_cancelled() {
    let mut world = World::new();
    world.open(RunOptions::default()).expect("opened");
    world.add(0, vec![task("a")]).expect("added");
    world.register("w", 1);
    world.schedule();
    world.finish(0, Outcome::Failed).expect("taken");
    world.add(1, vec![after("b", &[0]), after("c", &[1]), task("d")]).expect("added");
    assert_eq!((world.result(1), world.result(2)), (Some(TaskResult::Cancelled), Some(TaskResult::Cancelled)));
    world.seal(4).expect("sealed");
    world.schedule();
    world.finish(3, Outcome::Passed).expect("taken");
    assert_eq!(world.summary().verdict(), Verdict::Failed, "the run ends");
}

/// Seed 74686, rule `self_fencing`: the delayed hello of a dead process ended the session of the process that replaced
/// it.
#[test]
fn older_hello_keeps_newer_session() {
    let mut world = World::with_tasks(&["a"]);
    world.register_as(process_of(1));
    let new = world.register_as(process_of(2));
    world.schedule();
    let late = world.apply(Kind::RegisterWorker(Box::new(process_of(1))));
    assert!(matches!(late, Err(Refusal::Precondition(_))), "{late:?}");
    assert_eq!(world.lease(0).session, new, "the newer process keeps what it holds");
    assert!(matches!(world.finish(0, Outcome::Passed), Ok(Reply::AttemptsEnded { accepted: 1, stale: 0 })));
}

#[test]
fn certified_worker_keeps_its_name() {
    let mut world = World::new();
    let process =
        |start_ticks| Some(ProcessIdentity { boot_id: "b".into(), start_ticks, ..ProcessIdentity::default() });
    let mut hello = |nonce, certified| {
        let (name, slots, leases_max) = ("w".to_owned(), 1, 1);
        let worker =
            RegisterWorker { name, nonce, slots, leases_max, certified, process: process(nonce), ..Default::default() };
        world.apply(Kind::RegisterWorker(Box::new(worker)))
    };
    hello(1, false).expect("nobody has the name");
    hello(2, true).expect("it is the one with the certificate");
    let refused = hello(3, false).expect_err("a later process, as it says").to_string();
    assert!(refused.contains("has a certificate"), "{refused}");
    hello(4, true).expect("it was started again");
}
