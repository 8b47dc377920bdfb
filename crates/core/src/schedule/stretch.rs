//! Stretches: consecutive tests of a suite's group that a session gets at once.
//!
//! A runner sets up what a group shares, and then needs the next tests without a pause. If it got them one by one, it
//! would turn to other groups in between, and repeat their setups.

use crate::limits::{STRETCH_TASKS_MAX, STRETCH_UNKNOWN_TASKS_MAX, STRETCH_WORK_US};
use crate::state::Run;

/// Returns the largest number of tests in a stretch of this run. `slots` are those of all sessions.
pub(super) fn tasks_max(run: &Run, slots: u64) -> u32 {
    let left = run.ledger.pending + run.ledger.leased;
    let expected_us = run.expected_left_us.checked_div(left.saturating_sub(run.unknown_left));
    let average_us = expected_us.or_else(|| run.task_time_us.checked_div(run.finished_count()));
    let by_time = average_us.map_or(STRETCH_UNKNOWN_TASKS_MAX.into(), |us| STRETCH_WORK_US / us.max(1));
    let most = by_time.min(left.div_ceil(slots.max(1)));
    u32::try_from(most).unwrap_or(u32::MAX).clamp(1, STRETCH_TASKS_MAX)
}
