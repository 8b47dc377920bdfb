//! Rules that came with format 4, and that entries of format 3 do not have.

use crate::harness::World;
use muster_core::limits::{CIRCUITS_MAX, RESERVED_NAMES_MAX};
use muster_core::{Refusal, State};
use muster_proto::encrypted;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn hello(name: &str, certified: bool) -> Kind {
    let worker = RegisterWorker { name: name.into(), slots: 1, leases_max: 1, certified, ..Default::default() };
    Kind::RegisterWorker(Box::new(worker))
}

fn lost(session: u64) -> Kind {
    Kind::WorkerLost(WorkerLost { session, ..Default::default() })
}

fn free(name: &str) -> Kind {
    Kind::FreeWorkerName(FreeWorkerName { worker: name.into() })
}

fn restart(world: &mut World) {
    world.state = State::from_snapshot_records(world.state.snapshot_records()).expect("complete");
}

#[test]
fn certified_name_is_reserved_until_freed() {
    let mut world = World { format: 3, ..World::new() };
    world.apply(hello("w", true)).expect("a session from before the upgrade");
    world.format = 4;
    for session in [1, 2] {
        world.apply(hello("w", true)).expect("it has the certificate");
        assert!(world.apply(free("w")).is_err_and(|why| why.to_string().contains("stop it first")));
        world.apply(lost(session)).expect("connected");
        restart(&mut world);
        assert!(world.apply(hello("w", false)).is_err_and(|why| why.to_string().contains("--free-name")));
    }
    world.apply(free("w")).expect("disconnected");
    world.apply(hello("w", false)).expect("freed");
    world.apply(lost(3)).expect("connected");
    assert!(!world.state.is_name_reserved("w"));
}

#[test]
fn format_3_reserves_no_name() {
    let mut world = World { format: 3, ..World::new() };
    let replies = world.apply_all(vec![hello("w", true), lost(1), hello("w", false)]).replies;
    assert!(replies.iter().all(Result::is_ok), "{replies:?}");
    assert_eq!(world.apply(free("w")), Err(Refusal::too_new()));
}

#[test]
fn oldest_reserved_name_makes_room() {
    let mut world = World::new();
    world.apply_all(vec![hello("z", true), lost(1)]);
    world
        .apply_all((0..RESERVED_NAMES_MAX as u64).flat_map(|n| [hello(&format!("w{n}"), true), lost(n + 2)]).collect());
    assert!(!world.state.is_name_reserved("z"));
    assert!((0..RESERVED_NAMES_MAX).all(|n| world.state.is_name_reserved(&format!("w{n}"))));
}

#[test]
fn quarantine_of_absent_worker_makes_room() {
    let quarantine = |name: &str| {
        Kind::QuarantineWorker(QuarantineWorker { worker: name.into(), quarantined: true, ..Default::default() })
    };
    let mut world = World { format: 3, ..World::new() };
    world.apply_all(vec![hello("connected", false), quarantine("connected")]);
    world.apply(quarantine("z")).expect("there is room");
    world.apply_all((2..CIRCUITS_MAX).map(|n| quarantine(&format!("w{n}"))).collect());
    assert!(matches!(world.apply(quarantine("new")), Err(Refusal::Exhausted(_))));
    world.format = 4;
    world.apply(quarantine("new")).expect("another makes room");
    assert_eq!(
        ["connected", "z", "w2", "new"].map(|name| world.state.circuit(name).is_some()),
        [true, false, true, true]
    );
}

fn open(run: &str, key: Option<u8>) -> Kind {
    let env = key.map_or_else(Vec::new, |key| encrypted::wrap(&[key; 8], b"text"));
    let options = Some(RunOptions { env, ..Default::default() });
    Kind::OpenRun(Box::new(OpenRun { run_id: run.into(), options, ..Default::default() }))
}

#[test]
fn first_encrypted_run_fixes_the_key() {
    let mut world = World::new();
    world.apply(open(crate::harness::RUN, Some(1))).expect("any key");
    restart(&mut world);
    for refused in [open("b", Some(2)), open("b", None), Kind::ForgetSecretsKey(ForgetSecretsKey {})] {
        assert!(matches!(world.apply(refused), Err(Refusal::Precondition(_))));
    }
    world.seal(0).expect("ends the run");
    world.apply(Kind::ForgetSecretsKey(ForgetSecretsKey {})).expect("no run needs it");
    world.apply(open("b", Some(2))).expect("any key");
}

#[test]
fn format_3_fixes_no_key() {
    let mut world = World { format: 3, ..World::new() };
    world.apply(open("a", Some(1))).expect("an ordinary variable");
    assert_eq!(world.state.secrets_key_id(), None);
}
