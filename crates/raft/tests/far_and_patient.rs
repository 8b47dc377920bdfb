//! Distant coordinators with long election timeouts. This is a program of its own, because a process has one pace.

#[allow(dead_code, reason = "the other tests need more of it")]
#[path = "common/net.rs"]
mod net;

use std::time::Duration;

use muster_raft::Timing;
use net::{Net, Node, leader, options, propose};

#[tokio::test(flavor = "multi_thread")]
async fn idle_leader_waits_for_slow_heartbeats() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    *net.delay.lock().unwrap() = Duration::from_millis(60);
    let mut nodes = Vec::new();
    for (name, peers) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
        let mut options = options(&net, dir.path(), name, &peers);
        options.timing = Timing { election_ms_min: 400, election_ms_max: 800, ..Timing::default() };
        nodes.push(Node::start_with(&net, options).await.expect("starts"));
    }
    let raft = &nodes[leader(&nodes).await].raft;
    propose(raft, 0).await.expect("acknowledged");
    let mut leadership = raft.leadership();
    let lost = tokio::time::timeout(Duration::from_secs(3), leadership.wait_for(|now| !now.is_leader)).await;
    assert!(lost.is_err(), "it takes its majority for lost");
}
