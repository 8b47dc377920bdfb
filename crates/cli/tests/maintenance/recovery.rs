//! Faults that `muster recover` must tell apart.

use std::fs;
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::backups::free_address;
use crate::support::nodes::Nodes;
use crate::support::{MUSTER, Sandbox, until};

const DAEMON: &str = "recover daemon --config recover.json --data-dir recover";

fn configure(sandbox: &Sandbox, addresses: &str) {
    let node = |(n, address): (usize, &str)| {
        let line = format!("coordinator --node-id n{n} --data-dir data-n{n} --listen {address}");
        let start: Vec<_> = [MUSTER].into_iter().chain(line.split(' ')).collect();
        json!({ "name": format!("n{n}"), "address": address, "start": start })
    };
    let nodes: Vec<Value> = addresses.split(',').enumerate().map(node).collect();
    sandbox.write("recover.json", json!({ "nodes": nodes, "interval": "100ms" }).to_string());
}

fn until_diagnosed(sandbox: &Sandbox, text: &str) {
    let diagnosis = || sandbox.run("recover plan --config recover.json").stdout;
    until(|| diagnosis().contains(text), diagnosis);
}

#[test]
fn two_leaders_halt_the_daemon_for_good() {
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
    sandbox.run(DAEMON).exits(6).says("two coordinators lead in term").says("halted");
    clone.kill();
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
