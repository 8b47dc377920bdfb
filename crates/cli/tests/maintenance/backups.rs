//! Manual backups in a folder, and restores.

use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::nodes::Nodes;
use crate::support::{Running, Sandbox, until};

const RESTORE: &str = "--data-dir new --node-id n --advertise 127.0.0.1:1";

pub(crate) fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").and_then(|held| held.local_addr()).expect("a free port").to_string()
}

fn create(sandbox: &Sandbox, nodes: &Nodes) -> Value {
    sandbox.json(&nodes.line("backup create store --keep 1 --output json")).remove(0)
}

/// Runs two tasks, and returns a backup that has their archive.
fn with_archive(sandbox: &Sandbox, nodes: &Nodes) -> PathBuf {
    let worker = nodes.worker(sandbox, "w", "--slots 1");
    sandbox.write("jobs.txt", "good\ttrue\nbad\tfalse\n");
    sandbox.run(&nodes.line("run --cmds jobs.txt --run-id done")).exits(1);
    worker.signal(Signal::TERM);
    worker.wait().exits(0);
    until(|| create(sandbox, nodes)["files"] == 1, || "the run is not archived".into());
    create(sandbox, nodes)["location"].as_str().expect("a path").into()
}

/// Starts the run `live`, which sends the files in `project` to workers.
pub(crate) fn start_project(sandbox: &Sandbox, nodes: &Nodes, jobs: &str) -> Running {
    sandbox.write("project/jobs.txt", jobs);
    let mut run =
        sandbox.muster(nodes.line("run --cmds jobs.txt --shell --run-id live --workspace snapshot").split(' '));
    run.current_dir(sandbox.path("project"));
    let run = sandbox.start_command("live", run);
    until(|| sandbox.run(&nodes.line("tasks live --output json")).stdout.contains("\"task\""), || run.stderr());
    run
}

#[test]
fn lost_cluster_resumes_from_its_backup() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 3);
    with_archive(&sandbox, &nodes);
    let worker = nodes.worker(&sandbox, "w", "--slots 1");
    sandbox.write("project/input", "kept\n");
    let [seen, open] = ["seen", "open"].map(|name| sandbox.path(name).display().to_string());
    let run = start_project(&sandbox, &nodes, &format!("cat input >> {seen}; test -e {open} || sleep 60\n"));
    until(|| sandbox.lines("seen").len() == 1, || run.stdout());
    let before = sandbox.json(&nodes.line("tasks done --output json"));
    let old = create(&sandbox, &nodes);
    sandbox.run(&nodes.line("status")).exits(0).says(old["location"].as_str().expect("a path"));
    drop((run, nodes, worker));
    for gone in ["project", "data-n0", "data-n1", "data-n2", "data-w/workspaces"] {
        fs::remove_dir_all(sandbox.path(gone)).expect("it exists");
    }

    let first = free_address();
    let restore = format!("backup restore store --data-dir a --node-id a --advertise {first}");
    sandbox.run(&restore).exits(0).says("runs: 2 (1 unfinished)");
    let a = sandbox.start("a", &format!("coordinator --node-id a --data-dir a --listen {first}"));
    a.until_stdout(|text| text.contains("this node leads"));
    let added = ["b", "c"].map(|name| {
        let at = free_address();
        let options = format!("--listen {at} --enable-redundancy --peers {first}");
        let node = sandbox.start(name, &format!("coordinator --node-id {name} --data-dir {name} {options}"));
        node.until_stdout(|text| text.contains("muster admin add-node"));
        sandbox.run(&format!("admin --cluster {first} add-node {at}")).exits(0);
        (node, at)
    });
    let cluster = format!("--cluster {}", added[1].1);
    // The new followers have no files yet, and must get them for the backup.
    let new = sandbox.json(&format!("backup create store --keep 1 --output json {cluster}")).remove(0);
    assert!(new["cluster"] != old["cluster"] && new["files"] == old["files"], "{old} {new}");
    sandbox.run("backup verify store").exits(2).says("several clusters");
    assert_eq!(sandbox.json(&format!("tasks done --output json {cluster}")), before);
    sandbox.write("open", "");
    let _worker = sandbox.start("w", &format!("worker --name w --data-dir data-w {cluster}"));
    sandbox.run(&format!("attach live {cluster}")).exits(0).says("1 passed");
    assert_eq!(sandbox.lines("seen"), ["kept", "kept"]);
}

