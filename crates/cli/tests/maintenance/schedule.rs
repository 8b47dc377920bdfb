//! Scheduled backups.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use rustix::process::Signal;
use serde_json::Value;

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

pub(crate) fn with_store(sandbox: &Sandbox, count: usize) -> Nodes {
    Nodes::start_with(sandbox, count, |mut command| {
        command.args(["--backup-store", "store"]);
        command
    })
}

/// Returns the time of the last success, the interval, and the failure flag.
fn metrics(nodes: &Nodes) -> [Option<u64>; 3] {
    let (mut stream, mut page) = (TcpStream::connect(nodes.address(0)).expect("it listens"), String::new());
    stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").expect("it reads");
    stream.read_to_string(&mut page).expect("it answers");
    ["last_success_timestamp_seconds", "interval_seconds", "failed"]
        .map(|name| page.lines().find_map(|line| line.strip_prefix(&format!("muster_backup_{name} "))?.parse().ok()))
}

#[test]
fn schedule_outlives_its_leader() {
    let sandbox = Sandbox::new();
    let mut nodes = with_store(&sandbox, 3);
    sandbox.run(&nodes.line("backup create store")).exits(0);
    sandbox.run(&nodes.line("backup schedule --every 1s --keep 2")).exits(0).says("-scheduled.backup");
    let rows = sandbox.json(&nodes.line("nodes --output json"));
    let leader = rows.iter().position(|row| row["role"] == "leader").expect("a leader");
    nodes.processes.remove(leader).kill();
    let list = || sandbox.json("backup list store --output json");
    let before = list();
    let is_renewed = |now: Vec<Value>| now.len() == 3 && now[..2].iter().all(|backup| !before.contains(backup));
    until(|| is_renewed(list()), || format!("{:?}", list()));
    sandbox.run(&nodes.line("backup schedule --off")).exits(0).says("no schedule");
    assert_eq!(list().last().expect("three")["origin"], "manual");
    sandbox.run("backup verify store").exits(0);
}

#[test]
fn failure_shows_in_status_and_metrics() {
    let sandbox = Sandbox::new();
    let nodes = with_store(&sandbox, 1);
    assert_eq!(metrics(&nodes), [None; 3]);
    let obstacle = sandbox.write("store", "a file");
    sandbox.run(&nodes.line("backup schedule --every 1h --keep 2")).exits(1).says("n0: cannot write a backup to");
    sandbox.run(&nodes.line("status")).exits(0).says("none · every 1h").says("FAILED");
    sandbox.run(&nodes.line("monitor --once")).exits(1).says("the last scheduled backup failed");
    assert_eq!(metrics(&nodes), [0, 3_600, 1].map(Some));
    std::fs::remove_file(obstacle).expect("it exists");
    let set = sandbox.json(&nodes.line("backup schedule --every 1h --keep 2 --output json")).remove(0);
    assert_eq!(sandbox.json(&nodes.line("status --output json"))[0]["backups"]["last"], set["last"]);
    assert_eq!(metrics(&nodes), [set["last"]["created_ms"].as_u64().expect("a time") / 1_000, 3_600, 0].map(Some));
}

#[test]
fn node_without_store_names_the_option() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    sandbox.run(&nodes.line("backup schedule --every 1h --keep 2")).exits(1).says("start it with --backup-store");
}

#[test]
fn next_node_takes_over_a_frozen_backup() {
    let sandbox = Sandbox::new();
    // n0 hangs in its backup, at a server that never answers.
    let server = TcpListener::bind("127.0.0.1:0").expect("a free port");
    server.set_nonblocking(true).expect("a socket");
    let url = format!("http://{}", server.local_addr().expect("bound"));
    let nodes = Nodes::start_with(&sandbox, 3, move |mut command| {
        let store = if command.get_args().any(|word| word == "n0") { "s3://bucket" } else { "store" };
        command.args(["--backup-store", store, "--election-timeout-min", "700", "--election-timeout-max", "1400"]);
        command.env("AWS_ENDPOINT_URL", &url).env("AWS_ACCESS_KEY_ID", "a").env("AWS_SECRET_ACCESS_KEY", "b");
        command
    });
    until(|| sandbox.run(&nodes.line("admin transfer-leader n1")).code == Some(0), || "n1 does not lead".into());
    until(|| sandbox.run(&nodes.line("backup schedule --off")).code == Some(0), || "the format is still old".into());
    let schedule = sandbox.start("schedule", &nodes.line("backup schedule --every 1h --keep 1"));
    let mut upload = None;
    until(
        || {
            upload = server.accept().ok();
            upload.is_some()
        },
        || schedule.stdout() + &schedule.stderr(),
    );
    // A frozen node breaks the request of the waiting command, too.
    nodes.processes[0].signal(Signal::STOP);
    schedule.wait().exits(0).says("from n2");
}
