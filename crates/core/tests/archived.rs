//! An archived run leaves its environment and programs out of the state, from format 12 on.

use muster_core::State;
use muster_proto::encrypted;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

use crate::harness::{RUN, World, task};

fn options(env: Vec<EnvVar>) -> RunOptions {
    let programs = vec![TestProgram { name: "p".into(), ..Default::default() }];
    let runner = RunnerSpec { argv: vec!["cargo".into()], env: variables(), programs, ..Default::default() };
    RunOptions { env, runner: Some(runner), description: "cargo test".into(), ..Default::default() }
}

fn variables() -> Vec<EnvVar> {
    vec![EnvVar { key: "A".into(), value: "1".into() }]
}

fn brief(env: Vec<EnvVar>) -> RunOptions {
    let runner = RunnerSpec { argv: vec!["cargo".into()], ..Default::default() };
    RunOptions { runner: Some(runner), ..options(env) }
}

fn ended(format: u32, options: RunOptions) -> World {
    let mut world = World { format, ..World::new() };
    world.open(options).expect("opened");
    world.add(0, vec![task("a")]).expect("added");
    world.seal(1).expect("sealed");
    world.cancel(CancelMode::Kill).expect("cancelled");
    world
}

fn archive(world: &mut World) {
    world.apply(Kind::ArchiveRun(ArchiveRun { run_id: RUN.into(), digest: vec![1; 32].into() })).expect("archived");
}

fn kept(world: &World) -> RunOptions {
    let restarted = State::from_snapshot_records(world.state.snapshot_records()).expect("complete");
    restarted.run_by_id(RUN).expect("its summary stays").options().clone()
}

#[test]
fn environment_and_programs_leave_with_the_tasks() {
    let mut world = ended(12, options(variables()));
    assert_eq!(kept(&world), options(variables()));
    archive(&mut world);
    assert_eq!(kept(&world), brief(Vec::new()));
    world.open(options(variables())).expect("a repeated request is still the same");
}

#[test]
fn encrypted_run_keeps_the_id_of_its_key() {
    let mut world = ended(12, options(encrypted::wrap(&[7; 8], b"ciphertext")));
    archive(&mut world);
    assert_eq!(kept(&world), brief(encrypted::wrap(&[7; 8], b"")));
}

#[test]
fn first_entry_of_format_12_migrates_archived_runs() {
    let mut world = ended(11, options(variables()));
    archive(&mut world);
    assert_eq!(kept(&world), options(variables()));
    let first = LogEntry { format: 12, ..Default::default() };
    assert!(world.state.may_take_long(&first));
    world.format = 12;
    world.pass_time_ms(1);
    assert_eq!(kept(&world), brief(Vec::new()));
    assert!(!world.state.may_take_long(&first));
}

#[test]
fn migration_leaves_a_run_without_an_archive_whole() {
    let mut world = ended(11, options(variables()));
    world.format = 12;
    world.pass_time_ms(1);
    assert_eq!(kept(&world), options(variables()));
}
