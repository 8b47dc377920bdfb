//! Votes that arrive when the candidate no longer waits for them.

use futures::future::select_all;
use muster_raft::Timing;

use crate::net::{Held, Net, Node, applied, leader, options};
use crate::propose;

/// Timing for a node that waits long, both for votes and for a leader.
const PATIENT: Timing = Timing { heartbeat_ms: 50, election_ms_min: 4_000, election_ms_max: 5_000 };

/// Node c stands for election, but its votes arrive slowly. Meanwhile another node is elected, and c follows it.
#[tokio::test(flavor = "multi_thread")]
async fn late_votes_elect_no_follower() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = Vec::new();
    for (name, peers) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
        let mut options = options(&net, dir.path(), name, &peers);
        options.timing = if name == "c" { PATIENT } else { options.timing };
        nodes.push(Node::start_with(&net, options).await.expect("starts"));
    }
    if leader(&nodes).await == 2 {
        nodes[2].raft.transfer_leader(Some("a")).await.expect("it answers");
    }
    let first = nodes[leader(&nodes).await].raft.clone();
    let (before, c) = (first.status().term, nodes[2].raft.clone());
    net.hold(Held::Votes, "c");
    let handing_over = tokio::spawn(async move { first.transfer_leader(Some("c")).await });
    net.until_held(1).await;

    let elected = nodes[..2].iter().map(|node| {
        let mut told = node.raft.leadership();
        Box::pin(async move { told.wait_for(|now| now.is_leader && now.term > before + 1).await.map(|now| now.term) })
    });
    let (term, new, _) = select_all(elected).await;
    let (term, new) = (term.expect("both live"), &nodes[new]);
    let mut follows = c.leadership();
    let follows = follows.wait_for(|now| now.leader.as_ref().is_some_and(|leader| leader.name == new.name));
    assert_eq!(follows.await.expect("it lives").term, term);

    net.release();
    for n in 0..10 {
        let at = propose(&new.raft, n).await.expect("acknowledged");
        applied(&nodes[2], at).await;
        assert!(!c.status().leader && !c.leadership().borrow().is_leader, "made leader by votes of an old term");
    }
    assert_eq!((new.raft.status().leader, new.raft.status().term), (true, term), "the late votes disturbed nobody");
    assert!(handing_over.await.expect("no panic").is_err(), "c never led");
}
