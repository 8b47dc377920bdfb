//! Answers to candidates.

use std::path::Path;

use openraft::raft::AppendEntriesRequest;

use super::support::options;
use crate::peer::messages::{VoteAsked, VoteRecord};
use crate::peer::server::vote;
use crate::type_config::Vote;
use crate::{PeerAddress, RaftHandle, RaftOptions, Timing, start_member};

/// Starts a node whose leases do not end during a test.
async fn patient_voter(dir: &Path) -> RaftHandle {
    let node = start_member(RaftOptions {
        address: "b".into(),
        peers: vec![PeerAddress { name: None, address: "a".into() }],
        timing: Timing { election_ms_max: 600_000, ..Timing::default() },
        ..options(dir)
    });
    node.await.expect("starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn running_election_is_not_disturbed() {
    let dir = tempfile::tempdir().unwrap();
    let node = patient_voter(dir.path()).await;
    let is_granted = async |term, pre| {
        let asked = VoteAsked { vote: VoteRecord::from(&Vote::new(term, 7)), last: None, transfer: false, pre };
        vote(node.raft(), node.me(), asked).await.unwrap().unwrap().granted
    };
    assert!(is_granted(1, true).await);
    assert!(is_granted(1, false).await);
    assert!(!is_granted(2, true).await);
    assert!(is_granted(2, false).await, "a candidate that others support still gets the vote");
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn hand_over_ends_only_its_own_lease() {
    let dir = tempfile::tempdir().unwrap();
    let node = patient_voter(dir.path()).await;
    let leader = Vote::new_committed(3, 8);
    let heartbeat = AppendEntriesRequest { vote: leader, prev_log_id: None, entries: vec![], leader_commit: None };
    node.raft().append_entries(heartbeat).await.unwrap().unwrap();
    let is_granted = async |term, transfer| {
        let asked = VoteAsked { vote: VoteRecord::from(&Vote::new(term, 7)), last: None, transfer, pre: false };
        vote(node.raft(), node.me(), asked).await.unwrap().unwrap().granted
    };
    assert!(!is_granted(4, false).await);
    assert!(!is_granted(5, true).await, "the leader of term 4 has handed over");
    assert!(is_granted(4, true).await);
    node.shutdown().await.unwrap();
}
