//! Handle of the running node for other crates: propose, read, status, leadership, failure, shutdown.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use muster_core::state::Stored;
use muster_core::{Applied, LogPosition, State};
use muster_proto::Message;
use muster_proto::v1::LogEntry;
use muster_proto::version::LOG_ENTRY_FORMAT;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::AbortHandle;

use crate::blocking::blocking;
use crate::close_log::close;
use crate::compaction::{purge_after_snapshots, take_due_snapshots};
use crate::error::ProposeError;
use crate::failure::{Failure, StorageFailure};
use crate::held_back::HeldBack;
use crate::lease;
use crate::limits::{
    ENTRY_BYTES_MAX, LEADING_POLL_MS, PEER_CONNECTIONS_MAX, PROPOSALS_IN_FLIGHT_BYTES_MAX, QUORUM_LOST_MS,
    SNAPSHOT_ASK_AGAIN,
};
use crate::peer::bootstrap::Formation;
use crate::peer::local_node::LocalNode;
use crate::peer::{Dialled, PeerStream, server};
use crate::reads::{self, ReadError, Reads};
use crate::runtime::Moment;
use crate::state_machine::{Marked, Raft, Shared};
use crate::type_config::{EntryBytes, TypeConfig, position};
use crate::wal::Wal;

/// The current term and leader, as this node knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: u64,
    /// True if this node leads in this term, has applied everything acknowledged before, and has heard from a majority.
    pub is_leader: bool,
    /// The current leader, if there is one.
    pub leader: Option<NodeAddress>,
    /// While this node leads: time without a known leader before that. `None` if there never was a leader.
    pub interregnum: Option<Duration>,
    /// While this node leads: true if the previous leader handed leadership over to it.
    pub handed_over: bool,
}

/// Name and address of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeAddress {
    /// Name that the user gave the node.
    pub name: String,
    /// `host:port`; empty for a node that runs alone.
    pub address: String,
}

/// Progress of a node: `purged <= snapshot <= applied <= committed <= last_log`. Exception: a node that is behind may
/// know of committed entries that it does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// The node's name.
    pub node: String,
    /// Raft id of the node: random, created at its first start.
    pub incarnation: u64,
    /// Id of the cluster. `None` until the node belongs to one.
    pub cluster: Option<u128>,
    /// The current term.
    pub term: u64,
    /// True if this node leads in this term.
    pub leader: bool,
    /// Index of the last entry in the log.
    pub last_log: u64,
    /// Its term.
    pub last_log_term: u64,
    /// Index of the last entry that is known to be committed.
    pub committed: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in the newest snapshot.
    pub snapshot: Option<u64>,
    /// Index of the last entry that is no longer in the log.
    pub purged: Option<u64>,
    /// Bytes of an interrupted write that were cut off the end of the log at this start.
    pub torn_bytes: u64,
    /// True if this node does not vote before it has caught up, because this or an earlier start cut off such bytes.
    pub holds_back: bool,
    /// Number of votes that the node withheld for that reason.
    pub votes_withheld: u64,
}

/// A running node. All clones refer to the same node.
#[derive(Clone)]
pub struct RaftHandle {
    inner: Arc<Inner>,
}

struct Inner {
    parts: Parts,
    in_flight: Semaphore,
    leadership: watch::Receiver<Leadership>,
    reads: Reads,
    peer_connections: Arc<Semaphore>,
    runtime: Handle,
    tasks: Vec<AbortHandle>,
}

/// Components of a running node.
pub(crate) struct Parts {
    pub(crate) raft: Raft,
    pub(crate) me: Arc<LocalNode>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) wal: Arc<dyn Wal>,
    pub(crate) failure: Failure,
    pub(crate) torn_bytes: u64,
    pub(crate) purge_parts: u64,
    pub(crate) formation: watch::Receiver<Formation>,
    /// Tasks that run beside the consensus core and end with the node.
    pub(crate) tasks: Vec<AbortHandle>,
}

impl RaftHandle {
    pub(crate) fn new(parts: Parts) -> Self {
        let (raft, failure) = (parts.raft.clone(), parts.failure.clone());
        let alone = Leadership { is_leader: applied_own_term(&parts.raft), ..leadership_of(&parts.raft) };
        let (told, leadership) = watch::channel(alone);
        let reads = Reads::new(parts.raft.clone(), parts.me.clone());
        let peer_connections = Arc::new(Semaphore::new(PEER_CONNECTIONS_MAX));
        let tasks = [
            tokio::spawn(tell_leadership(raft.clone(), parts.me.clone(), failure, told)).abort_handle(),
            tokio::spawn(take_due_snapshots(raft.clone(), parts.shared.clone())).abort_handle(),
            tokio::spawn(purge_after_snapshots(raft, parts.shared.clone(), parts.purge_parts)).abort_handle(),
        ];
        let in_flight = Semaphore::new(PROPOSALS_IN_FLIGHT_BYTES_MAX);
        let tasks = tasks.into_iter().chain(parts.tasks.clone()).collect();
        let runtime = Handle::current();
        Self { inner: Arc::new(Inner { parts, in_flight, leadership, reads, peer_connections, runtime, tasks }) }
    }

