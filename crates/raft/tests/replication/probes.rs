//! A new leader finds the end of its followers' logs in few round trips.

use crate::net::{Net, applied, leader, propose, three};

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_does_not_bisect_the_log() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    let mut nodes = three(&net, dir.path()).await;
    let mut last = 0;
    while last < 2_000 {
        let raft = &nodes[leader(&nodes).await].raft;
        let written = futures::future::join_all((0..100).map(|_| propose(raft, 0))).await;
        last = written.into_iter().flatten().fold(last, u64::max);
    }
    for node in &nodes {
        applied(node, last).await;
    }
    net.confirmed.lock().unwrap().clear();
    nodes.remove(leader(&nodes).await).stop().await;
    propose(&nodes[leader(&nodes).await].raft, 1).await.expect("acknowledged");
    // Bisection would confirm seven old entries. A heartbeat may confirm one, too.
    let confirmed = net.confirmed.lock().unwrap();
    assert!(confirmed.range(..last - 8).count() <= 3, "{confirmed:?} of {last}");
}
