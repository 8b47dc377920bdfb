//! A node that had to cut off the end of its log at start may have acknowledged the lost entries. Until it has caught
//! up with a leader's commit index, it neither stands for election nor votes. Otherwise its vote could elect a leader
//! without entries that this node once helped to commit. A restart in between changes nothing (see
//! [`crate::vote_guard_file`]). The node still accepts entries, and they count. Its last vote, which protects it from
//! earlier leaders, is also stored outside the log (see [`crate::vote_file`]).
//!
//! After a power failure on all machines, every node may have cut off something, and there is no leader to catch up
//! with. Then the node asks the other voters. While *all* voters answer, a candidate whose log is as long as the
//! longest one lacks no surviving entry. Such a candidate gets this node's vote.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::QUORUM_LOST_MS;
use crate::state_machine::Raft;
use crate::type_config::{LogId, Vote};

/// Tracks whether this node must not vote or stand for election yet.
#[derive(Debug, Default)]
pub(crate) struct VoteGuard {
    pub(super) holds_back: AtomicBool,
    /// Number of votes that were withheld for this reason.
    withheld: AtomicU64,
    /// Last entry of the longest log and the time of that result, if every voter answered.
    pub(super) longest: Mutex<Option<(Option<LogId>, Instant)>>,
    /// Notified when the node has caught up with a leader.
    pub(super) caught_up: Notify,
}

impl VoteGuard {
    /// Stops this node from voting.
    pub(crate) fn begin(&self) {
        self.holds_back.store(true, Ordering::SeqCst);
    }

    pub(crate) fn holds_back(&self) -> bool {
        self.holds_back.load(Ordering::SeqCst)
    }

    pub(crate) fn withheld(&self) -> u64 {
        self.withheld.load(Ordering::Relaxed)
    }

    /// Records that everything up to `matched` is on this node's disk and in the log of the leader with this vote. That
    /// leader reports entries up to `commit` as committed.
    ///
    /// Only a commit index of the leader's own term counts, because it covers everything that was ever committed
    /// before. The first index that a new leader reports comes from the previous leader and may be old.
    pub(crate) fn matched(&self, matched: Option<LogId>, vote: &Vote, commit: Option<LogId>) {
        let own = commit.filter(|id| id.committed_leader_id().term == vote.leader_id.term);
        if self.holds_back() && own.is_some() && matched >= own {
            self.caught_up.notify_one();
        }
    }

    /// Returns true if this node may vote for a candidate with this last entry.
    pub(crate) fn may_vote_for(&self, last: Option<LogId>) -> bool {
        if !self.holds_back() {
            return true;
        }
        let fresh = Duration::from_millis(QUORUM_LOST_MS);
        let longest = self.longest.lock().filter(|(_, at)| at.elapsed() < fresh);
        if longest.is_some_and(|(longest, _)| last >= longest) {
            return true;
        }
        self.withheld.fetch_add(1, Ordering::Relaxed);
        false
    }
}

/// Returns the last entry of this node's log.
pub(crate) fn last_of(raft: &Raft) -> Option<LogId> {
    raft.data_metrics().borrow_watched().last_log
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn only_own_commit_ends_the_restraint() {
        let restraint = VoteGuard::default();
        restraint.begin();
        let at = |term, index| Some(LogId::new_term_index(term, index));
        let ends = |matched, commit| {
            restraint.matched(matched, &Vote::new_committed(3, 7), commit);
            restraint.caught_up.notified().now_or_never().is_some()
        };
        assert!(!ends(at(2, 9), None));
        assert!(!ends(at(2, 9), at(1, 5)), "its predecessor may have committed more than it has heard of");
        assert!(!ends(at(2, 9), at(2, 9)));
        assert!(!ends(at(2, 9), at(3, 11)), "this node is not that far");
        assert!(ends(at(3, 11), at(3, 11)));
    }
}
