//! Other tests in the same process can make a test fail. So after such a failure, a pass is checked among those tests.
//! They can also make it pass. So a failure is checked among them if a lost worker has run them.

use muster_proto::limits::COMPANY_BYTES_MAX;
use muster_proto::v1::{Attempt, Outcome};

use crate::limits::{EARLIER_FILES_TESTS_MAX, EARLIER_FILES_US, RETRIES_WITH_COMPANY_MAX};
use crate::schedule;
use crate::state::task::outcome_of;
use crate::state::{Run, Task};

/// Signal that comes from outside, as when memory runs out.
const SIGKILL: u32 = 9;

/// Returns true if the test failed on another worker, has crashed its process, or took the blame for its program.
pub(crate) fn needs_check(run: &Run, index: u32, task: &Task) -> bool {
    let is_doubtful = |attempt| is_own_crash(attempt) || (run.has_programs() && took_blame(attempt));
    run.suspicion(index).is_some() || task.attempts().iter().any(is_doubtful)
}

/// Returns true if the attempt has failed with the exit code of its program, as after a check for leaks. Any of the
/// program's tests may be the cause.
fn took_blame(attempt: &Attempt) -> bool {
    outcome_of(attempt) == Outcome::Failed && attempt.report.as_ref().is_some_and(|report| report.exit_code > 0)
}

/// Returns true if a test of a suite has first failed on another worker, and earlier tests are a likely cause: those of
/// its group, or the users of a fixture whose teardown has failed. Only that worker knows which they are. A test that
/// has failed on two workers may have lost its group to a confirmation.
pub(crate) fn has_left_its_cause(run: &Run, task: &Task, worker: Option<&str>) -> bool {
    let mut failures = task.attempts().iter().filter(|attempt| outcome_of(attempt) == Outcome::Failed);
    let Some(first) = failures.next().filter(|_| run.is_suite()) else { return false };
    let detail = first.report.as_ref().and_then(|report| report.detail.as_ref());
    let has_cause = run.stays_whole(task.group()) || detail.is_some_and(|detail| detail.phase == "teardown");
    (has_cause && Some(first.worker.as_str()) != worker) || failures.any(|later| later.worker != first.worker)
}

/// Returns true if the attempt has crashed, and was not killed from outside.
pub(crate) fn is_own_crash(attempt: &Attempt) -> bool {
    outcome_of(attempt) == Outcome::Crashed && attempt.report.as_ref().is_some_and(|report| report.signal != SIGKILL)
}

/// Returns how the last attempt has failed: `FILE:LINE`, or `died`. The worker compares the next failure with it.
/// In a program, a retry that was interrupted is still a retry.
pub(crate) fn last_failure(run: &Run, task: &Task, is_doubted: bool) -> Option<String> {
    let counts = |attempt: &&Attempt| !(run.has_programs() && is_interrupted(attempt));
    let last = task.attempts().iter().rfind(counts).or_else(|| task.attempts().last())?;
    if has_ended_process(last) || (is_doubted && outcome_of(last) != Outcome::Failed) {
        return Some("died".to_owned());
    }
    let detail = last.report.as_ref().filter(|_| outcome_of(last) == Outcome::Failed)?.detail.as_ref();
    Some(detail.map_or_else(|| ":0".to_owned(), |detail| format!("{}:{}", detail.file, detail.line)))
}

pub(crate) fn has_ended_process(attempt: &Attempt) -> bool {
    is_own_crash(attempt) || outcome_of(attempt) == Outcome::TimedOut
}

/// Returns the names of the run's tests that share a process with this one, and its own, in listed order. Of a large
/// program, the nearest ones are named, and earlier ones first. Empty if there are no others. Tests that have ended
/// their process are left out, unless this one has too: two tests may block each other.
pub(crate) fn of(run: &Run, index: u32, item: &str) -> Vec<String> {
    let Some((program, own)) = item.split_once(' ') else { return Vec::new() };
    if !runs_together(run, program) {
        return Vec::new();
    }
    let has_died = |task: &Task| task.attempts().last().is_some_and(has_ended_process);
    let (mut bytes, takes_all) = (0, run.task(index).is_some_and(|task| task.attempts().iter().any(has_ended_process)));
    let mut name = |index: u32| {
        let task = run.task(index)?;
        let spec = task.spec();
        let (_, name) = spec.item.split_once(' ').filter(|(of, _)| *of == program)?;
        bytes += name.len();
        // A test with a lock has a process of its own, and a repetition would lack the lock.
        let is_company = (takes_all || !has_died(task)) && !spec.exclusive && spec.locks.is_empty();
        (bytes <= COMPANY_BYTES_MAX).then(|| is_company.then(|| name.to_owned()))
    };
    let mut names: Vec<String> = (0..index).rev().map_while(&mut name).flatten().collect();
    names.reverse();
    names.push(own.to_owned());
    names.extend((index + 1..u32::MAX).map_while(&mut name).flatten());
    if names.len() > 1 { names } else { Vec::new() }
}

/// Returns the time that the last attempts of so many other tests of a program have taken.
pub(crate) fn time_of(run: &Run, index: u32, item: &str, tests: usize) -> u64 {
    let others = others_of_program(run, index, item).take(tests);
    let reports = others.filter_map(|(_, task)| task.attempts().last()?.report.as_ref());
    reports.fold(0, |sum, report| sum.saturating_add(report.wall_us))
}

