//! Tests of the keeper with runners: processes that execute many tests, one after another.

mod support;

use muster_proto::Bytes;
use muster_proto::v1::{
    EndRunners, Expectation, KeeperExited, Outcome, RunContext, RunDrained, RunnerSpec, Start, Stop, StopCause,
    TaskRef, keeper_event, keeper_request,
};
use muster_worker::limits::SESSION_OVER_MS;
use support::{Keeper, RUN, is_running, wait_for, wait_gone};

/// Environment of the run. Its GPU variable applies only to tests that hold no GPU.
const ENV: &[(&str, &str)] = &[("PATH", "/usr/bin:/bin"), ("CUDA_DEVICE_ORDER", "FASTEST_FIRST")];

/// Returns a keeper that knows a run with this runner.
fn keeper(slots: u32, how: &str) -> Keeper {
    keeper_with(slots, how, false)
}

fn keeper_with(slots: u32, how: &str, groups_pinned: bool) -> Keeper {
    let mut keeper = Keeper::start_with(slots, &["--gpus", "nvidia//4,7"]);
    let argv = [env!("CARGO_BIN_EXE_muster-test-runner"), how];
    let runner = RunnerSpec { argv: argv.map(|arg| Bytes::from(arg.to_owned())).to_vec(), ..Default::default() };
    let context = RunContext { runner: Some(runner), groups_pinned, ..keeper.context(ENV) };
    keeper.send(keeper_request::Kind::Learn(context));
    keeper
}

fn test(keeper: &Keeper, token: u64, item: &str) -> Start {
    Start { item: item.to_owned(), argv: Vec::new(), ..keeper.task(token, &[]) }
}

fn begin(keeper: &mut Keeper, token: u64, item: &str) {
    let start = test(keeper, token, item);
    keeper.begin(start);
}

fn run(keeper: &mut Keeper, token: u64, item: &str) -> KeeperExited {
    begin(keeper, token, item);
    let exited = keeper.exited();
    assert_eq!(exited.token, token);
    exited
}

fn pid_of(exited: &KeeperExited) -> i32 {
    exited.message.split(' ').nth(1).and_then(|pid| pid.parse().ok()).expect("a pid in the message")
}

fn end(keeper: &mut Keeper) -> muster_proto::v1::RunnersEnded {
    keeper.send(keeper_request::Kind::EndRunners(EndRunners { run_id: "run-x".into() }));
    loop {
        match keeper.try_event() {
            Some(keeper_event::Kind::RunnersEnded(ended)) => return ended,
            Some(_) => {}
            None => panic!("the keeper is gone"),
        }
    }
}

#[test]
fn tests_share_a_process_below_keeper() {
    let mut keeper = keeper(1, "fork");
    let first = run(&mut keeper, 1, "pass");
    let second = run(&mut keeper, 2, "fail");
    assert_eq!((first.reported(), second.reported()), (Outcome::Passed, Outcome::Failed));
    assert_eq!(pid_of(&first), pid_of(&second));
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid_of(&first))).expect("it runs");
    let parent = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1)).expect("a parent");
    assert_eq!(parent, keeper.child.id().to_string());
    let detail = second.detail.expect("a detail");
    assert_eq!((detail.line, detail.expectation()), (7, Expectation::Unspecified));
}

#[test]
fn each_slot_has_its_own_process() {
    for how in ["fork", "nofork"] {
        let mut keeper = keeper(2, how);
        begin(&mut keeper, 1, "hang");
        let hanging = keeper.started();
        let other = run(&mut keeper, 2, "pass");
        assert_ne!(hanging.pid as i32, pid_of(&other), "{how}");
        assert_ne!(hanging.slot.to_string(), other.message.split(' ').nth(3).expect("a slot"), "{how}");
    }
}

/// The other runner would have to go back for such a test, which costs a new process.
#[test]
fn busy_runner_takes_over_no_tests() {
    let mut keeper = keeper(2, "batch");
    let slow = |keeper: &Keeper, token, item| Start { expected_us: 60_000_000, ..test(keeper, token, item) };
    keeper.begin(slow(&keeper, 1, "a hang"));
    keeper.started();
    let idle = pid_of(&run(&mut keeper, 2, "a pass"));
    keeper.begin_all((3..40).map(|token| slow(&keeper, token, "a pass")).collect());
    keeper.send(keeper_request::Kind::Drained(RunDrained { run: RUN }));
    for token in 3..40 {
        let exited = keeper.exited();
        assert_eq!((exited.token, pid_of(&exited)), (token, idle));
    }
}

