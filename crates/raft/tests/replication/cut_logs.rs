//! Nodes that lost the end of their logs.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use crate::net::{Net, Node, applied, leader, propose};
use crate::three;

/// Opens the newest file of a node's log.
fn log_of(dir: &Path, name: &str) -> File {
    let log = dir.join(name).join("log");
    let files = std::fs::read_dir(log).unwrap().map(|file| file.unwrap().path());
    let newest = files.filter(|path| path.extension().is_some_and(|ext| ext == "wal")).max().expect("a log file");
    File::options().write(true).open(newest).unwrap()
}

/// Cuts the end off a node's log, as if a disk had falsely reported a write as done. The next start finds an incomplete
/// record.
fn cut_log(dir: &Path, name: &str, bytes: u64) {
    let file = log_of(dir, name);
    file.set_len(file.metadata().unwrap().len() - bytes).unwrap();
}

fn others(name: &str) -> Vec<&'static str> {
    ["a", "b", "c"].into_iter().filter(|other| *other != name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_node_elects_no_lagging_leader() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let before = propose(&nodes[first].raft, 0).await.expect("acknowledged");
    for node in &nodes {
        applied(node, before).await;
    }
    // One node is stopped while the two others acknowledge a last entry.
    let away = nodes.remove((first + 1) % 3);
    let away_name = away.name.clone();
    away.stop().await;
    let first = leader(&nodes).await;
    let last = propose(&nodes[first].raft, 1).await.expect("acknowledged by two of three");
    applied(&nodes[1 - first], last).await;
    let cut_name = nodes[1 - first].name.clone();
    let whole_name = nodes[first].name.clone();
    for node in nodes.drain(..) {
        node.stop().await;
    }
    cut_log(dir.path(), &cut_name, 100);
    let mut back = Vec::new();
    for name in [&away_name, &cut_name] {
        back.push(Node::start(&net, dir.path(), name, &others(name)).await);
    }
    let cut = back.pop().expect("two were started");
    assert!(cut.raft.status().torn_bytes > 0 && cut.raft.status().holds_back, "{:?}", cut.raft.status());
    // The next start finds an intact log, but the node has still not caught up.
    cut.stop().await;
    back.push(Node::start(&net, dir.path(), &cut_name, &others(&cut_name)).await);
    let cut = back[1].raft.clone();
    assert!(cut.status().torn_bytes == 0 && cut.status().holds_back, "{:?}", cut.status());
    assert!(cut.status().last_log < last, "the acknowledged entry is gone here");
    let asked = async {
        while cut.status().votes_withheld < 3 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), asked).await.expect("the other one stands for election");
    assert!(
        back.iter().all(|node| !node.raft.leadership().borrow().is_leader),
        "the two must not lead without the third"
    );

    back.push(Node::start(&net, dir.path(), &whole_name, &others(&whole_name)).await);
    let led = leader(&back).await;
    back[led].raft.fresh().await.expect("it leads");
    assert!(back[led].raft.read(|state| state.run_by_id("run-1").is_some()), "what was acknowledged is there");
    applied(&back[1], last).await;
    let votes_again = async {
        while cut.status().holds_back {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), votes_again).await.expect("it has caught up");
}

/// A deposed leader does not know yet that it was deposed, and needs one more node for a majority. The vote that would
/// warn that node was in the part of its log that was cut off.
#[tokio::test(flavor = "multi_thread")]
async fn cut_node_ignores_deposed_leader() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let before = propose(&nodes[first].raft, 0).await.expect("acknowledged");
    for node in &nodes {
        applied(node, before).await;
    }
    let deposed = nodes.remove(first);
    let lengths = [0, 1].map(|at| log_of(dir.path(), &nodes[at].name).metadata().unwrap().len());
    net.isolate(&deposed.name, &others(&deposed.name)).await;
    let lost = deposed.raft.clone();
    let written = tokio::spawn(async move { propose(&lost, 1).await });
    let next = leader(&nodes).await;
    let last = propose(&nodes[next].raft, 2).await.expect("acknowledged by two of three");
    applied(&nodes[1 - next], last).await;
    let (next_name, cut_name) = (nodes[next].name.clone(), nodes[1 - next].name.clone());
    for node in nodes {
        node.stop().await;
    }
    // The vote was written after that length. So it is lost, and only the first few bytes after that length are left.
    log_of(dir.path(), &cut_name).set_len(lengths[1 - next] + 3).unwrap();

    net.heal();
    let cut = Node::start(&net, dir.path(), &cut_name, &others(&cut_name)).await;
    assert!(cut.raft.status().torn_bytes > 0 && cut.raft.status().last_log <= before, "{:?}", cut.raft.status());
    let over = async {
        while deposed.raft.status().leader && !written.is_finished() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), over).await.expect("it hears of its end");
    assert!(
        deposed.raft.read(|state| state.run_by_id("run-1").is_none()),
        "two of three took what a third had overruled"
    );

    let back = [deposed, cut, Node::start(&net, dir.path(), &next_name, &others(&next_name)).await];
    let led = leader(&back).await;
    let last = propose(&back[led].raft, 3).await.expect("acknowledged");
    for node in &back {
        applied(node, last).await;
        assert!(node.raft.read(|state| state.run_by_id("run-1").is_none() && state.run_by_id("run-2").is_some()));
    }
    assert!(written.await.unwrap().is_err(), "it was never acknowledged");
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_nodes_elect_the_longest_log() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let mut last = 0;
    for n in 0..5 {
        last = propose(&nodes[first].raft, n).await.expect("acknowledged");
    }
    for node in &nodes {
        applied(node, last).await;
    }
    for node in nodes.drain(..) {
        node.stop().await;
    }
    for name in ["a", "b", "c"] {
        // Leave an incomplete record, as if a write had been interrupted.
        cut_log(dir.path(), name, 3);
    }
    let nodes = three(&net, dir.path()).await;
    assert!(nodes.iter().all(|node| node.raft.status().torn_bytes > 0));
    let led = leader(&nodes).await;
    propose(&nodes[led].raft, 9).await.expect("the cluster works again");
    assert!(nodes[led].raft.read(|state| state.run_by_id("run-3").is_some()));
}
