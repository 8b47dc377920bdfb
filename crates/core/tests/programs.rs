//! Test programs of cargo and Go: a worker gets all tests of one at once.

use crate::harness::World;
use muster_core::limits::SESSION_PROGRAM_LEASES_MAX;
use muster_core::{Refusal, schedule};
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

fn task((program, at): (u32, u32)) -> TaskSpec {
    let (name, priority) = (format!("p{program} t{at}"), -program.cast_signed());
    TaskSpec { item: name.clone(), name, priority, group: WHOLE_GROUP_MIN + program, ..Default::default() }
}

/// Returns a run of programs with these numbers of tests, which begin in this order.
fn programs(sizes: &[u32], one_at_a_time: bool) -> World {
    let tests = (0u32..).zip(sizes).flat_map(|(program, size)| (0..*size).map(move |at| (program, at)));
    let runner = Some(RunnerSpec { programs: vec![TestProgram::default()], one_at_a_time, ..Default::default() });
    World::with_run(RunOptions { runner, ..Default::default() }, tests.map(task).collect())
}

fn worker(world: &mut World, name: &str, leases_max: u32) -> u64 {
    world.register_as(RegisterWorker { name: name.into(), slots: 2, leases_max, ..Default::default() })
}

/// Returns the number of leases that one plan grants to sessions which take any number.
fn grant(world: &mut World, sessions: &[u64]) -> usize {
    let grants = schedule::plan(&world.state, &sessions.iter().map(|session| (*session, u32::MAX)).collect());
    let count = grants.len();
    world.apply(Kind::GrantLeases(GrantLeases { grants })).expect("granted");
    count
}

#[test]
fn program_waits_until_all_its_tests_fit() {
    let mut world = programs(&[6, 6, 1], false);
    let session = worker(&mut world, "w", 10);
    assert_eq!(grant(&mut world, &[session]), 6, "the small one does not overtake");
    for (index, granted) in [(0, 0), (1, 6), (2, 1)] {
        world.finish(index, Outcome::Passed).expect("taken");
        assert_eq!(grant(&mut world, &[session]), granted);
    }
}

#[test]
fn end_of_a_plan_divides_no_program() {
    let mut world = programs(&[2_100, 2_100], false);
    let sessions = ["a", "b"].map(|name| worker(&mut world, name, 4_096));
    assert_eq!(grant(&mut world, &sessions), 4_200);
    assert!(world.state.sessions().all(|session| session.lease_count() == 2_100));
}

fn large_worker(program_leases_max: u32) -> RegisterWorker {
    RegisterWorker { name: "w".into(), slots: 2, leases_max: 4_096, program_leases_max, ..Default::default() }
}

#[test]
fn large_program_is_whole_from_format_nine() {
    for (format, granted) in [(8, [4_096, 0]), (9, [5_000, 7])] {
        let mut world = World { format, ..programs(&[5_000, 7], false) };
        let session = world.register_as(large_worker(SESSION_PROGRAM_LEASES_MAX));
        assert_eq!([(); 2].map(|()| grant(&mut world, &[session])), granted, "{format}");
    }
}

#[test]
fn large_program_waits_for_its_last_chunk() {
    let mut world = World::new();
    let runner = Some(RunnerSpec { programs: vec![TestProgram::default()], ..Default::default() });
    world.open(RunOptions { runner, ..Default::default() }).expect("opened");
    let session = worker(&mut world, "w", 4_096);
    let chunks = [(0, 0..500, 0), (0, 500..600, 0), (1, 0..5, 605), (2, 0..500, 0)];
    for (seq, (program, tests, granted)) in (0..).zip(chunks) {
        world.add(seq, tests.map(|at| task((program, at))).collect()).expect("added");
        assert_eq!(grant(&mut world, &[session]), granted, "{seq}");
    }
    world.seal(1_105).expect("sealed");
    assert_eq!(grant(&mut world, &[session]), 500);
}

#[test]
fn leases_for_programs_have_a_limit() {
    let answer = World::new().apply(Kind::RegisterWorker(large_worker(SESSION_PROGRAM_LEASES_MAX + 1).into()));
    assert!(matches!(answer, Err(Refusal::Invalid(_))), "{answer:?}");
}

