//! Decides whether waiting tests of a group should move to another worker, which must set up what they share.

use std::collections::BTreeSet;

use muster_proto::v1::TaskResult;

use super::limits::{MOVING_NEIGHBOURS_MAX, MOVING_SETUP_CHEAP_US};
use crate::state::{Run, Task};

/// The waiting tests of a group that should move.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Move {
    /// All or none: nothing is set up yet.
    Whole,
    /// Any part: the tests take longer than another setup.
    Part,
}

/// The setup of a group, as its worker has measured it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measured {
    /// Token of the lease whose test did the setup.
    pub(super) token: u64,
    /// Index of that test.
    pub(super) index: u32,
    pub(super) setup_us: u64,
    /// Time at which the leader heard of it.
    pub(super) heard_ms: u64,
    /// Time for which that test has run since; 0 once it has ended.
    pub(super) running_us: u64,
}

/// Returns the move that probably saves time. A session holds the tasks `held` of `group`, and has `slots` for them.
/// `has_started`: one of them is known to run.
pub(super) fn of(
    run: &Run,
    group: u32,
    held: &BTreeSet<u32>,
    slots: u32,
    has_started: bool,
    measured: Option<Measured>,
) -> Option<Move> {
    let (first, last) = (held.first()?, held.last()?);
    let last = first.saturating_add(MOVING_NEIGHBOURS_MAX).min(*last);
    let near = (first.saturating_sub(MOVING_NEIGHBOURS_MAX)..=last).filter_map(|index| run.task(index));
    let tasks: Vec<&Task> = near.filter(|task| task.group() == group).collect();
    let taken: Vec<u64> = tasks.iter().copied().filter_map(taken_us).collect();
    if taken.is_empty() && !has_started {
        return Some(Move::Whole);
    }
    let (opening, rest) = tasks.split_first()?;
    let known_us = |task: &Task| taken_us(task).or_else(|| (task.expected_us > 0).then_some(task.expected_us));
    let shortest_us = rest.iter().copied().filter_map(known_us).min();
    // This test includes the setup, but also its own fixtures, which the others set up as well.
    let opening_us = measured.map_or_else(|| known_us(opening), |measured| taken_us(run.task(measured.index)?));
    let estimated_us = opening_us.zip(shortest_us).map(|(opening_us, other_us)| opening_us.saturating_sub(other_us));
    let setup_us = estimated_us.into_iter().chain(measured.map(|measured| measured.setup_us)).min()?;
    let running_us = measured.map_or(0, |measured| measured.running_us);
    let latest_us = taken.last().copied().or(shortest_us).unwrap_or(running_us);
    let waiting = held.iter().skip(1).filter_map(|index| run.task(*index));
    let work_us: u64 = waiting.map(|task| known_us(task).unwrap_or(latest_us)).sum();
    let share_us = work_us.saturating_add(running_us) / (u64::from(slots) + 1);
    (setup_us <= MOVING_SETUP_CHEAP_US.max(share_us)).then_some(Move::Part)
}

/// Returns the duration of a task that has run to its end.
fn taken_us(task: &Task) -> Option<u64> {
    task.result().filter(|result| *result != TaskResult::Cancelled)?;
    Some(task.attempts().last()?.report.as_ref()?.wall_us)
}