/// A runner holds the resources of its tests. An idle runner ends when another attempt needs them.
#[test]
fn gpu_tests_see_only_their_own_gpus() {
    for how in ["fork", "nofork"] {
        let mut keeper = keeper(3, how);
        let mut sees = |token, gpus| {
            let start = Start { gpus, ..test(&keeper, token, "gpus") };
            keeper.begin(start);
            let exited = keeper.exited();
            assert_eq!(exited.token, token);
            let seen = exited.message.split(", sees ").nth(1).expect("it says so").to_owned();
            (pid_of(&exited), seen)
        };
        let (one, again, none, both) = (sees(1, 1), sees(2, 1), sees(3, 0), sees(4, 2));
        assert_eq!((one.1.as_str(), none.1.as_str(), both.1.as_str()), ("4 ", " FASTEST_FIRST", "4,7 "), "{how}");
        assert_eq!(one, again, "it stays, with what it has");
        assert!(one.0 != none.0 && one.0 != both.0);
        let refused = Start { gpus: 3, ..test(&keeper, 5, "gpus") };
        keeper.begin(refused);
        let refused = keeper.exited();
        assert_eq!(refused.reported(), Outcome::Env);
        assert!(refused.message.contains("3 GPUs, and this worker has 2"), "{}", refused.message);
    }
}

#[test]
fn pinned_test_waits_for_its_runner() {
    let mut keeper = keeper_with(3, "fork", true);
    let of_group = |keeper: &Keeper, token, gpus| Start { group: 5, gpus, ..test(keeper, token, "gpus") };
    let starts = [(1, 0), (2, 1), (3, 0)].map(|(token, gpus)| of_group(&keeper, token, gpus));
    keeper.begin_all(starts.into());
    let ends: std::collections::BTreeMap<_, _> =
        [(); 3].map(|()| keeper.exited()).into_iter().map(|exited| (exited.token, exited)).collect();
    assert!(ends[&2].message.contains("sees 4 "), "{}", ends[&2].message);
    assert!(ends.values().all(|exited| exited.reported() == Outcome::Passed));
    assert_ne!(pid_of(&ends[&1]), pid_of(&ends[&2]));
}

#[test]
fn idle_runner_hands_its_group_to_a_gpu_runner() {
    let mut keeper = keeper_with(3, "fork", true);
    for (token, group, gpus) in [(1, 0, 2), (2, 5, 0), (3, 5, 2)] {
        let start = Start { group, gpus, ..test(&keeper, token, "gpus") };
        keeper.begin(start);
        assert_eq!(keeper.exited().reported(), Outcome::Passed);
    }
}

#[test]
fn another_run_divides_no_whole_group() {
    let mut keeper = keeper_with(2, "fork", true);
    begin(&mut keeper, 1, "hang");
    keeper.started();
    let member = |keeper: &Keeper, token| Start { group: 5, ..test(keeper, token, "pass") };
    keeper.begin(member(&keeper, 2));
    let pid = pid_of(&keeper.exited());
    keeper.send(keeper_request::Kind::Learn(RunContext {
        run: RUN + 1,
        run_id: "other".into(),
        ..keeper.context(ENV)
    }));
    let other = Start { task: Some(TaskRef::at(RUN + 1, 0)), ..keeper.task(5, &["true"]) };
    keeper.begin_all(vec![member(&keeper, 3), member(&keeper, 4), other]);
    let ends = [(); 3].map(|()| keeper.exited());
    assert_eq!(ends.each_ref().map(|end| end.token), [3, 4, 5]);
    assert_eq!(pid_of(&ends[1]), pid);
}

/// Until its answer, a runner whose tests were recalled seems idle.
#[test]
fn recall_divides_no_whole_group() {
    let mut keeper = keeper_with(1, "fork", true);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pipe = dir.path().join("pipe");
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).expect("writable");
    let member = |token, item: &str| Start { group: 1, ..test(&keeper, token, item) };
    let alone = Start { isolate: true, ..test(&keeper, 3, "pass") };
    let tests = vec![member(1, &format!("recalled {}", pipe.display())), member(2, "pass"), alone];
    keeper.begin_all(tests);
    let first = pid_of(&keeper.exited());
    std::fs::write(&pipe, "").expect("the runner reads it");
    let second = keeper.exited();
    assert_eq!((second.token, pid_of(&second)), (2, first));
}

/// A new process for each lease would set up the session's fixtures again and again.
#[test]
fn runner_stays_while_a_check_must_wait() {
    let mut keeper = keeper(1, "fork");
    let first = pid_of(&run(&mut keeper, 1, "pass"));
    begin(&mut keeper, 2, "doubt");
    for token in 3..20 {
        assert_eq!(pid_of(&run(&mut keeper, token, "pass")), first);
    }
}

#[test]
fn crash_gives_next_test_new_process() {
    let mut keeper = keeper(1, "fork");
    let before = run(&mut keeper, 1, "pass");
    let crashed = run(&mut keeper, 2, "abort");
    assert_eq!((crashed.reported(), crashed.signal), (Outcome::Crashed, 6));
    let after = run(&mut keeper, 3, "pass");
    assert_ne!(pid_of(&before), pid_of(&after));
}

