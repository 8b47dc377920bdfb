//! Shortens a new leader's search for the last entry that it shares with a follower.
//!
//! The library bisects the whole log, with a round trip for each probe, and nothing is committed meanwhile. But a voter
//! has named its last entry with its vote, so most probes can be answered here.
//!
//! Such an answer confirms only the entry before those of the probe. That entry is from an earlier term, so it commits
//! nothing. The library extends the leader's lease only if some of the probe's own entries are confirmed.

use std::collections::BTreeMap;

use openraft::raft::{AppendEntriesRequest, VoteRequest};
use parking_lot::Mutex;

use crate::type_config::{LogId, TypeConfig};

/// The last entry that each voter shared with this node when it voted.
#[derive(Debug, Default)]
pub(super) struct SharedLogs(Mutex<BTreeMap<u64, SharedLog>>);

#[derive(Debug)]
struct SharedLog {
    term: u64,
    last: LogId,
    /// The last answer. The same one again would not advance the search.
    answered: Option<LogId>,
}

impl SharedLogs {
    /// Records the last entry of a peer that has voted for this node.
    pub(super) fn note_vote(&self, peer: u64, request: &VoteRequest<TypeConfig>, theirs: Option<LogId>) {
        // If both logs end in one term, the shorter is the beginning of the longer.
        if let Some((own, theirs)) = request.last_log_id.zip(theirs)
            && own.leader_id == theirs.leader_id
        {
            let shared = SharedLog { term: request.vote.leader_id.term, last: own.min(theirs), answered: None };
            self.0.lock().insert(peer, shared);
        }
    }

    /// Returns the entry that the peer is known to match, or `None` if the request must be sent.
    pub(super) fn answer(&self, peer: u64, request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
        if request.entries.is_empty() {
            return None;
        }
        let mut all = self.0.lock();
        // After the first probe that is sent, only the peer's own answers count.
        let shared = all.remove(&peer).filter(|shared| shared.term == request.vote.leader_id.term)?;
        let prev = request.prev_log_id.filter(|prev| shared.answered < Some(*prev) && *prev <= shared.last)?;
        all.insert(peer, SharedLog { answered: Some(prev), ..shared });
        Some(prev)
    }
}
