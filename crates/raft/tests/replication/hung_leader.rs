//! Reads do not wait for a leader that was replaced.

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
