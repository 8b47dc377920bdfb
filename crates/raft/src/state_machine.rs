//! The state machine for the Raft library: applies committed entries, takes and installs snapshots. It only delegates;
//! the core decides what a command does.
//!
//! The library applies entries one after another in one task. Each entry is applied under the write lock, so a reader
//! never sees half an entry. An entry that cannot be understood is a storage failure and stops the node. If it were
//! skipped, the states of the nodes would differ.
//!
//! Heartbeats are sent and received on the same thread. So any work that could delay them too long runs on another
//! thread.

use crate::blocking::blocking;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, TryStreamExt};
use muster_core::state::Stored;
use muster_core::time::LogTime;
use muster_proto::v1::LogEntry;
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use parking_lot::{Mutex, RwLock};
use rustix::process::setpriority_process;
use tokio::sync::{Notify, mpsc, oneshot};

use crate::error::ReadError;
use crate::failure::Failure;
use crate::limits::{APPLIED_BYTES_MAX, REPLAY_BYTES_MIN, REPLAY_COST, SNAPSHOT_NICENESS, STATE_MARKED_US};
use crate::log_store::explain;
use crate::machine::{self, Replica};
use crate::snapshot_store::{Snapshot, SnapshotRef, SnapshotStore};
use crate::type_config::{LogId, Payload, SnapshotMeta, StoredMembership, TypeConfig};

/// The Raft library with this state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Data shared by the state machine and the handle.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) machine: RwLock<Replica>,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) failure: Failure,
    /// Number of snapshots that peers began to send. The lock is held while one is written.
    pub(crate) receiving: Mutex<u64>,
    /// Bytes of entries applied since the last snapshot began.
    log_bytes: AtomicU64,
    /// Number of these bytes after which the next snapshot is due.
    log_bytes_due: AtomicU64,
    log_bytes_least: u64,
    /// Notified when these bytes make a snapshot due.
    pub(crate) snapshot_due: Notify,
    /// Sender to the task that compares the state with that of other nodes.
    pub(crate) marked: Mutex<Option<mpsc::Sender<Marked>>>,
}

/// The state at an entry at which all nodes compare their states.
#[derive(Debug)]
pub struct Marked {
    /// Index of the last entry in the state.
    pub index: u64,
    /// The replicated state.
    pub stored: Stored,
}

impl Shared {
    pub(crate) fn new(machine: Replica, snapshots: SnapshotStore, failure: Failure, log_bytes_least: u64) -> Self {
        let shared = Self {
            machine: RwLock::new(machine),
            snapshots,
            failure,
            receiving: Mutex::new(0),
            log_bytes: AtomicU64::new(0),
            log_bytes_due: AtomicU64::new(0),
            log_bytes_least: log_bytes_least.max(1),
            snapshot_due: Notify::new(),
            marked: Mutex::default(),
        };
        shared.schedule_snapshot();
        shared
    }

    /// Makes the next snapshot due after as many bytes of entries as the newest snapshot has. So snapshots never write
    /// more than the log, however large the state is.
    fn schedule_snapshot(&self) {
        self.log_bytes_due.store(self.snapshot_bytes().max(self.log_bytes_least), Ordering::Relaxed);
    }

    fn snapshot_bytes(&self) -> u64 {
        let newest = self.snapshots.current().and_then(|newest| {
            let bytes = newest.snapshot.bytes();
            bytes.inspect_err(|error| tracing::warn!(%error, "cannot get the size of the newest snapshot")).ok()
        });
        newest.unwrap_or(0)
    }

    pub(crate) fn has_long_replay(&self) -> bool {
        self.log_bytes.load(Ordering::Relaxed) >= REPLAY_BYTES_MIN.max(self.snapshot_bytes() / REPLAY_COST)
    }

    /// Applies the next entry and sends the result to the caller that waits for it.
    fn apply(&self, (entry, responder): EntryResponder<TypeConfig>, commands: Option<LogEntry>) {
        fail::fail_point!("raft-before-apply");
        let applied = {
            let mut machine = self.machine.write();
            let before = machine.state.log_time();
            let applied = machine.apply_commands(&entry, commands);
            self.mark(before, &machine);
            applied
        };
        fail::fail_point!("raft-after-apply");
        if let Some(responder) = responder {
            responder.send(applied);
        }
    }

    /// Sends the state for comparison when it is due. Log time is the same on all nodes, so all nodes send it at the
    /// same entries.
    fn mark(&self, before: LogTime, machine: &Replica) {
        let part = |time: LogTime| time.us() / STATE_MARKED_US;
        if part(before) == part(machine.state.log_time()) {
            return;
        }
        if let Some(marked) = &*self.marked.lock() {
            let index = machine.applied.map_or(0, |id| id.index());
            // If the receiver still compares the previous state, this one is skipped.
            let _ = marked.try_send(Marked { index, stored: machine.state.stored() });
        }
    }

