//! Tests `muster cluster` itself: what it starts, breaks, checks and ends, and whether its exit code is correct.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;

use super::rig::Cluster;
use crate::support::{Sandbox, until};

#[test]
fn cluster_test_loses_no_result() {
    let cluster = Cluster::up("--workers 3 --slots 1");
    let done = cluster.cluster("test --tasks 60").exits(0);
    let done = done.says("60 of 60 commands were started, 0 more than once").says("3 nodes have the state");
    done.says("everything held").says("0 results lost, 0 repeated").does_not_say("FAILED");
    cluster.cluster("status").exits(0);
}

#[test]
fn cluster_test_reports_repeated_task() {
    let cluster = Cluster::up("--workers 3 --slots 1");
    let test = cluster.sandbox.start("test", "cluster --dir cluster test --tasks 60");
    let mut evidence = None;
    let started = || {
        let tests = fs::read_dir(cluster.sandbox.path("cluster/tests")).into_iter().flatten().flatten();
        evidence =
            tests.map(|test| test.path().join("started")).find(|path| fs::read(path).is_ok_and(|it| !it.is_empty()));
        evidence.is_some()
    };
    until(started, || test.stdout() + &test.stderr());
    // Pretend that the first task was started once more.
    let file = File::options().append(true).open(evidence.expect("it was waited for"));
    file.and_then(|mut file| file.write_all(b"0\n")).expect("our own directory");
    let done = test.wait().exits(1).says("FAILED  60 of 60 commands were started, 1 more than once [\"0\"]");
    done.says("something did NOT hold").says("0 results lost, 0 repeated");
    cluster.cluster("status").exits(0);
}

#[test]
fn full_logs_are_rotated() {
    const FULL: u64 = 8 << 20;
    let cluster = Cluster::up("--workers 1 --slots 1");
    let logs = fs::read_dir(cluster.sandbox.path("cluster/logs")).expect("is there");
    let logs: Vec<_> = logs.map(|log| log.expect("readable").path()).collect();
    assert_eq!(logs.len(), 4);
    for log in &logs {
        File::options().append(true).open(log).and_then(|file| file.set_len(FULL)).expect("our own file");
    }
    for log in &logs {
        until(|| fs::metadata(log).is_ok_and(|file| file.len() < FULL), || format!("{} stays full", log.display()));
        assert!(fs::metadata(log.with_extension("log.old")).expect("kept").len() >= FULL);
    }
    cluster.cluster("status").exits(0);
}

/// Returns the first of three consecutive free ports. They are below the ports that `muster cluster up` chooses itself.
fn base_port() -> u16 {
    let free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    (7_000..9_990).step_by(3).find(|port| (0..3).all(|n| free(port + n))).expect("some are free")
}

#[test]
fn cluster_ports_are_consecutive() {
    let base = base_port();
    let sandbox = Sandbox::new();
    let taken = TcpListener::bind(("127.0.0.1", base + 2)).expect("it was free");
    let line = format!("--workers 0 --base-port {base}");
    let done = sandbox.run(&format!("cluster --dir cluster up {line}")).exits(2);
    done.says(&format!("cannot use port {}", base + 2));
    drop(taken);
    let cluster = Cluster::in_sandbox(sandbox, &line);
    let addresses = [base, base + 1, base + 2].map(|port| format!("127.0.0.1:{port}"));
    assert_eq!(cluster.addresses, addresses.join(","));
    for (node, address) in ["node-1", "node-2", "node-3"].into_iter().zip(addresses) {
        assert_eq!(cluster.address(node), address);
    }
}

#[test]
fn cluster_data_stays_until_removed() {
    let cluster = Cluster::up("--workers 2");
    cluster.jobs(4, 4);
    cluster.start_run("").wait().exits(0);
    cluster.cluster("up").exits(2).says("a cluster runs in");
    cluster.cluster("clean").exits(2).says("muster cluster down");
    cluster.cluster("start w1").exits(2).says("w1 is already running");
    cluster.cluster("kill w9").exits(2).says("node-1, node-2, node-3, w1, w2");
    cluster.cluster("down").exits(0).says("5 processes ended").does_not_say("killed");
    cluster.cluster("status").exits(6).says("down");
    cluster.cluster("up --coordinators 5").exits(2).says("3 coordinators and 2 workers");
    cluster.cluster("up").exits(0).says(&cluster.addresses);
    cluster.sandbox.run(&format!("tasks night --cluster {}", cluster.addresses)).exits(0).says("task-3");
    cluster.cluster("down").exits(0);
    cluster.cluster("clean").exits(0);
    assert!(!cluster.sandbox.path("cluster").exists());
    // At the end of the test, the cluster is shut down, so one must exist.
    cluster.cluster("up --coordinators 1 --workers 0").exits(0);
}

#[test]
fn failed_start_stops_the_cluster() {
    let sandbox = Sandbox::new();
    // This file is in the place of one worker's data directory.
    sandbox.write("cluster/data/w1", "no directory");
    sandbox.write("cluster/muster-cluster.lock", "");
    let done = sandbox.run("cluster --dir cluster up --workers 1").exits(6);
    done.says("w1 ended").says("w1.log").says("all started processes were stopped");
    let roster: serde_json::Value = serde_json::from_str(&sandbox.read("cluster/cluster.json")).expect("it is there");
    for node in roster["coordinators"].as_array().expect("a list") {
        let pid = node["process"]["pid"].as_u64().expect("it was started");
        let stat = || std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        until(|| stat().is_empty() || stat().contains(") Z "), || format!("{pid} lives: {}", stat()));
    }
}

#[test]
fn foreign_directory_is_left_alone() {
    let sandbox = Sandbox::new();
    sandbox.write("thesis/text", "years of work");
    sandbox.run("cluster --dir thesis up").exits(2).says("--dir");
    sandbox.run("cluster --dir thesis status").exits(2).says("there is no cluster");
    sandbox.write("thesis/data/text", "years of work");
    for command in ["clean", "down", "kill leader", "start w1", "test"] {
        sandbox.run(&format!("cluster --dir thesis {command}")).exits(2).says("there is no cluster");
    }
    assert_eq!(sandbox.read("thesis/data/text"), "years of work");
    let left = std::fs::read_dir(sandbox.path("thesis")).expect("it is there").count();
    assert_eq!(left, 2, "nothing is left in it");
}

#[test]
fn status_without_leader_fails() {
    let cluster = Cluster::up("--workers 1");
    cluster.cluster("kill node-1").exits(0);
    cluster.cluster("kill node-2").exits(0);
    until(|| cluster.cluster("status").code == Some(6), || cluster.status().to_string());
    cluster.cluster("start node-1").exits(0);
    cluster.cluster("status").exits(1);
    cluster.cluster("start node-2").exits(0);
    cluster.cluster("status").exits(0);
}
