//! The replicated state: runs with their tasks, sessions of workers, history, log time, counters.
//!
//! The stored part ([`Stored`]) is cheap to clone and goes into snapshots. The [`index`] is derived from it and built
//! again on restore. Only `apply/` changes either.

pub(crate) mod amounts;
pub mod circuit;
pub(crate) mod fits;
pub(crate) mod forgotten;
pub(crate) mod groups;
pub mod index;
pub(crate) mod names;
pub(crate) mod queues;
pub(crate) mod ready;
pub(crate) mod ready_key;
pub mod run;
pub(crate) mod run_keys;
pub mod session;
pub mod share;
pub(crate) mod spans;
pub mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_proto::Bytes;
use muster_proto::v1::{BackupState, TaskRef, Token, Totals};

use crate::LogPosition;
use crate::history::History;
use crate::time::LogTime;
pub use circuit::{Circuit, CircuitPhase, Trust};
use forgotten::Forgotten;
use index::Index;
pub use run::{Cancel, Preference, Run, Suspicion};
pub use session::Session;
pub use share::{LOCAL_TENANT, Tenant};
pub use task::{Fit, Lease, Phase, Task};

/// The state machine. See the crate's documentation for its contract.
#[derive(Debug, Default)]
pub struct State {
    pub(crate) stored: Stored,
    pub(crate) index: Index,
}

/// The part of the state that snapshots hold. Cloning it costs one pointer for each run, session and history shard.
#[derive(Clone, Debug)]
pub struct Stored {
    /// Newest format of an applied entry. A version that reads only older formats cannot continue from this state.
    pub(crate) format: u32,
    pub(crate) log_time: LogTime,
    pub(crate) applied: LogPosition,
    pub(crate) next_run: u64,
    pub(crate) next_session: u64,
    pub(crate) next_token: u64,
    pub(crate) runs: BTreeMap<u64, Arc<Run>>,
    pub(crate) sessions: BTreeMap<u64, Arc<Session>>,
    pub(crate) forgotten: Forgotten,
    /// Names of workers that get no leases in any session.
    pub(crate) drained: Arc<BTreeSet<String>>,
    /// Names of disconnected workers with a certificate, each with the log index at which its session ended.
    pub(crate) reserved_names: Arc<BTreeMap<String, u64>>,
    /// Id of the key that new runs must be encrypted with; empty if there is none.
    pub(crate) secrets_key_id: Bytes,
    /// Circuits of workers, by the names of the workers.
    pub(crate) circuits: BTreeMap<Arc<str>, Arc<Circuit>>,
    /// Tenants that share the workers, by name.
    pub(crate) tenants: Arc<BTreeMap<Arc<str>, Tenant>>,
    /// Tokens that all coordinators know, by their hashes.
    pub(crate) tokens: Arc<BTreeMap<String, Token>>,
    /// `None` until the first command about backups, so that older formats keep their checksums.
    pub(crate) backups: Option<Arc<BackupState>>,
    pub(crate) history: History,
    pub(crate) totals: Totals,
}

impl Default for Stored {
    fn default() -> Self {
        Self {
            format: 1,
            log_time: LogTime::default(),
            applied: LogPosition::default(),
            next_run: 1,
            next_session: 1,
            next_token: 1,
            runs: BTreeMap::new(),
            sessions: BTreeMap::new(),
            forgotten: Forgotten::default(),
            drained: Arc::default(),
            reserved_names: Arc::default(),
            secrets_key_id: Bytes::new(),
            circuits: BTreeMap::new(),
            tenants: Arc::default(),
            tokens: Arc::default(),
            backups: None,
            history: History::default(),
            totals: Totals::default(),
        }
    }
}

impl Stored {
    /// Returns the newest format of an applied entry.
    pub fn format(&self) -> u32 {
        self.format
    }

    /// Returns the same runs as [`State::runs`].
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.runs.values().map(Arc::as_ref)
    }
}

impl State {
    /// Creates an empty state, before the first entry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the part for a snapshot. It can be written while the state continues to change.
    pub fn stored(&self) -> Stored {
        self.stored.clone()
    }

    /// Returns the position of the last applied entry.
    pub fn applied(&self) -> LogPosition {
        self.stored.applied
    }

    /// Sets the position of a state that was read from a snapshot. The caller stored the records and knows the last
    /// entry in them.
    pub fn stands_at(&mut self, applied: LogPosition) {
        self.stored.applied = applied;
    }

    /// Returns the newest format of an applied entry.
    pub fn format(&self) -> u32 {
        self.stored.format
    }

    /// Returns the log time after the last applied entry.
    pub fn log_time(&self) -> LogTime {
        self.stored.log_time
    }

    /// Returns the run with this id.
    pub fn run_by_id(&self, id: &str) -> Option<&Run> {
        self.run(self.index.run_keys.get(id)?)
    }

    /// Returns the run with this key.
    pub fn run(&self, key: u64) -> Option<&Run> {
        self.stored.runs.get(&key).map(Arc::as_ref)
    }

