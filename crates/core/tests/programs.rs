//! Test programs of cargo and Go: a worker gets all tests of one at once.

mod harness;

use harness::World;
use muster_core::schedule;
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;

/// Returns a run of programs with these numbers of tests, which begin in this order.
fn programs(sizes: &[u32], one_at_a_time: bool) -> World {
    let tests = (0u32..).zip(sizes).flat_map(|(program, size)| (0..*size).map(move |at| (program, at)));
    let task = |(program, at): (u32, u32)| {
        let (name, priority) = (format!("p{program} t{at}"), -program.cast_signed());
        TaskSpec { item: name.clone(), name, priority, group: WHOLE_GROUP_MIN + program, ..Default::default() }
    };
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
    assert_eq!([(); 2].map(|()| grant(&mut world, &sessions)), [2_100; 2]);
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
