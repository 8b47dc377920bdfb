//! Stretches: consecutive tests of a suite's group or file that a session gets at once.
//!
//! A runner sets up what a group shares, and then needs the next tests without a pause. If it got them one by one, it
//! would turn to other groups in between, and repeat their setups. And if the tests of a file were scattered, each
//! failure would need a check in the listed order.

use crate::limits::{STRETCH_TASKS_MAX, STRETCH_UNKNOWN_TASKS_MAX, STRETCH_WORK_US};
use crate::state::Run;

/// Limits of a stretch.
#[derive(Clone, Copy)]
pub(super) struct Stretch {
    pub(super) tasks_max: u32,
    /// Expected time of its tests.
    pub(super) us_max: u64,
}

impl Stretch {
    /// Returns the limits in this run. `slots` are those of all sessions: a stretch is at most the share of one.
    pub(super) fn of(run: &Run, slots: u64) -> Self {
        let left = run.ledger.pending + run.ledger.leased;
        let expected_us = run.expected_left_us.checked_div(left.saturating_sub(run.unknown_left));
        let average_us = expected_us.or_else(|| run.task_time_us.checked_div(run.finished_count()));
        let by_time = average_us.map_or_else(|| STRETCH_UNKNOWN_TASKS_MAX.into(), |us| STRETCH_WORK_US / us.max(1));
        let most = by_time.min(left.div_ceil(slots.max(1)));
        Self {
            tasks_max: u32::try_from(most).unwrap_or(u32::MAX).clamp(1, STRETCH_TASKS_MAX),
            us_max: STRETCH_WORK_US.min(run.expected_left_us.div_ceil(slots.max(1))),
        }
    }
}

/// Returns the file in the name of a test.
pub(crate) fn file_of(name: &str) -> Option<&str> {
    name.split_once("::").map(|(file, _)| file)
}
