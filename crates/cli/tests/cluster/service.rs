//! Tests coordinators and workers as services: sd_notify, SIGHUP, and JSON logs.

use std::os::unix::net::UnixDatagram;

use rustix::process::Signal;

use crate::support::nodes::Nodes;
use crate::support::{Done, PATIENCE, Sandbox, until};

fn wait_for(manager: &UnixDatagram, message: &str) {
    let mut buffer = [0; 4_096];
    let arrives = || {
        let size = manager.recv(&mut buffer).expect(message);
        buffer[..size].starts_with(message.as_bytes())
    };
    until(arrives, || format!("no {message}"));
}

fn assert_only_json(done: &Done) {
    assert!(done.stdout.is_empty() && !done.stderr.is_empty(), "{done:?}");
    for line in done.stderr.lines() {
        let event: serde_json::Value = serde_json::from_str(line).expect(line);
        assert!(["timestamp", "level", "target", "message"].iter().all(|key| event[key].is_string()), "{line}");
    }
}

#[test]
fn services_notify_and_survive_sighup() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    for (name, line) in [("c", "coordinator --node-id c --listen 127.0.0.1:0"), ("w", &nodes.line("worker --slots 1"))]
    {
        let manager = UnixDatagram::bind(sandbox.path(name)).expect("a socket");
        manager.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        // The watchdog applies only to the process that WATCHDOG_PID names.
        let mut command = std::process::Command::new("/bin/sh");
        command.args(["-c", &format!("WATCHDOG_PID=$$ exec \"$0\" {line} --log-format json"), crate::support::MUSTER]);
        command.current_dir(sandbox.path("")).stdin(std::process::Stdio::null()).env_clear();
        command.env("HOME", sandbox.path("")).env("NOTIFY_SOCKET", sandbox.path(name)).env("WATCHDOG_USEC", "1500000");
        let service = sandbox.start_command(name, command);
        ["STATUS=", "READY=1", "WATCHDOG=1"].into_iter().for_each(|message| wait_for(&manager, message));
        service.signal(Signal::HUP);
        wait_for(&manager, "WATCHDOG=1");
        until(|| service.stderr().contains("reload"), || service.stderr());
        service.signal(Signal::TERM);
        wait_for(&manager, "STOPPING=1");
        assert_only_json(&service.wait().exits(0));
    }
}

#[test]
fn sighup_applies_level_and_keeps_bad_file_out() {
    let sandbox = Sandbox::new();
    let write = |more: &str| sandbox.write("node.toml", format!("node-id = 'n'\nlisten = '127.0.0.1:0'\n{more}"));
    write("");
    let node = sandbox.start("n", "coordinator --config node.toml");
    node.until_stdout(|said| said.contains("this node leads"));
    let logs = |text: &str| until(|| node.stderr().contains(text), || node.stderr());
    write("log-level = 'loud'");
    node.signal(Signal::HUP);
    logs("cannot reload: --config");
    write("log-level = 'info'\nworker-timeout = '20s'");
    node.signal(Signal::HUP);
    logs("restart to change worker-timeout\n");
    let said = node.stdout();
    let address = said.split(' ').find(|word| word.starts_with("127.")).expect("an address");
    sandbox.run(&format!("admin snapshot --cluster {address}")).exits(0);
    logs("cluster change requested");
}

#[test]
fn fatal_error_is_a_json_line() {
    let done = Sandbox::new().run("worker --log-format json --log-level off");
    assert_only_json(&done.exits(2).says("no coordinators given"));
}
