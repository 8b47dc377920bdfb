//! Observations for tests. Every node is a voter of one cluster. It listens on port 1 of the machine with its name.

use muster_proto::v1::{
    ChecksumReply, Ledger, LoadLevel, NodeRow, NodesReply, RunOptions, RunSummary, StatusReply, WorkerRow,
};

use super::observation::{Answer, Node, Observation, Silence};

const TERM: u64 = 4;
const MIB: u64 = 1 << 20;
/// Ids of clusters: the common cluster, and another one beside it.
const CLUSTERS: [&str; 2] = ["cccccccccccccccccccccccccccccccc", "dddddddddddddddddddddddddddddddd"];

fn incarnation(name: &str) -> String {
    format!("{:016x}", name.bytes().fold(0, |sum: u64, byte| sum * 256 + u64::from(byte)))
}

pub(crate) fn row(name: &str) -> NodeRow {
    NodeRow {
        name: name.into(),
        address: format!("{name}:1"),
        incarnation: incarnation(name),
        voter: true,
        heard_ms: u64::MAX,
        ..NodeRow::default()
    }
}

fn member(name: &str, applied: u64) -> Node {
    let nodes = NodesReply {
        node: name.into(),
        cluster: CLUSTERS[0].into(),
        term: TERM,
        applied_index: applied,
        last_log_index: applied,
        incarnation: incarnation(name),
        // `seen` replaces this list.
        nodes: vec![row(name)],
        ..NodesReply::default()
    };
    let mut status = StatusReply {
        version: "0.1.0".into(),
        pid: 100,
        node: name.into(),
        term: TERM,
        applied_index: applied,
        last_log_index: applied,
        memory_bytes: 80 * MIB,
        memory_limit_bytes: 4_096 * MIB,
        disk_free_bytes: 50_000 * MIB,
        disk_reserve_bytes: 256 * MIB,
        ..StatusReply::default()
    };
    status.set_level(LoadLevel::Normal);
    Node { address: format!("{name}:1"), name: name.into(), answer: Ok(Answer { nodes, status, checksum: None }) }
}

/// It leads.
pub(crate) fn leader(name: &str, applied: u64) -> Node {
    let mut node = member(name, applied);
    if let Ok(answer) = &mut node.answer {
        answer.nodes.leader = name.into();
        answer.status.leader = true;
    }
    node
}

/// Returns a node that answers but does not lead.
pub(crate) fn follower(name: &str, applied: u64) -> Node {
    member(name, applied)
}

/// Returns a member whose process has exited.
pub(crate) fn down(name: &str) -> Node {
    let why = format!("cannot connect to the coordinator at {name}:1: Connection refused (os error 111)");
    Node { address: format!("{name}:1"), name: name.into(), answer: Err(Silence { why, refused: true }) }
}

/// Returns a member in an unknown state.
pub(crate) fn silent(name: &str) -> Node {
    let why = format!("{name}:1 does not answer within 2 s");
    Node { address: format!("{name}:1"), name: name.into(), answer: Err(Silence { why, refused: false }) }
}

/// Returns a node that belongs to no cluster.
pub(crate) fn waiting(name: &str) -> Node {
    let mut node = member(name, 0);
    if let Ok(answer) = &mut node.answer {
        answer.nodes.nodes.clear();
        answer.nodes.cluster.clear();
        (answer.nodes.term, answer.nodes.last_log_index) = (0, 0);
        answer.nodes.waiting = "a at a:1 belongs to a cluster that it is no member of".into();
    }
    node
}

/// Returns a member that came back with new data.
pub(crate) fn wiped(name: &str) -> Node {
    let mut node = waiting(name);
    if let Ok(answer) = &mut node.answer {
        answer.nodes.incarnation = "f".repeat(16);
    }
    node
}

/// Returns a node that has created its own cluster and leads it.
pub(crate) fn foreign(name: &str) -> Node {
    let mut node = leader(name, 5);
    if let Ok(answer) = &mut node.answer {
        (answer.nodes.cluster, answer.nodes.incarnation) = (CLUSTERS[1].into(), "e".repeat(16));
        answer.nodes.nodes = vec![NodeRow { incarnation: "e".repeat(16), known: true, heard_ms: 0, ..row(name) }];
    }
    node
}

/// Sets the time since the leader last heard from the other members to `ms`.
pub(crate) fn heard(mut seen: Observation, ms: u64) -> Observation {
    let answers = seen.nodes.iter_mut().filter_map(|node| node.answer.as_mut().ok());
    let rows = answers.flat_map(|answer| &mut answer.nodes.nodes);
    rows.filter(|row| row.known).for_each(|row| row.heard_ms = ms);
    seen
}

pub(crate) fn with_checksum(mut node: Node, checksum: &str) -> Node {
    if let Ok(answer) = &mut node.answer {
        let (node, applied_index) = (answer.nodes.node.clone(), answer.nodes.applied_index);
        answer.checksum = Some(ChecksumReply { node, applied_index, checksum: checksum.into() });
    }
    node
}

/// Returns a worker with two slots, one of them busy.
pub(crate) fn worker(name: &str) -> WorkerRow {
    WorkerRow { name: name.into(), session: 7, slots: 2, leased: 1, ..WorkerRow::default() }
}

/// Returns a run that continues.
pub(crate) fn run(id: &str) -> RunSummary {
    let ledger = Ledger { selected: 120, passed: 70, failed: 2, pending: 44, leased: 4, ..Ledger::default() };
    let options = RunOptions { description: "pytest tests".into(), ..RunOptions::default() };
    RunSummary { run_id: id.into(), ledger: Some(ledger), options: Some(options), ..RunSummary::default() }
}

/// Returns an observation of these nodes as members of one cluster. A node is not a member if it belongs to no cluster
/// and has its own incarnation, or if it is called `x`. The leader has recently heard from all members that are not
/// down.
pub(crate) fn seen<const N: usize>(nodes: [Node; N]) -> Observation {
    let is_member = |node: &&Node| {
        let waits =
            |answer: &Answer| answer.nodes.cluster.is_empty() && answer.nodes.incarnation == incarnation(&node.name);
        node.name != "x" && !node.answer.as_ref().is_ok_and(waits)
    };
    let heard = |node: &Node| match &node.answer {
        Err(silence) if silence.refused => 5_000,
        _ => 20,
    };
    let members = nodes.iter().filter(is_member);
    let mut rows: Vec<NodeRow> = members.map(|node| NodeRow { heard_ms: heard(node), ..row(&node.name) }).collect();
    // Two nodes with the same name are one member.
    rows.dedup_by(|one, other| one.name == other.name);
    let mut nodes = Vec::from(nodes);
    for answer in nodes.iter_mut().filter_map(|node| node.answer.as_mut().ok()) {
        if answer.nodes.cluster == CLUSTERS[0] {
            let known = answer.nodes.leader == answer.nodes.node;
            let told = |row: &NodeRow| NodeRow {
                known,
                leader: row.name == answer.nodes.leader,
                heard_ms: if known { row.heard_ms } else { u64::MAX },
                ..row.clone()
            };
            answer.nodes.nodes = rows.iter().map(told).collect();
        }
    }
    let (workers, runs) = (Ok(Vec::new()), Ok(Vec::new()));
    Observation { at_ms: 1_766_000_000_000, nodes, workers, runs, more_runs: false }
}