    /// Returns the runtime in which the node was started. All its background work runs there.
    pub fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }

    /// Proposes an entry. Returns the result of applying it, after a majority fsynced it and this node applied it.
    ///
    /// Sets the entry's format version. Waits while too many proposals are in progress. If the future is dropped, the
    /// entry may still take effect.
    pub async fn propose(&self, mut entry: LogEntry) -> Result<(LogPosition, Applied), ProposeError> {
        let parts = &self.inner.parts;
        entry.format = self.format();
        let held_back = HeldBack::take_from(&mut entry);
        let bytes = entry.encode_to_vec();
        if bytes.len() > ENTRY_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes: bytes.len(), max: ENTRY_BYTES_MAX });
        }
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let _share = self.inner.in_flight.acquire_many(size).await.map_err(|_| self.ended())?;
        match parts.raft.client_write(EntryBytes(bytes.into())).await {
            Ok(written) => Ok((position(&written.log_id), held_back.refuse(written.data))),
            Err(RaftError::APIError(refusal)) => Err(refused(refusal)),
            Err(RaftError::Fatal(fatal)) => {
                self.note_end(&fatal);
                Err(self.ended())
            }
        }
    }

    /// Returns the newest format that all members read, but none older than that of earlier entries.
    fn format(&self) -> u32 {
        let Parts { raft, me, shared, .. } = &self.inner.parts;
        let written = shared.machine.read().state.format();
        if written >= LOG_ENTRY_FORMAT {
            return LOG_ENTRY_FORMAT;
        }
        let members = raft.metrics().borrow_watched().membership_config.clone();
        me.read_by_all(members.membership().nodes().map(|(id, _)| *id)).max(written)
    }

    /// Reads the state after the last applied entry. Includes every entry for which `propose` has returned.
    pub fn read<R>(&self, f: impl FnOnce(&State) -> R) -> R {
        f(&self.inner.parts.shared.machine.read().state)
    }

    /// Returns the progress of this node.
    pub fn status(&self) -> RaftStatus {
        let Parts { raft, me, shared, wal, torn_bytes, .. } = &self.inner.parts;
        let identity = me.identity();
        // Read in this order, so that each value is at least the previous one. With a closed log, the last reported
        // values stay.
        let purged = wal.pointers().ok().and_then(|log| log.purged);
        let snapshot = shared.snapshots.current().and_then(|snapshot| snapshot.meta.last_log_id);
        let applied = shared.machine.read().applied;
        let last_log = wal.pointers().ok().and_then(|log| log.last);
        let metrics = raft.metrics();
        let now = metrics.borrow_watched();
        RaftStatus {
            node: identity.node.clone(),
            incarnation: identity.incarnation,
            cluster: identity.cluster,
            term: now.current_term,
            leader: now.state == ServerState::Leader,
            last_log: last_log.map(|id| id.index()).max(now.last_log_index).unwrap_or(0),
            last_log_term: last_log.map_or(0, |id| id.committed_leader_id().term),
            committed: now.cluster_committed.max(applied).map_or(0, |id| id.index()),
            applied: applied.map_or(0, |id| id.index()),
            snapshot: snapshot.map(|id| id.index()),
            purged: purged.max(now.purged).map(|id| id.index()),
            torn_bytes: *torn_bytes,
            holds_back: me.vote_guard.holds_back(),
            votes_withheld: me.vote_guard.withheld(),
        }
    }

    /// Returns the index of the last applied entry, and the content of a snapshot taken now.
    pub fn stored(&self) -> (u64, Stored) {
        let machine = self.inner.parts.shared.machine.read();
        (machine.applied.map_or(0, |id| id.index()), machine.state.stored())
    }

    /// Returns a receiver for states taken from time to time, at the same entries on all nodes. Only the latest caller
    /// receives them.
    pub fn marked(&self) -> mpsc::Receiver<Marked> {
        let (told, marked) = mpsc::channel(1);
        *self.inner.parts.shared.marked.lock() = Some(told);
        marked
    }

    /// Returns when the state that [`RaftHandle::read`] gives holds everything acknowledged before the call, on any
    /// node. A read after that is linearizable.
    ///
    /// # Errors
    /// Fails if no leader confirms, or if this node does not catch up in time.
    pub async fn fresh(&self) -> Result<(), ReadError> {
        let Parts { raft, shared, .. } = &self.inner.parts;
        self.inner.reads.fresh(raft, shared).await
    }

    /// Returns the index of the last entry in the state that [`RaftHandle::read`] gives.
    pub fn applied(&self) -> u64 {
        self.inner.parts.shared.machine.read().applied.map_or(0, |id| id.index())
    }

    /// Returns when the state that [`RaftHandle::read`] gives holds the entry with this index and all entries before
    /// it. Needs no leader if the state already holds them.
    ///
    /// # Errors
    /// Fails if the entry is not applied in time.
    pub async fn until_applied(&self, index: u64) -> Result<(), ReadError> {
        let Parts { raft, shared, .. } = &self.inner.parts;
        reads::until_applied(raft, shared, index).await
    }

    /// Returns true if this node leads and no other node can have been elected yet. Messages to workers under its
    /// leases rely on this.
    pub fn leads_surely(&self) -> bool {
        let Parts { raft, me, .. } = &self.inner.parts;
        let metrics = raft.metrics();
        let now = metrics.borrow_watched();
        let own = *raft.node_id();
        let heard = |id| match id == own {
            true => Some(Duration::ZERO),
            false => now.heartbeat.as_ref()?.get(&id)?.as_ref().map(|at| at.ago()),
        };
        let configs = now.membership_config.membership().get_joint_config();
        now.state == ServerState::Leader && lease::holds(configs, heard, |id| me.lease_of(id))
    }

    /// Returns a receiver for this node's progress in finding its cluster.
    pub fn formation(&self) -> watch::Receiver<Formation> {
        self.inner.parts.formation.clone()
    }

    /// Serves a connection from another coordinator until it ends. The caller has already read its
    /// [`crate::PEER_MAGIC`]. `known_as`: the node to which the certificate was issued, if there is one.
    pub async fn serve_peer(&self, stream: impl PeerStream, known_as: Option<String>) {
        let Ok(_permit) = self.inner.peer_connections.clone().try_acquire_owned() else {
            tracing::warn!("{PEER_CONNECTIONS_MAX} coordinators are already connected: refused one more");
            return;
        };
        let Parts { me, shared, .. } = &self.inner.parts;
        let caller = Dialled { stream: Box::new(stream), known_as };
        if let Err(error) = server::serve(me.clone(), shared.clone(), caller).await {
            tracing::debug!(%error, "a connection of another coordinator ended");
        }
    }

    /// Returns a receiver for the term and the leadership, with every change.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// Resolves when storage failed; otherwise never. The node then acknowledges nothing more, and the process must
    /// end.
    pub fn failed(&self) -> impl Future<Output = StorageFailure> + Send + 'static {
        let failure = self.inner.parts.failure.clone();
        async move {
            let mut cell = failure.subscribe();
            loop {
                if let Some(why) = cell.borrow_and_update().clone() {
                    return why;
                }
                if cell.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }

    /// Returns true if a snapshot would make the next start noticeably shorter.
    pub fn has_long_replay(&self) -> bool {
        self.inner.parts.shared.has_long_replay()
    }

    /// Takes a snapshot of the currently applied state. Returns when it is on disk.
    pub async fn snapshot(&self) -> Result<(), ProposeError> {
        let Parts { raft, shared, .. } = &self.inner.parts;
        let applied = shared.machine.read().applied;
        let mut progress = raft.watch_snapshot_progress();
        let due = async {
            // A request is dropped while an earlier snapshot is written, and that one may cover less.
            loop {
                raft.trigger().snapshot().await.map_err(|fatal| self.note_end(&fatal))?;
                if let Ok(done) = tokio::time::timeout(SNAPSHOT_ASK_AGAIN, progress.wait_until_ge(&applied)).await {
                    return done.map(drop).map_err(drop);
                }
            }
        };
        due.await.map_err(|()| self.ended())
    }

    /// Stops the node and releases its files. They can be opened again when this returns, even with an error. An error
    /// means that the log could not be closed; [`Self::failed`] reports other failures. Acknowledged entries are safe
    /// in any case.
    pub async fn shutdown(self) -> Result<(), StorageFailure> {
        let Parts { raft, shared, wal, failure, .. } = &self.inner.parts;
        self.inner.in_flight.close();
        for task in &self.inner.tasks {
            task.abort();
        }
        raft.shutdown().await.map_err(|error| failure.record(format!("the consensus core failed: {error}")))?;
        let shared = shared.clone();
        blocking(move || shared.snapshots.end()).await.map_err(|error| failure.record(error))?;
        close(wal.clone()).await.map_err(|error| failure.record(error))
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.parts.raft
    }

    pub(crate) fn me(&self) -> &LocalNode {
        &self.inner.parts.me
    }

    pub(crate) fn incarnation(&self) -> u64 {
        *self.inner.parts.raft.node_id()
    }

    #[cfg(test)]
    pub(crate) fn purge_upto(&self) -> Option<u64> {
        self.inner.parts.shared.snapshots.purge_upto()
    }

    /// Records the end of the consensus core, unless a shutdown was requested.
    fn note_end(&self, fatal: &Fatal<TypeConfig>) {
        if !self.inner.in_flight.is_closed() {
            note_unexpected_end(&self.inner.parts.failure, fatal);
        }
    }

    fn ended(&self) -> ProposeError {
        match self.inner.parts.failure.get() {
            Some(why) => ProposeError::Storage(why),
            None => ProposeError::ShuttingDown,
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

fn refused(refusal: ClientWriteError<TypeConfig>) -> ProposeError {
    match refusal {
        ClientWriteError::ForwardToLeader(to) => {
            ProposeError::NotLeader { leader: to.leader_node.map(|node| node.name) }
        }
        // The last two answer requests that this node never makes. The fate of the entry is unknown here too.
        ClientWriteError::LogEntryDiscarded(_)
        | ClientWriteError::ChangeMembershipError(_)
        | ClientWriteError::PreconditionFailed(_) => ProposeError::Superseded,
    }
}

/// Records an unexpected end of the core. Any cause counts as a storage failure, because nothing is acknowledged any
/// more.
fn note_unexpected_end(failure: &Failure, fatal: &Fatal<TypeConfig>) {
    match fatal {
        Fatal::StorageError(error) => drop(failure.record(error)),
        Fatal::Panicked | Fatal::Stopped => {
            drop(failure.record("the consensus core or the state machine panicked: this is a bug in muster"));
        }
    }
}

/// Reads the leadership from the consensus core. Only [`tell_leadership`] reports that this node leads.
fn leadership_of(raft: &Raft) -> Leadership {
    let metrics = raft.server_metrics();
    let now = metrics.borrow_watched();
    let node = now.current_leader.and_then(|id| now.membership_config.membership().get_node(&id).cloned());
    let leader = node.map(|node| NodeAddress { name: node.name, address: node.address });
    Leadership { term: now.vote.leader_id.term, is_leader: false, leader, ..Leadership::default() }
}

/// Returns true if this node leads and has applied the first entry of this term, and so everything before it.
fn applied_own_term(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let now = metrics.borrow_watched();
    let term_applied = now.last_applied.as_ref().map(|id| id.committed_leader_id().term);
    now.state == ServerState::Leader && term_applied == Some(now.current_term)
}

/// Returns true if a majority heard from this leader recently. A newly elected leader gets a moment to reach them.
fn has_quorum(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let now = metrics.borrow_watched();
    let alone = now.membership_config.voter_ids().count() <= 1;
    let lost = |at: Duration| at > Duration::from_millis(QUORUM_LOST_MS);
    alone || now.last_quorum_acked.is_none_or(|at| !lost(at.ago()))
}

/// Reports changes of leadership. When the core ends, records the reason. This task is aborted before a shutdown.
async fn tell_leadership(raft: Raft, me: Arc<LocalNode>, failure: Failure, told: watch::Sender<Leadership>) {
    let mut servers = raft.server_metrics();
    // Time at which a majority last heard from this node. While it leads, it hears no other leader.
    let mut led_at: Option<Moment> = None;
    loop {
        if told.borrow().is_leader {
            led_at = led_at.max(raft.metrics().borrow_watched().last_quorum_acked.map(|at| *at));
        }
        let mut now = leadership_of(&raft);
        let leads = servers.borrow_watched().state == ServerState::Leader;
        now.is_leader = leads && applied_own_term(&raft) && has_quorum(&raft);
        let settled = now.is_leader == leads;
        if now.is_leader {
            let led = told.borrow();
            (now.interregnum, now.handed_over) = match led.is_leader && led.term == now.term {
                true => (led.interregnum, led.handed_over),
                false => (me.silence().map(|gap| led_at.map_or(gap, |at| gap.min(at.ago()))), me.was_handed(now.term)),
            };
        }
        told.send_if_modified(|last| std::mem::replace(last, now.clone()) != now);
        // A leader checks again: soon if it does not act as leader yet, otherwise to notice that it is cut off.
        let pause = Duration::from_millis(if settled { QUORUM_LOST_MS / 4 } else { LEADING_POLL_MS });
        let changed = match leads {
            true => tokio::time::timeout(pause, servers.changed()).await.unwrap_or(Ok(())),
            false => servers.changed().await,
        };
        if changed.is_err() {
            break;
        }
    }
    told.send_if_modified(|last| std::mem::replace(&mut last.is_leader, false));
    if let Err(fatal) = &raft.metrics().borrow_watched().running_state {
        note_unexpected_end(&failure, fatal);
    }
}
