//! Durations of this process's latest appends to the log, each up to the end of its fsync.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

/// Number of durations that are kept.
const KEPT_MAX: usize = 1_000;
/// Number of durations that show the current speed of the disk.
const RECENT: usize = 16;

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

/// Returns the shortest of the latest appends. Longer ones also waited for the fsync before theirs.
pub(crate) fn shortest_recent() -> Duration {
    TIMES.lock().iter().rev().take(RECENT).min().copied().unwrap_or_default()
}
