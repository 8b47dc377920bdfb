//! Several nodes as one cluster: forming it, losing its leader, catching up, and all cases that must not become a
//! cluster.

#[path = "replication/cut_logs.rs"]
mod cut_logs;
#[path = "replication/hung_leader.rs"]
mod hung_leader;
#[path = "replication/late_votes.rs"]
mod late_votes;
#[path = "common/net.rs"]
mod net;
#[cfg(feature = "failpoints")]
#[path = "common/planted.rs"]
mod planted;
#[path = "replication/probes.rs"]
mod probes;
#[path = "replication/second_reign.rs"]
mod second_reign;

use std::time::Duration;

use muster_raft::{Formation, FreshnessError};
use net::{Held, Net, Node, applied, leader, options, propose, waits};

fn runs(node: &Node) -> usize {
    node.raft.read(|state| state.runs().count())
}

/// Starts three nodes that form a cluster, with the deliberate bug that is set for this process.
async fn three(net: &std::sync::Arc<Net>, dir: &std::path::Path) -> Vec<Node> {
    #[cfg(feature = "failpoints")]
    planted::plant();
    net::three(net, dir).await
}

/// Waits until the node reports that it cannot join a cluster, and returns the reason.
async fn impossible(node: &Node) -> String {
    let mut formation = node.raft.formation();
    let said = formation.wait_for(|said| matches!(said, Formation::Impossible(_))).await.expect("it goes on looking");
    match &*said {
        Formation::Impossible(why) => why.clone(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_name_must_match_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    *net.known_as.lock().unwrap() = Some("b".into());
    let a = Node::start(&net, dir.path(), "a", &["b"]).await;
    let _b = Node::start(&net, dir.path(), "b", &["a"]).await;
    waits(&a, "it claims to be node \"a\", but has the certificate of node \"b\"").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_start_order_forms_one_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = Vec::new();
    for (name, peers) in [("c", ["a", "b"]), ("a", ["b", "c"])] {
        nodes.push(Node::start(&net, dir.path(), name, &peers).await);
    }
    waits(&nodes[0], "waiting for 1 of 2 other nodes").await;
    waits(&nodes[1], "node at b").await;
    assert!(
        nodes.iter().all(|node| node.raft.leadership().borrow().leader.is_none()),
        "two of three are no cluster yet"
    );
    nodes.push(Node::start(&net, dir.path(), "b", &["a", "c"]).await);
    let first = leader(&nodes).await;
    let mut last = 0;
    for n in 0..20 {
        last = propose(&nodes[first].raft, n).await.expect("acknowledged");
    }
    for node in &nodes {
        applied(node, last).await;
        assert_eq!(runs(node), 20, "{}", node.name);
        assert!(node.raft.status().cluster.is_some());
        assert_eq!(node.raft.status().cluster, nodes[0].raft.status().cluster);
        let members: Vec<_> = node.raft.members().into_iter().map(|member| (member.node.name, member.voter)).collect();
        assert_eq!(members, [("a".into(), true), ("b".into(), true), ("c".into(), true)]);
    }
    let follower = (first + 1) % 3;
    let told = propose(&nodes[follower].raft, 99).await.expect_err("it does not lead").to_string();
    assert!(told.contains(&nodes[first].name), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_survive_leader_changes() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let mut acknowledged = 0;
    for round in 0..3 {
        let first = leader(&nodes).await;
        for _ in 0..10 {
            propose(&nodes[first].raft, acknowledged).await.expect("acknowledged");
            acknowledged += 1;
        }
        let gone = nodes.remove(first);
        let name = gone.name.clone();
        gone.stop().await;
        let next = leader(&nodes).await;
        nodes[next].raft.fresh().await.expect("it leads");
        assert_eq!(runs(&nodes[next]) as u64, acknowledged, "round {round}");
        let last = propose(&nodes[next].raft, acknowledged).await.expect("acknowledged by two of three");
        acknowledged += 1;
        let peers: Vec<_> = ["a", "b", "c"].into_iter().filter(|peer| *peer != name).collect();
        let back = Node::start(&net, dir.path(), &name, &peers).await;
        applied(&back, last).await;
        assert_eq!(runs(&back) as u64, acknowledged);
        nodes.push(back);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_steps_down() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let nodes = three(&net, dir.path()).await;
    let old = leader(&nodes).await;
    let name = nodes[old].name.clone();
    propose(&nodes[old].raft, 0).await.expect("acknowledged");
    let others: Vec<_> = ["a", "b", "c"].into_iter().filter(|other| *other != name).collect();
    net.isolate(&name, &others).await;
    let lost = nodes[old].raft.clone();
    let written = tokio::spawn(async move { propose(&lost, 1).await });
    let mut told = nodes[old].raft.leadership();
    told.wait_for(|now| !now.is_leader).await.expect("it notices that it is cut off");
    assert!(!nodes[old].raft.leads_surely());
    let (mut rest, mut cut) = (Vec::new(), None);
    for node in nodes {
        if node.name == name { cut = Some(node) } else { rest.push(node) }
    }
    let new = leader(&rest).await;
    let last = propose(&rest[new].raft, 2).await.expect("acknowledged by two of three");
    let cut = cut.expect("it was one of them");
    assert!(cut.raft.fresh().await.is_err(), "a read there would be stale");
    net.heal();
    applied(&cut, last).await;
    assert!(written.await.unwrap().is_err(), "what a minority wrote is never acknowledged");
    assert!(cut.raft.read(|state| state.run_by_id("run-1").is_none() && state.run_by_id("run-2").is_some()));
}

/// Entries and answers travel at the same time, so the delay does not limit the number of entries on the way.
#[tokio::test(flavor = "multi_thread")]
async fn entries_are_sent_without_waiting() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let before = propose(&nodes[first].raft, 0).await.expect("acknowledged");
    for node in &nodes {
        applied(node, before).await;
    }
    net.hold(Held::Appended(before + 1), &nodes[first].name);
    let mut proposed = Vec::new();
    for n in 1..4 {
        let led = nodes[first].raft.clone();
        proposed.push(tokio::spawn(async move { propose(&led, n).await }));
        // Wait until both followers have the entries. Their answers to the first entry are held back.
        let there = async {
            while nodes.iter().any(|node| node.raft.status().last_log < before + n) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), there).await.expect("it is sent");
        assert_eq!(net.until_held(2).await, 2, "it was sent anew, after nothing had come back for too long");
    }
    assert!(proposed.iter().all(|one| !one.is_finished()), "nobody can know yet that they are on a majority's disks");
    net.release();
    for one in proposed {
        one.await.expect("no panic").expect("acknowledged");
    }
}

#[cfg(feature = "failpoints")]
#[test]
fn planted_stale_read_bug_is_caught() {
    let test = "isolated_leader_steps_down";
    planted::is_caught("raft-without-read-index", test, "a read there would be stale");
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_node_gets_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let behind = nodes.remove((first + 1) % 3);
    let name = behind.name.clone();
    behind.stop().await;
    let first = leader(&nodes).await;
    for round in 0..3 {
        for n in 0..50 {
            propose(&nodes[first].raft, round * 50 + n).await.expect("acknowledged");
        }
        nodes[first].raft.snapshot().await.expect("there is room");
    }
    let mut purged = None;
    while purged.is_none() {
        purged = nodes[first].raft.status().purged;
        tokio::task::yield_now().await;
    }
    let peers: Vec<_> = ["a", "b", "c"].into_iter().filter(|peer| *peer != name).collect();
    let back = Node::start(&net, dir.path(), &name, &peers).await;
    for n in 150..160 {
        propose(&nodes[first].raft, n).await.expect("acknowledged");
        // The node may have stopped before it knew the leader.
        let read = async {
            while let Err(error) = back.raft.fresh().await {
                assert_eq!((n, error), (150, FreshnessError::NoLeader), "the leader confirms");
            }
        };
        tokio::time::timeout(Duration::from_secs(30), read).await.expect("it hears of the leader");
        assert_eq!(runs(&back) as u64, n + 1, "a read on the node that was behind");
    }
    assert!(back.raft.status().snapshot.is_some(), "it was too far behind for entries");
}

/// A node without contact stands for election again and again. If it used a new term each time, the leader would have
/// to step down when that node returns.
#[tokio::test(flavor = "multi_thread")]
async fn rejoin_keeps_leader_and_term() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let cut = &nodes[(first + 1) % 3];
    let led = |node: &Node| {
        let now = node.raft.leadership().borrow().clone();
        (now.term, now.leader.map(|leader| leader.name))
    };
    let before = led(&nodes[first]);
    let others: Vec<_> = ["a", "b", "c"].into_iter().filter(|other| *other != cut.name).collect();
    net.isolate(&cut.name, &others).await;
    // Both other nodes, three times each.
    net.dialled_in_vain(&cut.name, 6).await;
    net.heal();
    let last = propose(&nodes[first].raft, 0).await.expect("it leads as before");
    applied(cut, last).await;
    for node in &nodes {
        assert_eq!(led(node), before, "{}", node.name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_waits_to_be_added_again() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    propose(&nodes[first].raft, 0).await.expect("acknowledged");
    let lost = nodes.remove((first + 1) % 3);
    let name = lost.name.clone();
    lost.stop().await;
    std::fs::remove_dir_all(dir.path().join(&name)).unwrap();
    let peers: Vec<_> = ["a", "b", "c"].into_iter().filter(|peer| *peer != name).collect();
    let wiped = Node::start(&net, dir.path(), &name, &peers).await;
    waits(&wiped, "its data was lost").await;
    waits(&wiped, &format!("muster admin remove-node {name}")).await;
    let first = leader(&nodes).await;
    let refused = nodes[first].raft.add_node(&name).await.expect_err("the old one is a member").to_string();
    assert!(refused.contains("remove the old one"), "{refused}");
    nodes[first].raft.remove_node(&name, false).await.expect("two remain");
    waits(&wiped, "is not a member of: add it there").await;
    nodes[first].raft.add_node(&name).await.expect("it is new now");
    let last = propose(&nodes[first].raft, 1).await.expect("acknowledged");
    applied(&wiped, last).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_or_foreign_node_refused() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let a = Node::start(&net, dir.path(), "a", &["b"]).await;
    let mut twin = options(&net, dir.path(), "b", &["a"]);
    twin.node = "a".into();
    let twin = Node::start_with(&net, twin).await.expect("starts");
    assert!(impossible(&twin).await.contains("also called a"));
    assert!(impossible(&a).await.contains("node at b is also called a"));
    a.stop().await;
    twin.stop().await;

    let (one, other) = (dir.path().join("one"), dir.path().join("other"));
    let first = [Node::start(&net, &one, "e", &["f"]).await, Node::start(&net, &one, "f", &["e"]).await];
    leader(&first).await;
    let second = [Node::start(&net, &other, "g", &["h"]).await, Node::start(&net, &other, "h", &["g"]).await];
    leader(&second).await;
    let [g, h] = second;
    g.stop().await;
    h.stop().await;
    // Only a node with an empty log asks its peers. So remove its log, but not its identity.
    std::fs::remove_dir_all(other.join("g/log")).unwrap();
    let strayed = Node::start(&net, &other, "g", &["e"]).await;
    let why = impossible(&strayed).await;
    assert!(why.contains("belongs to cluster") && why.contains("this data directory to"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_unequal_peers_wait() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let a = Node::start(&net, dir.path(), "a", &["b"]).await;
    let b = Node::start(&net, dir.path(), "b", &["a", "c"]).await;
    waits(&a, "expects 3 nodes, a expects 2").await;
    waits(&b, "waiting for 1 of 2 other nodes").await;
}
