//! Reads while a leader hangs, or the node that is to follow it.

use std::time::Duration;

use crate::net::{Net, applied, leader, propose, three};

#[tokio::test(flavor = "multi_thread")]
async fn waiting_read_asks_the_next_leader() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    let mut nodes = three(&net, dir.path()).await;
    let old = nodes.remove(leader(&nodes).await);
    let last = propose(&old.raft, 0).await.expect("acknowledged");
    for node in &nodes {
        applied(node, last).await;
        node.raft.fresh().await.expect("the connection is open");
    }
    net.isolate(&old.name, &[&nodes[0].name, &nodes[1].name]).await;
    assert_eq!(tokio::join!(nodes[0].raft.fresh(), nodes[1].raft.fresh()), (Ok(()), Ok(())));
}

/// The old leader already names its successor here, but it still counts as the leader.
#[tokio::test(flavor = "multi_thread")]
async fn leader_survives_reads_in_a_slow_hand_over() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let (old, successor) = (nodes[first].raft.clone(), nodes.remove((first + 1) % 3));
    applied(&successor, propose(&old, 0).await.expect("acknowledged")).await;
    net.isolate(&successor.name, &[&nodes[0].name, &nodes[1].name]).await;
    let reading = async {
        loop {
            // A read may be refused until the next election.
            let _ = old.fresh().await;
        }
    };
    tokio::select! {
        handed_over = old.transfer_leader(Some(&successor.name)) => assert!(handed_over.is_err()),
        () = reading => {}
    }
    net.heal();
    let until_fresh = async { while old.fresh().await.is_err() {} };
    tokio::time::timeout(Duration::from_secs(30), until_fresh).await.expect("a leader confirms the read");
}