#[test]
fn test_exiting_with_zero_has_crashed() {
    let mut keeper = keeper(1, "fork");
    let ended = run(&mut keeper, 1, "exit");
    assert_eq!((ended.reported(), ended.exit_code, ended.signal), (Outcome::Crashed, 0, 0));
    assert!(ended.message.contains("exit code 0"), "{}", ended.message);
}

#[test]
fn tests_queued_behind_crash_run() {
    let mut keeper = keeper(2, "fork");
    for (token, item) in [(1, "abort"), (2, "pass"), (3, "abort"), (4, "pass"), (5, "pass")] {
        begin(&mut keeper, token, item);
    }
    let mut outcomes: Vec<_> =
        (0..5).map(|_| keeper.exited()).map(|exited| (exited.token, exited.reported())).collect();
    outcomes.sort_unstable();
    let (crashed, passed) = (Outcome::Crashed, Outcome::Passed);
    assert_eq!(outcomes, [(1, crashed), (2, passed), (3, crashed), (4, passed), (5, passed)]);
}

#[test]
fn isolated_test_has_its_own_process() {
    let mut keeper = keeper(1, "fork");
    let before = run(&mut keeper, 1, "pass");
    let alone = Start { isolate: true, ..test(&keeper, 2, "pass") };
    keeper.begin(alone);
    let alone = keeper.exited();
    let after = run(&mut keeper, 3, "pass");
    let pids = [pid_of(&before), pid_of(&alone), pid_of(&after)];
    assert_eq!(pids.iter().collect::<std::collections::BTreeSet<_>>().len(), 3, "{pids:?}");
}

#[test]
fn timeout_kills_the_test_process() {
    let mut keeper = keeper(1, "fork");
    keeper.begin(Start { timeout_ms: 50, grace_ms: 60_000, ..test(&keeper, 1, "hang") });
    let pid = keeper.started().pid as i32;
    let exited = keeper.exited();
    assert_eq!((exited.cause(), exited.timeout_ms), (StopCause::Timeout, 50));
    wait_gone(pid);
    assert_eq!(run(&mut keeper, 2, "pass").reported(), Outcome::Passed);
}

#[test]
fn held_teardown_learns_the_next_test() {
    let mut keeper = keeper(1, "fork");
    begin(&mut keeper, 1, "hold");
    keeper.started();
    begin(&mut keeper, 2, "pass");
    let held = keeper.exited();
    assert_eq!((held.token, held.message.ends_with("before pass")), (1, true), "{}", held.message);
    assert_eq!(keeper.exited().token, 2);
}

#[test]
fn held_teardown_learns_of_the_end() {
    let mut keeper = keeper(1, "fork");
    begin(&mut keeper, 1, "hold");
    keeper.started();
    keeper.send(keeper_request::Kind::Drained(RunDrained { run: RUN }));
    let held = keeper.exited();
    assert!(held.message.ends_with("before nothing"), "{}", held.message);
}

#[test]
fn held_teardown_has_a_time_limit() {
    for is_last in [false, true] {
        let mut keeper = keeper(1, "fork");
        keeper.begin(Start { timeout_ms: 300, ..test(&keeper, 1, "hold and hang") });
        keeper.started();
        if is_last {
            keeper.send(keeper_request::Kind::Drained(RunDrained { run: RUN }));
        } else {
            begin(&mut keeper, 2, "pass");
        }
        let exited = keeper.exited();
        assert_eq!((exited.token, exited.cause()), (1, StopCause::Timeout));
    }
}

#[test]
fn uncaptured_output_goes_to_its_test() {
    let mut keeper = keeper(1, "fork");
    run(&mut keeper, 1, "print");
    run(&mut keeper, 2, "pass");
    let printed = run(&mut keeper, 3, "print");
    assert_eq!((keeper.output(3).as_str(), printed.output_bytes), ("printed\n", 8));
    assert!(!keeper.data.output(keeper.task(2, &[]).task.expect("a task"), 1).exists());
}

#[test]
fn runner_reopens_closed_connection() {
    let mut keeper = keeper(1, "fork");
    let closed = run(&mut keeper, 1, "close");
    let next = run(&mut keeper, 2, "pass");
    assert_eq!((closed.reported(), pid_of(&closed)), (Outcome::Passed, pid_of(&next)));
}

#[test]
fn protocol_violation_crashes_test() {
    let mut keeper = keeper(1, "fork");
    assert_eq!(run(&mut keeper, 1, "rubbish").reported(), Outcome::Crashed);
    assert_eq!(run(&mut keeper, 2, "pass").reported(), Outcome::Passed);
}

