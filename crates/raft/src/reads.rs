//! Linearizable reads on any node: each is at least as fresh as the moment of its request.
//!
//! The leader confirms with a majority that it still leads, and reports how far the state must be applied. A follower
//! asks the leader for that position and waits until it has applied as much itself. Reads that arrive during one
//! confirmation share the next one, and never use one that began before them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::sync::{mpsc, oneshot};

use crate::limits::{READ_INDEX_MS_MAX, READS_WAITING_MAX};
use crate::peer::client::Peer;
use crate::peer::local_node::LocalNode;
use crate::peer::messages::{ReadIndex, ReadIndexAsked};
use crate::state_machine::{Raft, Shared};
use crate::type_config::RaftNode;

/// Reason why a read cannot be as fresh as required.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// There is no leader, as far as this node knows.
    #[error("there is no leader at the moment")]
    NoLeader,
    /// The leader did not confirm, or could not be reached.
    #[error("the leader did not confirm that it leads: {0}")]
    Unconfirmed(String),
    /// This node is too far behind the leader.
    #[error("this node did not catch up within {READ_INDEX_MS_MAX} ms")]
    Behind,
    /// The node is being shut down.
    #[error("this node is shutting down")]
    ShuttingDown,
}

type Asker = oneshot::Sender<Result<u64, ReadError>>;

/// Confirms many reads at once.
#[derive(Clone, Debug)]
pub(crate) struct Reads {
    ask: mpsc::Sender<Asker>,
}

impl Reads {
    /// Starts the task that asks for confirmations. It ends when the last clone is dropped.
    pub(crate) fn new(raft: Raft, me: Arc<LocalNode>) -> Self {
        let (ask, askers) = mpsc::channel(READS_WAITING_MAX);
        tokio::spawn(Confirming { raft, me, peers: BTreeMap::new() }.run(askers));
        Self { ask }
    }

    /// Returns when the state holds everything that was acknowledged before the call.
    pub(crate) async fn fresh(&self, raft: &Raft, shared: &Shared) -> Result<(), ReadError> {
        // A deliberate bug that the tests of reads must notice: any applied state counts as fresh.
        fail::fail_point!("raft-without-read-index", |_| Ok(()));
        let (asker, answer) = oneshot::channel();
        self.ask.send(asker).await.map_err(|_| ReadError::ShuttingDown)?;
        let index = answer.await.map_err(|_| ReadError::ShuttingDown)??;
        until_applied(raft, shared, index).await
    }
}

/// Returns when the state holds the entry with this index and all entries before it.
pub(crate) async fn until_applied(raft: &Raft, shared: &Shared, index: u64) -> Result<(), ReadError> {
    if shared.machine.read().applied.map_or(0, |id| id.index()) >= index {
        return Ok(());
    }
    let limit = Some(Duration::from_millis(READ_INDEX_MS_MAX));
    let waited = raft.wait(limit).applied_index_at_least(Some(index), "a read").await;
    waited.map(drop).map_err(|_| ReadError::Behind)
}

struct Confirming {
    raft: Raft,
    me: Arc<LocalNode>,
    /// Clients for nodes that have been leader, by id.
    peers: BTreeMap<u64, Peer>,
}

impl Confirming {
    async fn run(mut self, mut askers: mpsc::Receiver<Asker>) {
        let mut round = Vec::new();
        while askers.recv_many(&mut round, READS_WAITING_MAX).await > 0 {
            let confirmed = self.confirm().await;
            for asker in round.drain(..) {
                // The caller may have given up.
                let _ = asker.send(confirmed.clone());
            }
        }
    }

    async fn confirm(&mut self) -> Result<u64, ReadError> {
        let limit = Duration::from_millis(READ_INDEX_MS_MAX);
        let mut metrics = self.raft.server_metrics();
        loop {
            let before = metrics.borrow_watched().vote;
            let confirmed = tokio::time::timeout(limit, self.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
            let late = |_| ReadError::Unconfirmed("a majority did not answer in time".into());
            let to = match confirmed.map_err(late)? {
                Ok(linearizer) => return Ok(linearizer.read_log_id().index()),
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => to,
                Err(RaftError::APIError(other)) => return Err(ReadError::Unconfirmed(other.to_string())),
                Err(RaftError::Fatal(_)) => return Err(ReadError::ShuttingDown),
            };
            let (Some(id), Some(node)) = (to.leader_id, to.leader_node) else { return Err(ReadError::NoLeader) };
            // A leader that hangs closes no connection, and all later reads would wait behind this one.
            // In a hand-over, `id` is the successor while the old leader still counts, so only a new vote is news.
            let replaced =
                metrics.wait_until(|now| now.vote != before && now.current_leader.is_some_and(|leader| leader != id));
            tokio::select! {
                biased;
                answer = self.ask_leader(id, node) => return answer,
                Ok(_) = replaced => {}
            }
        }
    }

    async fn ask_leader(&mut self, id: u64, node: RaftNode) -> Result<u64, ReadError> {
        if id == self.me.incarnation {
            // This node was elected or deposed a moment ago. The core will know the leader soon.
            return Err(ReadError::NoLeader);
        }
        let me = self.me.clone();
        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(me, id, node));
        let answer: std::io::Result<Result<ReadIndex, String>> = peer.ask(ReadIndexAsked {}).await;
        match answer {
            Ok(Ok(read)) => Ok(read.index),
            Ok(Err(why)) => Err(ReadError::Unconfirmed(why)),
            Err(error) => {
                self.peers.remove(&id);
                Err(ReadError::Unconfirmed(error.to_string()))
            }
        }
    }
}
