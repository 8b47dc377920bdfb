//! Tells a worker how the earlier tests of a suite have ended elsewhere. A test may fail only because they did not run in
//! its process, so its check repeats them.

use muster_proto::limits::EARLIER_TESTS_MAX;
use muster_proto::v1::{Attempt, EarlierTest, EarlierTests, ListEarlier, Outcome};

use crate::State;
use crate::company::was_lost;
use crate::limits::EARLIER_LIST_BYTES;
use crate::state::Task;
use crate::state::task::{Lease, outcome_of};

/// Answers a session's request. Returns `None` if the session does not hold that lease.
///
/// A failure that waits for its own check counts as ended, with `doubtful_us`. Otherwise workers would take turns with
/// their checks, each of which begins with the first test.
pub fn list(
    state: &State,
    session: u64,
    request: &ListEarlier,
    doubtful_us: impl Fn(Lease) -> Option<u64>,
) -> Option<EarlierTests> {
    let at = state.session(session)?.leased(request.token)?;
    let run = state.run(at.run)?;
    let checked = run.task(at.index)?;
    let mut list = EarlierTests { run: at.run, from: request.from, end: request.from, tests: Vec::new() };
    let mut bytes = 0;
    while list.end <= at.index.min(EARLIER_TESTS_MAX) && bytes < EARLIER_LIST_BYTES {
        let (index, task) = (list.end, run.task(list.end)?);
        let is_open = task.result().is_none() && task.lease().is_none_or(|lease| lease.session != session);
        let doubtful = task.lease().filter(|_| is_open).and_then(&doubtful_us).map(|us| (us, us == 0));
        // The session has not run a lost test yet if its next attempt is a check of its own.
        let lost = (!is_open && index < at.index && was_lost(task)).then_some((0, false));
        match doubtful.or_else(|| task.attempts().iter().rev().find_map(ending)).or(lost) {
            Some((_, false)) | None if !may_repeat(task, checked) => {}
            Some((wall_us, ended_process)) => {
                let item = task.spec().item;
                bytes += item.len();
                list.tests.push(EarlierTest { item, index, group: task.group(), wall_us, ended_process });
            }
            None if is_open && !request.skips_open => break,
            None => {}
        }
        list.end += 1;
    }
    Some(list)
}

/// Returns the duration of an attempt that has run its test, and whether the test has ended its process.
pub(crate) fn ending(attempt: &Attempt) -> Option<(u64, bool)> {
    let wall_us = attempt.report.as_ref()?.wall_us;
    match outcome_of(attempt) {
        Outcome::Passed | Outcome::Failed | Outcome::Skipped => Some((wall_us, false)),
        Outcome::Crashed | Outcome::TimedOut => Some((wall_us, true)),
        _ => None,
    }
}

/// A repeated test has no lease. So it must need no lock and no resource, and no label that the checked test does not need.
pub(crate) fn may_repeat(task: &Task, checked: &Task) -> bool {
    let is_met = |need| checked.fit().is_some_and(|fit| fit.needs.contains(need));
    task.fit().is_none_or(|fit| !fit.is_demanding() && fit.resources.is_empty() && fit.needs.iter().all(is_met))
}