#[test]
fn unloadable_suite_is_env_fault() {
    let mut keeper = keeper(1, "broken");
    let exited = run(&mut keeper, 1, "pass");
    assert_eq!(exited.reported(), Outcome::Env);
    assert!(exited.message.contains("while it loaded the suite"), "{}", exited.message);
}

#[test]
fn commands_and_tests_share_the_slots() {
    let mut keeper = keeper(1, "fork");
    run(&mut keeper, 1, "pass");
    assert_eq!(keeper.run(2, "exit 4").exit_code, 4);
    assert_eq!(run(&mut keeper, 3, "pass").reported(), Outcome::Passed);
}

#[test]
fn pinned_group_stays_in_one_process() {
    let mut keeper = keeper_with(2, "fork", true);
    for token in 1..=12 {
        let group = 1 + (token as u32 % 3);
        let start = Start { group, ..test(&keeper, token, "pass") };
        keeper.begin(start);
    }
    let mut pids = std::collections::BTreeMap::new();
    for _ in 0..12 {
        let exited = keeper.exited();
        pids.entry(1 + exited.token % 3).or_insert_with(std::collections::BTreeSet::new).insert(pid_of(&exited));
    }
    assert!(pids.values().all(|pids| pids.len() == 1), "{pids:?}");
}

#[test]
fn cancel_stops_or_returns_each_test() {
    let mut keeper = keeper(1, "fork");
    begin(&mut keeper, 1, "hang");
    keeper.started();
    begin(&mut keeper, 2, "pass");
    for token in [2, 1] {
        keeper.send(keeper_request::Kind::Stop(Stop { token, grace_ms: 0, unstarted_only: false }));
    }
    let ends = [keeper.exited(), keeper.exited()].map(|exited| (exited.token, exited.cause()));
    assert_eq!(ends, [(2, StopCause::NotStarted), (1, StopCause::Revoked)]);
}

#[test]
fn no_slot_goes_on_after_the_session_ended() {
    let mut keeper = keeper(2, "fork");
    let last = run(&mut keeper, 1, "last");
    assert!(last.ends_run);
    // Nobody cancels this run, so its next test begins in the end.
    let next = run(&mut keeper, 2, "pass");
    let waited_ms = next.started_wall_ms - last.started_wall_ms;
    assert!(waited_ms > SESSION_OVER_MS / 2, "the coordinator had only {waited_ms} ms to cancel the run");
}

#[test]
fn template_ends_after_its_runners() {
    let mut keeper = keeper(2, "fork");
    let pid = pid_of(&run(&mut keeper, 1, "pass"));
    let ended = end(&mut keeper);
    assert_eq!((ended.exit_code, ended.signal), (0, 0));
    assert!(!is_running(pid));
    let printed = wait_for("what the template printed", || keeper.template_output());
    assert_eq!(printed, "the suite is over\n");
}

#[test]
fn worker_death_kills_runner_trees() {
    let mut keeper = keeper(1, "fork");
    let runner = pid_of(&run(&mut keeper, 1, "leave"));
    let children = std::fs::read_to_string(format!("/proc/{runner}/task/{runner}/children")).expect("it runs");
    let child: i32 = children.split_whitespace().next().and_then(|pid| pid.parse().ok()).expect("a child");
    keeper.hang_up();
    wait_gone(child);
    wait_gone(runner);
}

/// The test was reserved for a runner that never came, so it waits again after the worker's death.
#[test]
fn suite_is_not_loaded_for_a_dead_worker() {
    let mut keeper = keeper(1, "stuck");
    keeper.begin(Start { isolate: true, ..test(&keeper, 1, "pass") });
    let asked = wait_for("the order to fork", || keeper.template_output().filter(|printed| !printed.is_empty()));
    keeper.hang_up();
    assert!(keeper.wait().success());
    assert_eq!(keeper.template_output(), Some(asked));
}

#[test]
fn unleased_suite_ends_and_reloads() {
    let mut keeper = Keeper::start_fenced(1);
    let argv = [env!("CARGO_BIN_EXE_muster-test-runner"), "fork"];
    let runner = RunnerSpec { argv: argv.map(|arg| Bytes::from(arg.to_owned())).to_vec(), ..Default::default() };
    let context = RunContext { runner: Some(runner), ..keeper.context(&[("PATH", "/usr/bin:/bin")]) };
    keeper.send(keeper_request::Kind::Learn(context));
    keeper.renew(support::boottime_ms() + 5_000);
    assert_eq!(run(&mut keeper, 1, "pass").reported(), Outcome::Passed);
    let pid = keeper.child.id();
    let children = || std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("it runs");
    assert_ne!(children().trim(), "", "the template and a runner");
    wait_for("the end of everything", || children().trim().is_empty().then_some(()));
    keeper.renew(support::boottime_ms() + 3_600_000);
    let again = run(&mut keeper, 2, "pass");
    assert_eq!(again.reported(), Outcome::Passed, "{}", again.message);
}