    /// Returns all runs whose summaries are kept, oldest first.
    pub fn runs(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.stored.runs.values().map(Arc::as_ref)
    }

    /// Returns the runs that have not ended, oldest first.
    pub fn live_runs(&self) -> impl Iterator<Item = &Run> {
        self.index.live.iter().filter_map(|key| self.run(*key))
    }

    /// Returns the number of tasks in all runs that are not archived.
    pub fn live_tasks(&self) -> u64 {
        self.index.live_tasks
    }

    /// One task.
    pub fn task(&self, at: TaskRef) -> Option<&Task> {
        self.run(at.run)?.task(at.index)
    }

    /// Returns the session with this number, if it is live.
    pub fn session(&self, id: u64) -> Option<&Session> {
        self.stored.sessions.get(&id).map(Arc::as_ref)
    }

    /// Returns all live sessions, oldest first.
    pub fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.stored.sessions.values().map(Arc::as_ref)
    }

    /// Returns true if the worker with this name was drained, connected or not.
    pub fn is_drained(&self, worker: &str) -> bool {
        self.stored.drained.contains(worker)
    }

    /// Returns true if only a worker with a certificate may use this name.
    pub fn is_name_reserved(&self, worker: &str) -> bool {
        self.stored.reserved_names.contains_key(worker)
            || self.sessions().any(|session| session.certified && session.name() == worker)
    }

    /// Returns the id of the key that new runs must be encrypted with.
    pub fn secrets_key_id(&self) -> Option<&[u8]> {
        Some(&self.stored.secrets_key_id[..]).filter(|id| !id.is_empty())
    }

    /// Returns the token with this SHA-256, in hexadecimal digits.
    pub fn token(&self, sha256: &str) -> Option<&Token> {
        self.stored.tokens.get(sha256)
    }

    /// Returns all tokens that the cluster knows.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.stored.tokens.values()
    }

    /// Returns the schedule of backups and the last backup; `None` if there never was either.
    pub fn backups(&self) -> Option<&BackupState> {
        self.stored.backups.as_deref()
    }

    /// Returns the history of past runs.
    pub fn history(&self) -> &History {
        &self.stored.history
    }

    /// Returns the totals since the first entry, which are the same on every node.
    pub fn totals(&self) -> &Totals {
        &self.stored.totals
    }

    /// Returns the expected duration of a task, in microseconds; 0 = unknown.
    pub fn expected_us(&self, run: &Run, index: u32) -> u64 {
        run.task(index).map_or(0, |task| task.expected_us)
    }

    /// Returns the work left in a run according to history, in microseconds of test time. Returns `None` while most of
    /// it is unknown.
    pub fn remaining_us(&self, run: &Run) -> Option<u64> {
        let left = run.ledger().unaccounted();
        let known = left.saturating_sub(run.unknown_left);
        (known * 2 > left).then(|| run.expected_left_us * left / known.max(1))
    }

    /// Returns the task that holds a lock.
    pub fn holder_of(&self, lock: &str) -> Option<TaskRef> {
        self.index.locks.get(lock).copied()
    }

    /// Returns true if all locks that a task with this fit wants are free.
    pub(crate) fn locks_are_free(&self, fit: Option<&Fit>) -> bool {
        let free = |lock: &String| !self.index.locks.contains_key(lock);
        fit.is_none_or(|fit| fit.locks.iter().all(free)) || crate::planted::is(crate::planted::Bug::IgnoreLocks)
    }

    /// Returns the number of tasks that could be leased now if a worker matches.
    pub fn ready_count(&self) -> usize {
        self.index.ready_count
    }

    /// Returns the fencing token of the next lease.
    pub fn next_token(&self) -> u64 {
        self.stored.next_token
    }

    /// Returns the log time, in milliseconds, at which an `advance_time` entry is due. At that time a backoff, a
    /// deadline, a preference, or the time of an open circuit ends.
    pub fn next_wakeup_ms(&self) -> Option<u64> {
        let delayed = self.index.delayed.first().map(|(at, _)| at.us());
        let deadline = self.index.deadlines.first().map(|(at, _)| at.us());
        let circuit = self.index.circuits_open.first().map(|(at, _)| at.us());
        let preference = self.index.preferences.first().map(|(at, _)| at.us());
        [delayed, deadline, circuit, preference].into_iter().flatten().min().map(|us| us.div_ceil(1000))
    }

    pub(crate) fn run_mut(&mut self, key: u64) -> Option<&mut Run> {
        self.stored.runs.get_mut(&key).map(Arc::make_mut)
    }

    pub(crate) fn task_mut(&mut self, at: TaskRef) -> Option<&mut Task> {
        self.run_mut(at.run)?.tasks.get_mut(at.index as usize)
    }

    pub(crate) fn session_mut(&mut self, id: u64) -> Option<&mut Session> {
        self.stored.sessions.get_mut(&id).map(Arc::make_mut)
    }
}
