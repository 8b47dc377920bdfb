//! Durations of this process's latest appends to the log, each up to the end of its fsync.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

/// Number of durations that are kept.
const KEPT_MAX: usize = 1_000;

static TIMES: Mutex<VecDeque<Duration>> = Mutex::new(VecDeque::new());

pub(crate) fn record(took: Duration) {
    let mut times = TIMES.lock();
    if times.len() == KEPT_MAX {
        times.pop_front();
    }
    times.push_back(took);
}

/// Returns the 99th percentile of the last 1,000 appends with their fsync; `None` before the first one.
pub fn fsync_p99() -> Option<Duration> {
    let mut times: Vec<Duration> = TIMES.lock().iter().copied().collect();
    let rank = (times.len() * 99).div_ceil(100).checked_sub(1)?;
    Some(*times.select_nth_unstable(rank).1)
}
