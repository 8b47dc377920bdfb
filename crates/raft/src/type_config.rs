//! Types with which the Raft library is used.
//!
//! Leader ids are the standard ones (one leader per term), so (term, index) identifies an entry. A node's id is its
//! incarnation, random and never reused (see `identity`). Its name is in [`RaftNode`].

use std::fmt;

use bytes::Bytes;
use muster_core::{Applied, LogPosition};

openraft::declare_raft_types!(
    /// Types with which the Raft library is used.
    pub(crate) TypeConfig:
        D = EntryBytes,
        R = Applied,
        NodeId = u64,
        Node = RaftNode,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = crate::runtime::Paced,
);

/// An encoded `muster.v1.LogEntry`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryBytes(pub Bytes);

impl fmt::Display for EntryBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// Information about a node in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RaftNode {
    /// Name that the user gave the node.
    pub name: String,
    /// Address where other nodes reach this node; empty for a node that runs alone.
    pub address: String,
}

/// Id of the leader of a term after its election: the term itself.
pub(crate) type CommittedLeaderId = openraft::vote::leader_id_std::CommittedLeaderId<u64>;
/// Term and index of an entry.
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
/// The vote of this node.
pub(crate) type Vote = openraft::Vote<openraft::impls::leader_id_std::LeaderId<u64, u64>>;
/// Content of an entry: a command, a membership, or nothing.
pub(crate) type Payload = openraft::EntryPayload<EntryBytes, Membership>;
/// A log entry with its position.
pub(crate) type Entry = openraft::Entry<CommittedLeaderId, Payload>;

pub(crate) type Membership = openraft::Membership<u64, RaftNode>;
pub(crate) type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;

/// Converts a log id into the core's type.
pub(crate) fn position(id: &LogId) -> LogPosition {
    LogPosition { term: id.committed_leader_id().term, index: id.index() }
}
