//! A slow fsync delays writes, but no heartbeats until the disk hangs. There is only one test: failpoints are global.

#![cfg(feature = "failpoints")]

#[allow(dead_code, reason = "this test uses a part of it")]
#[path = "common/net.rs"]
mod net;

use std::time::Duration;

use muster_raft::Member;
use muster_raft::limits::QUORUM_LOST_MS;
use net::{Net, applied, leader, propose, three};

#[tokio::test(flavor = "multi_thread")]
async fn leader_is_confirmed_during_an_fsync() {
    let _scenario = fail::FailScenario::setup();
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    let nodes = three(&net, dir.path()).await;
    let raft = &nodes[leader(&nodes).await].raft;
    let last = propose(raft, 0).await.expect("acknowledged");
    for node in &nodes {
        applied(node, last).await;
    }
    // All three disks have the first entry, so that only the second one is held up.
    while raft.members().iter().any(|member| member.matched < Some(last)) {
        tokio::task::yield_now().await;
    }

    fail::cfg("raft-after-fsync", "pause").expect("a failpoint");
    let mut write = Box::pin(propose(raft, 1));
    while nodes.iter().any(|node| node.raft.status().last_log <= last) {
        assert!(futures::poll!(&mut write).is_pending());
        tokio::task::yield_now().await;
    }
    let confirmed = raft.fresh().await;
    let is_silent = |member: &Member| member.heard_ms > Some(QUORUM_LOST_MS);
    let noticed = tokio::time::timeout(Duration::from_secs(60), async {
        while raft.members().iter().filter(|member| is_silent(member)).count() < 2 {
            tokio::task::yield_now().await;
        }
    });
    let noticed = noticed.await;
    let is_pending = futures::poll!(&mut write).is_pending();
    fail::remove("raft-after-fsync");

    confirmed.expect("a majority answers heartbeats");
    noticed.expect("followers whose disks hang stop answering");
    assert!(is_pending, "acknowledged without an fsync");
    write.await.expect("acknowledged");
}