#[test]
fn unfinished_restore_never_starts() {
    let sandbox = Sandbox::new();
    let backup = with_archive(&sandbox, &Nodes::start(&sandbox, 1));
    assert_eq!(fs::metadata(&backup).expect("it exists").permissions().mode() & 0o777, 0o600);
    let bytes = fs::read(&backup).expect("it exists");
    let refused = || sandbox.run("coordinator --node-id n --data-dir new --listen 127.0.0.1:0").exits(6);

    let mut pipe = fs::File::options().read(true).write(true).open(sandbox.fifo("slow.backup")).expect("a fifo");
    pipe.write_all(&bytes).expect("it fits");
    let restore = sandbox.start("restore", &format!("backup restore slow.backup {RESTORE}"));
    until(|| sandbox.path("new/blobs").exists(), || restore.stderr());
    restore.kill();
    refused().says("unfinished restore");

    sandbox.write("cut.backup", &bytes[..bytes.len() - 9]);
    sandbox.run("backup verify cut.backup").exits(1).says("ends too early");
    sandbox.run("backup verify absent.backup").exits(6).does_not_say("damaged");
    sandbox.run(&format!("backup restore cut.backup {RESTORE}")).exits(1);
    refused().says("unfinished restore");

    sandbox.run(&format!("backup restore store {RESTORE}")).exits(0);
    sandbox.run(&format!("backup restore store {RESTORE}")).exits(2).says("already has data");
    sandbox.run("tasks done --data-dir new").exits(0).says("good");
}

#[test]
fn lost_archive_is_reported_online_and_offline() {
    let sandbox = Sandbox::new();
    let nodes = super::schedule::with_store(&sandbox, 1);
    with_archive(&sandbox, &nodes);
    let schedule = nodes.line("backup schedule --every 1h --keep 1");
    sandbox.run(&schedule).exits(0);
    for dir in fs::read_dir(sandbox.path("data-n0/blobs")).expect("it exists").flatten() {
        for blob in fs::read_dir(dir.path()).expect("a directory").flatten() {
            fs::write(blob.path(), "rotten").expect("writable");
        }
    }
    sandbox.run(&nodes.line("backup create store --keep 1")).exits(3).says("lost before the backup: 1");
    sandbox.run(&schedule).exits(1).says("it lacks 1 of its files");
    sandbox.run(&nodes.line("monitor --once")).exits(1).says("it lacks 1 of its files");
    assert_eq!(sandbox.json("backup list store --output json").len(), 4, "the complete backups stay");
    sandbox.run(&nodes.line("status")).exits(0).says("lost before the backup: 1");
    sandbox.run("backup create cold --data-dir data-n0").exits(2).says("is in use");
    drop(nodes);
    sandbox.run("backup create cold --data-dir data-n0").exits(3).says("tasks: 2");
    sandbox.run("backup verify cold").exits(3).says("lost before the backup: 1");
}

#[test]
fn backup_needs_an_admin_and_keeps_tokens() {
    let sandbox = Sandbox::new();
    sandbox.run("certs init --dir certs").exits(0);
    sandbox.run("certs issue n --role node --dir certs --host 127.0.0.1").exits(0);
    let admin = sandbox.run("token --tokens tokens.json create --role admin --name boss").exits(0).stdout;
    let at = free_address();
    let start = |dir: &str| {
        let tls = "--tls-ca certs/ca.pem --tls-cert certs/n.pem --tls-key certs/n.key --tokens tokens.json";
        let node = sandbox.start(dir, &format!("coordinator --node-id n --listen {at} --data-dir {dir} {tls}"));
        node.until_stdout(|text| text.contains("this node leads"));
        node
    };
    let with = |token: &str, line: &str| {
        let mut command = sandbox.muster(format!("{line} --cluster {at} --tls-ca certs/ca.pem").split(' '));
        command.env("MUSTER_TOKEN", token.trim());
        sandbox.start_command("client", command).wait()
    };
    let node = start("old");
    let ci = with(&admin, "token create --role submit --name ci").exits(0).stdout;
    with(&ci, "backup create store").exits(6).says("admin");
    with(&admin, "backup create store").exits(0).says("tokens: 1");
    until(|| sandbox.read("old/audit/done.jsonl").contains("Backups/Export"), || "not in the audit trail".into());
    drop(node);
    sandbox.run(&format!("backup restore store {RESTORE}")).exits(0).says("valid again");
    let _node = start("new");
    with(&ci, "runs").exits(0);
}
