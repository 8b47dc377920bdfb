//! A leader that leads again after an outage.

use std::time::{Duration, Instant};

use muster_raft::Timing;
use tokio::time::timeout;

use crate::net::{Net, Node, leader, options};

/// Timing for a node that does not stand for election by itself during a test.
const PATIENT: Timing = Timing { heartbeat_ms: 25, election_ms_min: 60_000, election_ms_max: 61_000 };

#[tokio::test(flavor = "multi_thread")]
async fn first_reign_does_not_count_as_an_outage() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Net::new());
    let mut nodes = Vec::new();
    for (name, peers) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
        let mut options = options(&net, dir.path(), name, &peers);
        options.timing = if name == "a" { options.timing } else { PATIENT };
        nodes.push(Node::start_with(&net, options).await.expect("starts"));
    }
    // Node a must have followed another leader.
    for (next, name) in [(2, "c"), (0, "a")] {
        while leader(&nodes).await != next {
            let _may_fail = nodes[leader(&nodes).await].raft.transfer_leader(Some(name)).await;
        }
    }
    let (mut told, began, limit) = (nodes[0].raft.leadership(), Instant::now(), Duration::from_secs(30));
    nodes[0].raft.fresh().await.expect("a majority answers");
    net.isolate("a", &["b", "c"]).await;
    timeout(limit, told.wait_for(|now| !now.is_leader)).await.expect("it notices").expect("it lives");
    net.heal();
    let again = timeout(limit, told.wait_for(|now| now.is_leader)).await.expect("it leads again").expect("it lives");
    let (outage, passed) = (again.interregnum.expect("there was no leader"), began.elapsed());
    assert!(outage <= passed, "{outage:?} of {passed:?}");
}
