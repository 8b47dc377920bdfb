//! Kinds of damaged data that `muster recover` must tell apart, and keep.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::recovery::{configure, until_diagnosed};
use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

/// Two names with the same CRC-32. One can replace the other in a log without a checksum error.
const TWINS: [&str; 2] = ["plumless", "buckeroo"];

/// Returns the files of a directory with their contents, without its lock.
pub(crate) fn files(sandbox: &Sandbox, dir: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(sandbox.path(dir)).expect("it exists").map(|entry| entry.expect("readable").path());
    let paths = paths.filter(|path| path.is_file() && !path.ends_with("LOCK"));
    paths.map(|path| (path.clone(), fs::read(path).expect("readable"))).collect()
}

/// Starts a cluster whose data has the first of [`TWINS`], and later entries.
fn cluster(count: usize) -> (Sandbox, Nodes) {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, count);
    configure(&sandbox, &nodes.all());
    for tenant in [TWINS[0], "later"] {
        sandbox.run(&nodes.line(&format!("tenants set {tenant} --weight 2"))).exits(0);
    }
    let is_stored = || files(&sandbox, "data-n0/raft/log").keys().any(|path| sandbox.read(path).contains("later"));
    until(is_stored, || "n0 lacks entries".into());
    (sandbox, nodes)
}

fn overwrite_tenant(sandbox: &Sandbox, dir: &str, with: &str) {
    for (path, mut bytes) in files(sandbox, dir) {
        while let Some(at) = bytes.windows(with.len()).position(|window| window == TWINS[0].as_bytes()) {
            bytes[at..at + with.len()].copy_from_slice(with.as_bytes());
        }
        fs::write(path, bytes).expect("writable");
    }
}

fn until_kinds(sandbox: &Sandbox, kinds: &[&str]) {
    let diagnosis = || sandbox.run("recover diagnose --config recover.json --output json").stdout;
    let fits = || {
        let diagnosis: Value = diagnosis().parse().expect("JSON");
        diagnosis["findings"].as_array().expect("a list").iter().map(|finding| &finding["problem"]).eq(kinds)
    };
    until(fits, diagnosis);
}

/// Checks that n0 does not start, that both its log and a failed repair show why, and that its data stays.
fn refuses_to_start(sandbox: &Sandbox, kind: &str, words: &str) {
    let data = || ["log", "snapshot"].map(|dir| files(sandbox, &format!("data-n0/raft/{dir}")));
    let before = data();
    sandbox.start("n0", "coordinator --node-id n0 --data-dir data-n0 --listen 127.0.0.1:0").wait().exits(6);
    until_kinds(sandbox, &["down", kind]);
    sandbox.run("recover apply --yes --config recover.json").says(&format!("failed    start n0: {words}"));
    for (before, after) in before.iter().zip(data()) {
        assert!(before.iter().all(|(path, bytes)| after[path].starts_with(bytes)), "data was changed");
    }
}

#[test]
fn corrupt_log_is_named() {
    let (sandbox, _) = cluster(1);
    overwrite_tenant(&sandbox, "data-n0/raft/log", "rottenxx");
    refuses_to_start(&sandbox, "corrupt_log", "n0 has a corrupt log");
}

#[test]
fn corrupt_vote_is_named_until_moved_away() {
    let (sandbox, mut nodes) = cluster(3);
    nodes.processes.remove(0).kill();
    let mut votes = fs::read(sandbox.path("data-n0/raft/votes")).expect("it has voted");
    votes[8] ^= 1;
    sandbox.write("data-n0/raft/votes", &votes);
    nodes.restart(&sandbox, 0);
    until(|| sandbox.run(&nodes.line("admin transfer-leader n0")).code == Some(0), || "n0 does not lead".into());
    until_kinds(&sandbox, &["corrupt_vote"]);
    sandbox.run(&nodes.line("monitor --once")).exits(1).says("n0 has a corrupt vote");
    let (copy, _) = files(&sandbox, "data-n0/raft").into_iter().find(|(_, bytes)| *bytes == votes).expect("it is kept");
    fs::rename(copy, sandbox.path("evidence")).expect("writable");
    until_diagnosed(&sandbox, "HEALTHY");
}

#[test]
fn corrupt_spare_snapshot_is_named() {
    let (sandbox, mut nodes) = cluster(1);
    sandbox.run(&nodes.line("admin snapshot")).exits(0);
    nodes.processes.remove(0).kill();
    overwrite_tenant(&sandbox, "data-n0/raft/snapshot", "rottenxx");
    nodes.restart(&sandbox, 0);
    until_kinds(&sandbox, &["corrupt_snapshot"]);
    sandbox.run(&nodes.line("monitor --once")).exits(1).says("n0 has a corrupt snapshot").says(".snapshot.damaged");
    sandbox.run(&nodes.line("tenants")).exits(0).says(TWINS[0]);
}

#[test]
fn corrupt_last_snapshot_is_named() {
    let (sandbox, nodes) = cluster(1);
    // The log is purged from the second snapshot on.
    for weight in 3..7 {
        sandbox.run(&nodes.line("admin snapshot")).exits(0);
        sandbox.run(&nodes.line(&format!("tenants set later --weight {weight}"))).exits(0);
    }
    drop(nodes);
    overwrite_tenant(&sandbox, "data-n0/raft/snapshot", "rottenxx");
    refuses_to_start(&sandbox, "corrupt_snapshot", "n0 has a corrupt snapshot");
}

#[test]
fn diverged_state_is_named() {
    let (sandbox, mut nodes) = cluster(3);
    nodes.processes.remove(0).kill();
    overwrite_tenant(&sandbox, "data-n0/raft/log", TWINS[1]);
    nodes.restart(&sandbox, 0);
    until_kinds(&sandbox, &["differs"]);
    until_diagnosed(&sandbox, "the state of n0 differs from that of the majority");
}

/// Nodes compare their states only every five minutes, so this writes the mark that the coordinator's `states` test causes.
#[test]
fn corrupt_state_is_named() {
    let (sandbox, _) = cluster(1);
    sandbox.write("data-n0/differs", "the state of n0 differs from that of most coordinators at log entry 3");
    refuses_to_start(&sandbox, "corrupt_state", "n0 has a corrupt state");
}

#[test]
fn data_of_another_node_is_named() {
    let (sandbox, _) = cluster(2);
    for (from, to) in [("data-n0", "unmounted"), ("data-n1", "data-n0")] {
        fs::rename(sandbox.path(from), sandbox.path(to)).expect("writable");
    }
    configure(&sandbox, &super::backups::free_address());
    refuses_to_start(&sandbox, "node_id", "n0 has a wrong or unreadable node id");
}

#[test]
fn unreadable_log_is_reported() {
    let sandbox = Sandbox::new();
    configure(&sandbox, &super::backups::free_address());
    sandbox.run("recover --config recover.json").exits(3).says("the log of n0 could not be read");
}

#[test]
fn data_of_a_removed_node_is_named() {
    let (sandbox, mut nodes) = cluster(3);
    nodes.processes.remove(0).kill();
    until(|| sandbox.run(&nodes.line("admin remove-node n0")).code == Some(0), || sandbox.read("foreground.err"));
    nodes.restart(&sandbox, 0);
    until_diagnosed(&sandbox, "n0 has a stale node id");
    sandbox.run("recover plan --config recover.json").says("no repairs");
}
