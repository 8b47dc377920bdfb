//! Lets a follower answer a heartbeat while its disk is busy.
//!
//! The library answers only when all earlier entries are on disk. With slow fsyncs, all timeouts would have to grow by
//! that wait, and failovers with them. But a heartbeat asks only about a vote and an entry that are on disk already.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::limits::{HEARTBEAT_FSYNC_WAIT_MS, QUORUM_LOST_MS};
use crate::runtime::Moment;
use crate::state_machine::Raft;
use crate::type_config::{LogId, Vote};

/// The newest vote and entry that the library has confirmed to a leader.
#[derive(Debug, Default)]
pub(super) struct Durable(Mutex<Option<(Vote, Option<LogId>, Instant)>>);

impl Durable {
    pub(super) fn note(&self, vote: Vote, matched: Option<LogId>, now: Instant) {
        let mut newest = self.0.lock();
        let before = newest.filter(|(known, ..)| *known == vote).and_then(|(_, matched, _)| matched);
        *newest = Some((vote, matched.max(before), now));
    }

    /// Returns true if both are on disk, and the disk still works. A node whose disk hangs must not look healthy.
    pub(super) fn covers(&self, vote: Vote, entry: Option<LogId>, now: Instant) -> bool {
        let recent = Duration::from_millis(QUORUM_LOST_MS);
        self.0.lock().is_some_and(|(known, matched, at)| known == vote && entry <= matched && now - at < recent)
    }
}

/// Returns true if this node still follows that leader, and has renewed its lease since `received`.
pub(super) async fn is_accepted(raft: &Raft, vote: Vote, received: Moment) -> bool {
    tokio::time::sleep(Duration::from_millis(HEARTBEAT_FSYNC_WAIT_MS)).await;
    let accepted =
        raft.with_raft_state(move |state| *state.vote_ref() == vote && state.vote_last_modified() >= Some(received));
    // If the core has stopped, its own answer gives the reason.
    accepted.await.unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;

    use super::*;

    #[test]
    fn covers_only_confirmed_data() {
        let (durable, now) = (Durable::default(), Instant::now());
        let (vote, next) = (Vote::new_committed(1, 7), Vote::new_committed(2, 8));
        let entry = |index| Some(LogId::new(vote.leader_id.to_committed(), index));
        assert!(!durable.covers(vote, None, now));
        durable.note(vote, entry(5), now);
        durable.note(vote, entry(3), now);
        assert!(durable.covers(vote, entry(5), now));
        assert!(!durable.covers(vote, entry(6), now));
        assert!(!durable.covers(next, entry(5), now));
        assert!(!durable.covers(vote, entry(5), now + Duration::from_millis(QUORUM_LOST_MS)), "the disk hangs");
        durable.note(next, entry(3), now);
        assert!(!durable.covers(next, entry(5), now), "the next leader may have replaced it");
    }
}
