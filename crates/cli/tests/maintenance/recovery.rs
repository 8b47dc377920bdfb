//! Faults that `muster recover` must tell apart.

use std::fs;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::backups::free_address;
use super::damage::files;
use crate::support::nodes::Nodes;
use crate::support::{MUSTER, Sandbox, until};

const DAEMON: &str = "recover daemon --config recover.json --data-dir recover";

pub(crate) fn configure(sandbox: &Sandbox, addresses: &str) {
    let node = |(n, address): (usize, &str)| {
        let line = format!("coordinator --node-id n{n} --data-dir data-n{n} --listen {address}");
        let start: Vec<_> = [MUSTER].into_iter().chain(line.split(' ')).collect();
        let log = ["tail", "-n1", &format!("n{n}.err")];
        json!({ "name": format!("n{n}"), "address": address, "start": start, "log": log })
    };
    let nodes: Vec<Value> = addresses.split(',').enumerate().map(node).collect();
    sandbox.write("recover.json", json!({ "nodes": nodes, "interval": "100ms" }).to_string());
}

pub(crate) fn until_diagnosed(sandbox: &Sandbox, text: &str) {
    let diagnosis = || sandbox.run("recover plan --config recover.json").stdout;
    until(|| diagnosis().contains(text), diagnosis);
}

#[test]
fn two_leaders_halt_daemon_and_coordinators() {
    let sandbox = Sandbox::new();
    let mut nodes = Nodes::start(&sandbox, 1);
    nodes.processes.remove(0).kill();
    // A cloned machine has the same identity, and elects itself in the same term.
    assert!(
        Command::new("cp").args(["-r", "data-n0", "clone"]).current_dir(sandbox.path("")).status().unwrap().success()
    );
    nodes.restart(&sandbox, 0);
    let at = free_address();
    let clone = sandbox.start("clone", &format!("coordinator --node-id n0 --data-dir clone --listen {at}"));
    clone.until_stdout(|text| text.contains("this node leads"));
    configure(&sandbox, &format!("{},{at}", nodes.all()));
    sandbox.write("watch.json", sandbox.read("recover.json").replacen('{', "{\"repairs-per-hour\": 0,", 1));
    sandbox.run("recover daemon --config watch.json --data-dir watch").exits(6).does_not_say("is halted");
    sandbox.run(DAEMON).exits(6).says("two coordinators lead in term").says(&format!("n0 at {at} is halted"));
    for leader in [clone, nodes.processes.remove(0)] {
        leader.wait().exits(6).says("halted because two coordinators led in term");
    }
    assert_eq!(sandbox.read("recover/audit.jsonl").matches("is halted").count(), 2);
    until_diagnosed(&sandbox, "n0 was halted after two leaders");
    let log = files(&sandbox, "data-n0/raft/log");
    sandbox.run("coordinator --node-id n0 --data-dir data-n0 --listen 127.0.0.1:0").exits(6).says("halted because");
    assert_eq!(files(&sandbox, "data-n0/raft/log"), log);
    fs::remove_file(sandbox.path("data-n0/halted")).expect("it exists");
    nodes.restart(&sandbox, 0);
    sandbox.run(DAEMON).exits(6).says("two-leaders.txt");
    sandbox.run("recover apply --yes --config recover.json --data-dir recover").exits(6).says("halted");
    assert!(sandbox.read("recover/two-leaders.txt").contains(&at));
}

#[test]
fn damaged_data_is_named_audited_and_kept() {
    let sandbox = Sandbox::new();
    let address = Nodes::start(&sandbox, 1).all();
    configure(&sandbox, &address);
    let identity = sandbox.path("data-n0/raft/identity.json");
    let damaged = vec![0x55; 64];
    fs::write(&identity, &damaged).expect("writable");
    let daemon = sandbox.start("daemon", DAEMON);
    daemon.until_stdout(|text| text.contains("the next attempt is possible") || text.contains("n0 answers"));
    let trail: Vec<Value> =
        sandbox.lines("recover/audit.jsonl").iter().map(|line| line.parse().expect("JSON")).collect();
    assert_eq!(trail.iter().map(|line| &line["step"]).collect::<Vec<_>>(), ["begun", "failed"]);
    assert!(trail[1]["text"].as_str().is_some_and(|text| text.contains("identity.json is damaged")), "{trail:?}");
    assert_eq!(fs::read(identity).expect("it is kept"), damaged);
}