    /// Counts the bytes of an entry and returns their number.
    fn count(&self, payload: &Payload) -> u64 {
        let Payload::Normal(data) = payload else { return 0 };
        let added = data.0.len() as u64;
        let before = self.log_bytes.fetch_add(added, Ordering::Relaxed);
        let due = self.log_bytes_due.load(Ordering::Relaxed);
        // Request a snapshot again after each further part of this size: the first request may have met one in
        // progress.
        if before / due != (before + added) / due {
            self.snapshot_due.notify_one();
        }
        added
    }

    fn failed(&self, error: &ReadError) -> io::Error {
        io::Error::other(self.failure.record(error))
    }

    /// Records a snapshot error as the failure of the node. A snapshot that was abandoned because the node ends is no
    /// failure.
    fn snapshot_failed(&self, error: impl Display) -> io::Error {
        if self.snapshots.has_ended() {
            return io::Error::other(error.to_string());
        }
        io::Error::other(self.failure.record(error))
    }
}

#[derive(Clone)]
pub(crate) struct StateMachine(pub(crate) Arc<Shared>);

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotRef;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let machine = self.0.machine.read();
        Ok((machine.applied, machine.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut bytes = 0;
        while let Some(entry) = entries.try_next().await? {
            let commands = machine::commands(&entry.0).map_err(|error| self.0.failed(&error))?;
            bytes += self.0.count(&entry.0.payload);
            if commands.as_ref().is_some_and(|commands| self.0.machine.read().state.may_take_long(commands)) {
                let shared = self.0.clone();
                blocking(move || shared.apply(entry, commands)).await?;
            } else {
                self.0.apply(entry, commands);
            }
            if bytes >= APPLIED_BYTES_MAX {
                bytes = 0;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let nothing_applied = self.0.machine.read().applied.is_none();
        if nothing_applied && !force { None } else { Some(self.get_snapshot_builder().await) }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let machine = self.0.machine.read();
        self.0.log_bytes.store(0, Ordering::Relaxed);
        SnapshotBuilder {
            shared: self.0.clone(),
            last: machine.applied,
            membership: machine.membership.clone(),
            stored: Some(machine.state.stored()),
        }
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMeta, snapshot: SnapshotRef) -> Result<(), io::Error> {
        let shared = self.0.clone();
        let imported = blocking(move || {
            let imported = shared.snapshots.import(&snapshot);
            shared.schedule_snapshot();
            imported
        });
        let imported = imported.await?;
        let (_, machine) = imported.map_err(|error| self.0.snapshot_failed(error))?;
        let before = std::mem::replace(&mut *self.0.machine.write(), machine);
        // Dropping a large state takes long, so do it without the lock.
        blocking(move || drop(before)).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.0.snapshots.current())
    }
}

/// Writes one snapshot while further entries are applied. It holds its own view of the state until the snapshot is
/// written.
pub(crate) struct SnapshotBuilder {
    shared: Arc<Shared>,
    last: Option<LogId>,
    membership: StoredMembership,
    stored: Option<Stored>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotRef;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let Some(last) = self.last else { return Ok(self.shared.snapshots.empty()) };
        // Move the view to the writing thread: dropping data that only this view still holds takes long.
        let stored = self.stored.take().ok_or_else(|| io::Error::other("this snapshot was already requested"))?;
        let (shared, membership) = (self.shared.clone(), self.membership.clone());
        let written = aside(move || {
            let written = shared.snapshots.write(&last, &membership, stored.format(), stored.records());
            shared.schedule_snapshot();
            written
        });
        let written = written.await?;
        written.map_err(|error| self.shared.snapshot_failed(explain(&error)))
    }
}

/// Runs a long task on its own thread with low priority, so that threads that answer requests come first. A thread of
/// the runtime would keep the low priority afterwards.
async fn aside<R: Send + 'static>(f: impl FnOnce() -> R + Send + 'static) -> io::Result<R> {
    let (done, result) = oneshot::channel();
    let work = move || {
        // This changes the priority of this thread only. If that is not allowed, the thread keeps the usual priority.
        if let Err(error) = setpriority_process(None, SNAPSHOT_NICENESS) {
            tracing::debug!(%error, "cannot lower the priority of the thread that writes a snapshot");
        }
        // The receiver is dropped if the node has ended.
        let _ = done.send(f());
    };
    std::thread::Builder::new().name("snapshot".into()).spawn(work)?;
    result.await.map_err(|_| io::Error::other("a bug in muster: the thread that writes a snapshot panicked"))
}
