//! Tracks the attempts that run now, as reported by workers. Soft state: written by the main loop, read by watches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_proto::limits::{PROGRESS_DOUBTFUL_MAX, PROGRESS_RUNNING_MAX};
use parking_lot::Mutex;

/// Attempt that has started, according to its worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunningAttempt {
    pub(crate) index: u32,
    pub(crate) session: u64,
    pub(crate) worker: Arc<str>,
    /// When the coordinator learned of the start, by its monotonic clock.
    pub(crate) since: Duration,
    /// It has failed, and waits for its check or is in it.
    pub(crate) doubtful: bool,
}

/// The attempts of a run that a progress message shows, the oldest first.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) running: Vec<RunningAttempt>,
    pub(crate) doubtful: Vec<RunningAttempt>,
    /// Number of all doubtful attempts.
    pub(crate) doubtful_count: usize,
}

/// All running attempts, by run and fencing token.
#[derive(Debug, Default)]
pub(crate) struct RunningTable(Mutex<BTreeMap<(u64, u64), RunningAttempt>>);

impl RunningTable {
    /// Adds an attempt that has started. A known attempt keeps its start time.
    pub(crate) fn started(&self, run: u64, token: u64, attempt: RunningAttempt) {
        let doubtful = attempt.doubtful;
        self.0.lock().entry((run, token)).or_insert(attempt).doubtful |= doubtful;
    }

    /// Removes attempts that have ended.
    pub(crate) fn ended(&self, attempts: impl Iterator<Item = (u64, u64)>) {
        let mut table = self.0.lock();
        if table.is_empty() {
            return;
        }
        attempts.for_each(|attempt| drop(table.remove(&attempt)));
    }

    /// Removes all attempts of a session that has ended.
    pub(crate) fn session_ended(&self, session: u64) {
        self.0.lock().retain(|_, attempt| attempt.session != session);
    }

    pub(crate) fn shown(&self, run: u64) -> Shown {
        let table = self.0.lock();
        let mut all: Vec<_> = table.range((run, 0)..=(run, u64::MAX)).map(|(_, attempt)| attempt).collect();
        all.sort_by_key(|attempt| (attempt.since, attempt.index));
        let (doubtful, running): (Vec<_>, Vec<_>) = all.into_iter().partition(|attempt| attempt.doubtful);
        Shown {
            running: running.into_iter().take(PROGRESS_RUNNING_MAX).cloned().collect(),
            doubtful_count: doubtful.len(),
            doubtful: doubtful.into_iter().take(PROGRESS_DOUBTFUL_MAX).cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(index: u32, session: u64, since_ms: u64) -> RunningAttempt {
        RunningAttempt { index, session, worker: "w".into(), since: Duration::from_millis(since_ms), doubtful: false }
    }

    #[test]
    fn longest_running_come_first() {
        let table = RunningTable::default();
        for token in 0..20 {
            table.started(1, token, attempt(token as u32, 1, 1_000 - token));
        }
        table.started(2, 99, attempt(99, 1, 0));
        let longest = table.shown(1).running;
        assert_eq!(longest.len(), PROGRESS_RUNNING_MAX);
        assert_eq!(longest[0].index, 19);
        assert!(longest.is_sorted_by_key(|attempt| attempt.since));
    }

    #[test]
    fn repeated_start_keeps_first_time() {
        let table = RunningTable::default();
        table.started(1, 5, attempt(0, 1, 10));
        table.started(1, 5, attempt(0, 1, 500));
        assert_eq!(table.shown(1).running[0].since, Duration::from_millis(10));
    }

    #[test]
    fn doubtful_attempts_are_shown_apart() {
        let table = RunningTable::default();
        (0..6).for_each(|token| table.started(1, token, attempt(token as u32, 1, token)));
        (0..5).for_each(|token| table.started(1, token, RunningAttempt { doubtful: true, ..attempt(0, 1, 99) }));
        let Shown { running, doubtful, doubtful_count } = table.shown(1);
        assert_eq!((running, doubtful_count), (vec![attempt(5, 1, 5)], 5));
        assert!(doubtful.iter().map(|attempt| attempt.index).eq(0..PROGRESS_DOUBTFUL_MAX as u32));
    }

    #[test]
    fn what_ended_runs_no_more() {
        let table = RunningTable::default();
        table.started(1, 5, attempt(0, 1, 10));
        table.started(1, 6, attempt(1, 2, 10));
        table.started(1, 7, attempt(2, 2, 10));
        table.ended([(1, 5)].into_iter());
        table.session_ended(2);
        assert_eq!(table.shown(1).running, []);
    }
}