#[test]
fn suite_leaves_the_room_for_programs() {
    let test =
        |at: u32| TaskSpec { item: at.to_string(), name: at.to_string(), group: WHOLE_GROUP_MIN, ..Default::default() };
    let options = RunOptions { runner: Some(RunnerSpec::default()), ..Default::default() };
    let mut world = World::with_run(options, (0..5_000).map(test).collect());
    let credits = [(world.register_as(large_worker(SESSION_PROGRAM_LEASES_MAX)), 1)].into();
    for granted in [4_096, 0] {
        let grants = schedule::plan(&world.state, &credits);
        assert_eq!(grants.len(), granted);
        world.apply(Kind::GrantLeases(GrantLeases { grants })).expect("granted");
    }
}

#[test]
fn only_a_lone_worker_queues_serial_programs() {
    let mut world = programs(&[1; 4], true);
    let only = worker(&mut world, "w", 9);
    assert_eq!(grant(&mut world, &[only]), 4);

    let mut world = programs(&[1; 4], true);
    let sessions = ["a", "b"].map(|name| worker(&mut world, name, 9));
    assert_eq!([(); 2].map(|()| grant(&mut world, &sessions)), [2, 0]);
    world.finish(1, Outcome::Passed).expect("taken");
    assert_eq!(grant(&mut world, &sessions), 1);
}

#[test]
fn too_large_program_comes_in_large_parts() {
    let mut world = programs(&[10], false);
    let session = worker(&mut world, "w", 4);
    assert_eq!(grant(&mut world, &[session]), 4);
    for (index, granted) in (0..).zip([0, 2, 0, 0, 0, 4]) {
        world.finish(index, Outcome::Passed).expect("taken");
        assert_eq!(grant(&mut world, &[session]), granted);
    }
}

#[test]
fn program_goes_where_all_its_tests_fit() {
    let labels = vec![KeyValue { key: "database".into(), value: "yes".into() }];
    let test =
        |name: &str| TaskSpec { item: name.into(), name: name.into(), group: WHOLE_GROUP_MIN, ..Default::default() };
    let runner = Some(RunnerSpec { programs: vec![TestProgram::default()], ..Default::default() });
    let tests = vec![test("p a"), TaskSpec { needs: labels.clone(), ..test("p b") }];
    let mut world = World::with_run(RunOptions { runner, ..Default::default() }, tests);
    let plain = worker(&mut world, "plain", 9);
    let able = world.register_as(RegisterWorker {
        name: "able".into(),
        slots: 1,
        leases_max: 9,
        labels,
        ..Default::default()
    });
    assert_eq!([plain, able].map(|session| grant(&mut world, &[session])), [0, 2]);
}

#[test]
fn lost_program_returns_whole_from_format_ten() {
    for (format, is_whole) in [(9, false), (10, true)] {
        let runner = Some(RunnerSpec { programs: vec![TestProgram::default()], ..Default::default() });
        let mut options = RunOptions { runner, infra_retries: 1, ..Default::default() };
        (options.retry_backoff_ms, options.retry_backoff_ms_max) = (100, 10_000);
        let mut world = World { format, ..World::with_run(options, (0..30).map(|at| task((0, at))).collect()) };
        let lost = worker(&mut world, "a", 100);
        assert_eq!(grant(&mut world, &[lost]), 30);
        let other = worker(&mut world, "b", 100);
        world.lose(lost, false).expect("lost");
        let due_ms = world.state.next_wakeup_ms().expect("a backoff");
        world.pass_time_ms(due_ms - world.state.log_time().us() / 1_000);
        assert_eq!(grant(&mut world, &[other]) == 30, is_whole, "{format}");
    }
}

/// A worker would start them in one process, and could not give them back.
#[test]
fn worker_gets_only_its_share_of_batched_tests() {
    let runner = Some(RunnerSpec { programs: vec![TestProgram::default()], ..Default::default() });
    let tests = (0..90).map(|at| TaskSpec { group: 0, ..task((0, at)) }).collect();
    let mut world = World::with_run(RunOptions { runner, ..Default::default() }, tests);
    let sessions = ["a", "b", "c"].map(|name| worker(&mut world, name, 4_096));
    assert_eq!(sessions.map(|session| grant(&mut world, &[session])), [30; 3]);
}