fn runs_together(run: &Run, program: &str) -> bool {
    let mut programs = run.options().runner.iter().flat_map(|runner| &runner.programs);
    programs.any(|one| one.together && (one.name == program || one.name.is_empty()))
}

/// Returns true if a retry can do without the names of its program's tests, because this worker has run them. It may
/// have a new keeper that knows none of them, so this is assumed only where the names would cost too much.
pub(crate) fn is_known_to(run: &Run, task: &Task, worker: Option<&str>) -> bool {
    let is_here = |attempt: &Attempt| Some(attempt.worker.as_str()) == worker && outcome_of(attempt) != Outcome::Lost;
    run.retried > RETRIES_WITH_COMPANY_MAX && task.attempts().iter().all(is_here)
}

fn is_interrupted(attempt: &Attempt) -> bool {
    matches!(outcome_of(attempt), Outcome::Lost | Outcome::Preempted)
}

/// Returns true if the task is open, and its last attempt was interrupted.
pub(crate) fn was_lost(task: &Task) -> bool {
    task.result().is_none() && task.attempts().last().is_some_and(is_interrupted)
}

/// Returns the names of the tests that have passed in a program that was interrupted, the nearest ones if there are many.
/// Only the first of its remaining tests gets them, for all. So does a test that was killed, because its retry moves.
pub(crate) fn before_loss(run: &Run, index: u32, task: &Task, item: &str) -> Vec<String> {
    let was_killed =
        task.attempts().last().is_some_and(|last| outcome_of(last) == Outcome::Crashed && !is_own_crash(last));
    let is_apart = |(program, _): &(&str, &str)| (was_killed || was_lost(task)) && runs_together(run, program);
    let Some((program, _)) = item.split_once(' ').filter(is_apart) else {
        return Vec::new();
    };
    let others = || others_of_program(run, index, item);
    // A retry or a check gets names of its own, and may run elsewhere.
    let is_first_try = |at, task| !needs_check(run, at, task) && last_failure(run, task, false).is_none();
    let brings_names = |(at, task)| was_lost(task) && is_first_try(at, task);
    if !was_killed && others().take_while(|(at, _)| *at < index).any(brings_names) {
        return Vec::new();
    }
    let passed = others().filter(|(_, task)| task.attempts().last().map(outcome_of) == Some(Outcome::Passed));
    let mut bytes = 0;
    let fits = |name: &String| {
        bytes += name.len();
        bytes <= COMPANY_BYTES_MAX
    };
    passed.map(|(_, task)| task.spec().item.split_off(program.len() + 1)).take_while(fits).collect()
}

/// Returns the other tests of a test's program: the earlier ones, nearest first, and then the later ones.
pub(crate) fn others_of_program<'r>(run: &'r Run, index: u32, item: &'r str) -> impl Iterator<Item = (u32, &'r Task)> {
    let prefix = item.split_inclusive(' ').next().unwrap_or(item);
    let of_program =
        move |at: u32| run.task(at).filter(|task| task.spec().item.starts_with(prefix)).map(|task| (at, task));
    (0..index).rev().map_while(of_program).chain((index + 1..u32::MAX).map_while(of_program))
}

/// Selects the earlier files of a failed test by the worker that has run them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ran {
    /// These files may have caused the failure. A broken worker passes nothing, so it has none.
    OnItsWorker,
    /// The failed test may need these files.
    Elsewhere,
}

/// Returns the earlier files of a suite in which a test has passed there, nearest first. Files with a crash or timeout
/// are left out.
pub(crate) fn earlier_files(run: &Run, index: u32, task: &Task, ran: Ran) -> Vec<String> {
    let Some(worker) = task.attempts().last().map(|attempt| &attempt.worker) else { return Vec::new() };
    let earlier: Vec<&Task> = (0..index).rev().take(EARLIER_FILES_TESTS_MAX).filter_map(|at| run.task(at)).collect();
    let (mut files, mut took_us, mut bytes) = (Vec::new(), 0u64, 0);
    for tests in earlier.chunk_by(|one, other| file_of(one) == file_of(other)) {
        let file = file_of(tests[0]);
        let attempts = || tests.iter().filter_map(|test| test.attempts().last());
        let is_there = |attempt: &Attempt| (attempt.worker == *worker) == (ran == Ran::OnItsWorker);
        let has_passed = |attempt: &Attempt| is_there(attempt) && outcome_of(attempt) == Outcome::Passed;
        let ends_process = |attempt: &Attempt| matches!(outcome_of(attempt), Outcome::Crashed | Outcome::TimedOut);
        let would_end_check = tests.iter().flat_map(|test| test.attempts()).any(ends_process);
        if file == file_of(task) || would_end_check || !attempts().any(has_passed) {
            continue;
        }
        bytes += file.len();
        if took_us >= EARLIER_FILES_US || bytes > COMPANY_BYTES_MAX {
            break;
        }
        let reports = attempts().filter_map(|attempt| attempt.report.as_ref());
        took_us = reports.fold(took_us, |sum, report| sum.saturating_add(report.wall_us));
        files.push(file.to_owned());
    }
    files
}

fn file_of(task: &Task) -> &str {
    schedule::file_of(task.name()).unwrap_or_else(|| task.name())
}
