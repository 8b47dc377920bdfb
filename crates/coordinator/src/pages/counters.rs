//! Contains the counters and measurements of this node for `/metrics`. Counters of the cluster are in the replicated
//! state ([`muster_core::State::totals`]). Those are the same on every node and after every restart. The values here
//! start anew with the process.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_core::leader::{Gauges, Level};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::consensus::Leadership;
use crate::limits::{ENTRY_SECONDS_BUCKETS, ENTRY_SECONDS_MIN};

/// Maximum number of leaders that are remembered.
const ELECTED_MAX: usize = 50;

/// A leader that this node has seen.
#[derive(Clone, serde::Serialize, utoipa::ToSchema)]
pub(crate) struct Elected {
    node: String,
    term: u64,
    /// When this node learned of it.
    since_ms: u64,
}

/// Counters of one coordinator. The main loop updates most of them.
pub(crate) struct Counters {
    /// Entries that this node proposed, and the size of their commands in bytes.
    pub(crate) entries: Counter,
    pub(crate) entry_bytes: Counter,
    /// Time from the proposal of each entry until it was applied.
    pub(crate) entry_seconds: Histogram,
    /// Number of leaders seen, one for each term.
    pub(crate) leaders: Counter,
    /// Last entry at which the state matched that of other nodes, and the number of mismatches.
    pub(crate) compared_index: Gauge,
    pub(crate) states_differ: Counter,
    elected: Mutex<VecDeque<Elected>>,
    gauges: Mutex<Gauges>,
    turned_at: Mutex<Duration>,
}

impl Counters {
    /// Creates the counters. The main loop is about to start, so `now` counts as its first turn.
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            entries: Counter::default(),
            entry_bytes: Counter::default(),
            entry_seconds: Histogram::new(exponential_buckets(ENTRY_SECONDS_MIN, 2.0, ENTRY_SECONDS_BUCKETS)),
            leaders: Counter::default(),
            compared_index: Gauge::default(),
            states_differ: Counter::default(),
            elected: Mutex::default(),
            gauges: Mutex::default(),
            turned_at: Mutex::new(now),
        }
    }

    /// Counts a proposed entry with this many bytes of commands.
    pub(crate) fn proposed(&self, bytes: usize) {
        self.entries.inc();
        self.entry_bytes.inc_by(bytes as u64);
    }

    /// Records the time from the proposal of an entry until it was applied.
    pub(crate) fn entry_applied(&self, after: Duration) {
        self.entry_seconds.observe(after.as_secs_f64());
    }

    /// Records the leader if its name or term is new. Does nothing if no leader is known.
    pub(crate) fn led(&self, now: &Leadership, wall_ms: u64) {
        let Some(leader) = &now.leader else { return };
        let mut elected = self.elected.lock();
        if elected.front().is_none_or(|last| last.term != now.term || last.node != leader.name) {
            elected.push_front(Elected { node: leader.name.clone(), term: now.term, since_ms: wall_ms });
            elected.truncate(ELECTED_MAX);
            self.leaders.inc();
        }
    }

    /// Returns the latest leaders, oldest first.
    pub(crate) fn elected(&self) -> Vec<Elected> {
        self.elected.lock().iter().rev().cloned().collect()
    }

    /// Returns the values from which the load level was last derived.
    pub(crate) fn gauges(&self) -> Gauges {
        *self.gauges.lock()
    }

    pub(crate) fn set_gauges(&self, gauges: Gauges) {
        *self.gauges.lock() = gauges;
    }

    /// Records the time of the main loop's latest turn, by the monotonic clock.
    pub(crate) fn turned(&self, now: Duration) {
        *self.turned_at.lock() = now;
    }

    /// Returns the time of the main loop's latest turn.
    pub(crate) fn turned_at(&self) -> Duration {
        *self.turned_at.lock()
    }
}

/// Reasons for refusing a request because of the load: no room for another one, or the load level forbids it.
const REASONS: [&str; 4] = ["full", "busy", "overloaded", "read_only"];

/// Number of requests that were refused because of the load, by reason.
#[derive(Default)]
pub(crate) struct Refused([AtomicU64; REASONS.len()]);

impl Refused {
    /// Counts a request that was refused for lack of room.
    pub(crate) fn count_full(&self) {
        self.0[0].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a request that was refused because of this load level.
    pub(crate) fn count_shed(&self, level: Level) {
        let reason = match level {
            Level::Unspecified | Level::Normal | Level::Busy => 1,
            Level::Overloaded => 2,
            Level::ReadOnly => 3,
        };
        self.0[reason].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns all reasons, each with its number of refusals.
    pub(crate) fn by_reason(&self) -> impl Iterator<Item = (&'static str, u64)> {
        REASONS.into_iter().zip(self.0.iter().map(|count| count.load(Ordering::Relaxed)))
    }
}