#[test]
fn hung_node_is_not_called_down() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 3);
    configure(&sandbox, &nodes.all());
    until_diagnosed(&sandbox, "HEALTHY");
    nodes.processes[2].signal(Signal::STOP);
    until_diagnosed(&sandbox, "it hangs, or its machine is off or cut off");
    sandbox.run("recover plan --config recover.json").says("no repairs").does_not_say("is down");
}

#[test]
fn daemon_reports_a_flapping_node() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let node = json!({ "name": "n0", "address": nodes.all() });
    sandbox.write("recover.json", json!({ "nodes": [node], "interval": "100ms" }).to_string());
    let daemon = sandbox.start("daemon", DAEMON);
    let flaps = || {
        sandbox.run(&nodes.line("restart --rolling --allow-downtime")).exits(0);
        daemon.stdout().contains("n0 is flapping")
    };
    until(flaps, || daemon.stdout());
}

#[test]
fn wrong_clock_is_named() {
    let dirs = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let Some(library) = dirs.map(|dir| dir.path().join("faketime/libfaketimeMT.so.1")).find(|path| path.exists())
    else {
        assert!(std::env::var_os("CI").is_none(), "CI must not pass without libfaketime");
        return eprintln!("SKIPPED: libfaketime is not installed");
    };
    let sandbox = Sandbox::new();
    let nodes = Nodes::start_with(&sandbox, 3, move |mut command| {
        if command.get_args().any(|word| word == "n1") {
            command.env("LD_PRELOAD", &library).env("FAKETIME", "+1h").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        command
    });
    configure(&sandbox, &nodes.all());
    until_diagnosed(&sandbox, "the clock of n1 differs");
}

/// The last follower still names its dead leader, which must not hold the daemon back.
#[test]
fn daemon_starts_a_lost_majority() {
    let sandbox = Sandbox::new();
    let mut nodes = Nodes::start(&sandbox, 3);
    until(|| sandbox.run(&nodes.line("admin transfer-leader n1")).code == Some(0), || "n1 does not lead".into());
    nodes.processes[0].until_stdout(|text| text.contains("n1 leads"));
    nodes.processes.truncate(1);
    let node = |n| json!({ "name": format!("n{n}"), "address": nodes.address(n), "start": ["touch", "started"] });
    sandbox.write("recover.json", json!({ "nodes": ([0, 1, 2].map(node)), "interval": "100ms" }).to_string());
    let daemon = sandbox.start("daemon", DAEMON);
    until(|| sandbox.path("started").exists(), || daemon.stdout());
    assert!(daemon.stdout().contains("the majority is lost"), "{}", daemon.stdout());
}

#[test]
fn expiring_certificate_is_named() {
    let sandbox = Sandbox::new();
    for line in ["init", "issue n0 --role node --host 127.0.0.1 --days 2", "issue me"] {
        sandbox.run(&format!("certs {line} --dir .")).exits(0);
    }
    let nodes = Nodes::start_with(&sandbox, 1, |mut command| {
        command.args("--tls-ca ca.pem --tls-cert n0.pem --tls-key n0.key".split(' '));
        command
    });
    let report = sandbox.run(&nodes.line("monitor --once --tls-ca ca.pem --tls-cert me.pem --tls-key me.key"));
    report.exits(1).says("the certificate of n0 expires in");
}

#[test]
fn other_version_is_named() {
    let sandbox = Sandbox::new();
    let own = env!("CARGO_PKG_VERSION");
    let other = format!("9{}", &own[1..]);
    let patch = format!("LC_ALL=C sed 's/{}/{other}/g' \"$0\" > other && chmod +x other", own.replace('.', "[.]"));
    assert!(Command::new("sh").args(["-c", &patch, MUSTER]).current_dir(sandbox.path("")).status().unwrap().success());
    let nodes = Nodes::start_with(&sandbox, 2, |command| match command.get_args().any(|word| word == "n1") {
        true => through_shell(&command, "exec ./other"),
        false => command,
    });
    configure(&sandbox, &nodes.all());
    until_diagnosed(&sandbox, &format!("different versions of muster\n    seen    {own} on n0; {other} on n1"));
}

/// Appends the arguments of a command to a script, in which `$0` is its program.
pub(crate) fn through_shell(command: &Command, script: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("{script} \"$@\"")]).arg(command.get_program()).args(command.get_args());
    shell.current_dir(command.get_current_dir().expect("the sandbox")).stdin(Stdio::null()).env_clear();
    shell.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell
}
