//! Tests `muster doctor` before and after coordinators run.

use std::net::TcpListener;

use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox};

/// Returns the verdicts of the checks with this name.
fn verdicts(done: &Done, name: &str) -> Vec<serde_json::Value> {
    let checks = done.stdout.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
    checks.filter(|check| check["name"] == name).map(|check| check["verdict"].clone()).collect()
}

fn doctor(sandbox: &Sandbox, settings: &str) -> Done {
    sandbox.write("node.toml", format!("node-id = 'n0'\ndata-dir = 'data/n0'\n{settings}"));
    sandbox.run("doctor --config node.toml --output json")
}

#[test]
fn doctor_reaches_peers_and_sees_shared_user() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 2);
    let _worker = nodes.worker(&sandbox, "w", "--slots 1");
    let settings = format!("listen = '{}'\nenable-redundancy = true\npeers = ['{}']", nodes.address(0), nodes.all());
    let done = doctor(&sandbox, &settings).does_not_say("\"failed\"").says("agrees within 3 s");
    assert_eq!(verdicts(&done, "users"), ["warning"]);
    done.says(&format!("a coordinator answers at {}", nodes.address(0)))
        .says(&format!("a round trip to {}", nodes.address(1)));
}

#[test]
fn doctor_cannot_check_a_stopped_peer() {
    let sandbox = Sandbox::new();
    let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let peer = closed.local_addr().expect("bound");
    let done = doctor(&sandbox, &format!("listen = '127.0.0.1:0'\nenable-redundancy = true\npeers = ['{peer}']"));
    assert_eq!([verdicts(&done, "port"), verdicts(&done, "peer")], [["ok"], ["unknown"]]);
    done.exits(3);
    assert!(!sandbox.path("data").exists());
}

#[test]
fn doctor_fails_on_taken_port_and_bad_directory() {
    let sandbox = Sandbox::new();
    let other = TcpListener::bind("127.0.0.1:0").expect("a free port");
    sandbox.write("data", "a file");
    let done = doctor(&sandbox, &format!("listen = '{}'", other.local_addr().expect("bound"))).exits(1);
    assert_eq!([verdicts(&done, "port"), verdicts(&done, "fsync")], [["failed"], ["failed"]]);
}

#[test]
fn doctor_judges_certificates() {
    let sandbox = Sandbox::new();
    sandbox.run("certs init --dir certs").exits(0);
    for (dir, options, check, verdict) in [
        ("good", "--role node --host 127.0.0.1", "certificate", "ok"),
        ("short", "--role node --host 127.0.0.1 --days 3", "certificate", "warning"),
        ("host", "--role node --host 127.0.0.2", "certificate", "failed"),
        ("role", "--role client", "settings", "failed"),
    ] {
        sandbox.run(&format!("certs issue n0 {options} --dir certs --out {dir}")).exits(0);
        let files = format!("tls-ca = 'certs/ca.pem'\ntls-cert = '{dir}/n0.pem'\ntls-key = '{dir}/n0.key'");
        let done = doctor(&sandbox, &format!("listen = '127.0.0.1:0'\n{files}"));
        assert_eq!(verdicts(&done, check), [verdict], "{done:?}");
    }
}
