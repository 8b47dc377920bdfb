//! Tests `muster recover` on real clusters: with an exited process, with a lost disk, and with coordinators in an
//! unknown state.

use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::rig::{Cluster, text};
use crate::support::{MUSTER, Sandbox, until};

/// Writes the file for a cluster whose coordinators are started with `muster cluster start`.
fn write_config(cluster: &Cluster) {
    let status = cluster.status();
    let node = |node: &Value| {
        let name = text(&node["id"]);
        let start = [MUSTER, "cluster", "--dir", "cluster", "start", &name];
        json!({ "name": name, "address": text(&node["url"]).trim_start_matches("http://"), "start": start })
    };
    let nodes: Vec<Value> = status["nodes"].as_array().expect("a list").iter().map(node).collect();
    cluster.sandbox.write("recover.json", json!({ "nodes": nodes, "interval": "100ms" }).to_string());
}

#[test]
fn daemon_restarts_killed_coordinator() {
    let cluster = Cluster::up("--workers 0");
    write_config(&cluster);
    let daemon = cluster.sandbox.start("daemon", "recover --config recover.json --daemon");
    daemon.until_stdout(|text| text.contains("verdict   healthy"));
    // A file with another name still describes the same cluster.
    cluster.sandbox.write("other.json", cluster.sandbox.read("recover.json"));
    cluster.sandbox.run("recover apply --config other.json --yes").exits(6).says("only one can run at a time");
    let lost = cluster.leader(|_| true);
    cluster.signal(&lost, Signal::KILL);
    daemon.until_stdout(|text| text.contains(&format!("{lost} answers")));
    cluster.until_caught_up(&lost);
    // The start command keeps a lock. Once it has exited, other commands can run.
    until(|| cluster.cluster(&format!("start {lost}")).stderr.contains("is already running"), || daemon.stdout());
    cluster.cluster("status").exits(0);
    daemon.signal(Signal::TERM);
    let done = daemon.wait().exits(0);
    // A check that meets the kill rightly warns of its connection.
    let is_of_kill = |line: &str| line.contains("Z  warning") && line.contains("the connection failed");
    let mut lines = done.stdout.lines().chain(done.stderr.lines());
    assert_eq!(lines.find(|line| line.contains("failed") && !is_of_kill(line)), None);
    done.says(&format!("repair    start {lost}: {lost} is down"));
}

#[test]
fn lost_disk_node_replaced_on_request() {
    let cluster = Cluster::up("--workers 0");
    write_config(&cluster);
    cluster.sandbox.run("recover --config recover.json").exits(0).says("no repairs");
    let lost = cluster.follower();
    cluster.cluster(&format!("kill {lost}")).exits(0);
    std::fs::remove_dir_all(cluster.sandbox.path(format!("cluster/data/{lost}"))).expect("its data");
    let planned = cluster.sandbox.run("recover plan --config recover.json").exits(1);
    planned.says(&format!("{lost} is down")).says(&format!("1. start {lost}")).says("cluster start");
    cluster.sandbox.run("recover apply --config recover.json").exits(2).says("--yes");
    assert_eq!(cluster.node(&lost)["role"], "down", "nothing was done");
    let done = cluster.sandbox.run("recover apply --config recover.json --yes").exits(0);
    done.says(&format!("repair    start {lost}: {lost} is down"))
        .says(&format!("repair    replace {lost}: {lost} has lost its data"))
        .says(&format!("{lost} votes"))
        .says("no repairs");
    cluster.until_caught_up(&lost);
    cluster.cluster("status").exits(0);
}

#[test]
fn unverified_nodes_are_not_repaired() {
    let sandbox = Sandbox::new();
    // This listener accepts connections but never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("bound").to_string();
    let node = json!({ "name": "node-1", "address": address, "start": ["touch", "started"] });
    sandbox.write("recover.json", json!({ "nodes": [node], "interval": "100ms" }).to_string());
    let done = sandbox.run("recover apply --config recover.json --yes").exits(3);
    done.says("could not be checked").says("muster does not repair what it cannot check").says("no repairs");
    // Repeated observations of the same problem must not lead to a repair. The daemon must continue although standard
    // output accepts no data.
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" recover daemon --config recover.json > /dev/full", MUSTER]);
    let path = std::env::var_os("PATH").unwrap_or_default();
    command.env_clear().env("PATH", path).env("HOME", sandbox.path("")).current_dir(sandbox.path(""));
    let daemon = sandbox.start_command("daemon", command);
    until(|| daemon.stderr().contains("could not be checked"), || daemon.stderr());
    silent.set_nonblocking(true).expect("a socket");
    let mut asked = Vec::new();
    let looked_thrice = || {
        while let Ok((connection, _)) = silent.accept() {
            asked.push(connection);
        }
        asked.len() > 3
    };
    until(looked_thrice, || daemon.stderr());
    assert!(!sandbox.path("started").exists(), "{}", daemon.stderr());
    daemon.signal(Signal::TERM);
    daemon.wait().exits(0);
}

#[test]
fn last_coordinator_recovers_alone() {
    let cluster = Cluster::up("--workers 1 --slots 1");
    write_config(&cluster);
    cluster.jobs(3, 1);
    let run = cluster.start_run("");
    until(|| cluster.effects().len() == 2, || format!("{:?}", cluster.effects()));
    run.kill();
    let stays = cluster.follower();
    let all = ["node-1", "node-2", "node-3"];
    let lost: Vec<&str> = all.into_iter().filter(|name| *name != stays).collect();
    let alone = |lost: &str| {
        let line = format!("recover alone --config recover.json --data-dir cluster/data/{stays} --yes --lost {lost}");
        cluster.sandbox.run(&line)
    };
    alone(&lost.join(",")).exits(6).says("in use by another process");
    for name in &lost {
        cluster.cluster(&format!("kill {name}")).exits(0);
        std::fs::remove_dir_all(cluster.sandbox.path(format!("cluster/data/{name}"))).expect("its data");
    }
    let advised = cluster.sandbox.run("recover plan --config recover.json").exits(6);
    advised.says(&format!("{stays} has the longest log")).says("muster recover alone");
    cluster.cluster(&format!("kill {stays}")).exits(0);
    alone(lost[0]).exits(2).says("a majority may still exist");
    let done = alone(&lost.join(",")).exits(0).says("is the only coordinator of a new cluster");
    done.says(", written at 20").says("newest run is \"night\"").says("Run \"night\" has no result for");
    cluster.cluster(&format!("start {stays}")).exits(0);
    // The cluster's first worker belonged to the old cluster, so a new one is needed.
    let address = cluster.address(&stays);
    let worker =
        cluster.sandbox.start("w9", &format!("worker --coordinator {address} --name w9 --slots 1 --data-dir w9"));
    cluster.open();
    let done = || cluster.sandbox.run(&format!("runs --cluster {address}")).stdout.contains("passed");
    until(done, || worker.stderr() + &cluster.sandbox.run(&format!("tasks night --cluster {address}")).stdout);
}
