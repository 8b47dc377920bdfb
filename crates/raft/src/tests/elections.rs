//! Answers to candidates.

use super::support::options;
use crate::peer::messages::{VoteAsked, VoteRecord};
use crate::peer::server::vote;
use crate::type_config::Vote;
use crate::{PeerAddress, RaftOptions, Timing, start_member};

#[tokio::test(flavor = "multi_thread")]
async fn running_election_is_not_disturbed() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_member(RaftOptions {
        address: "b".into(),
        peers: vec![PeerAddress { name: None, address: "a".into() }],
        timing: Timing { election_ms_max: 600_000, ..Timing::default() },
        ..options(dir.path())
    });
    let node = node.await.expect("starts");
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
