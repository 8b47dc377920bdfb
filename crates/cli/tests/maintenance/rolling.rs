//! Upgrades and rolling restarts.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};

use futures::future::join_all;
use muster_client::{Access, Client};
use rustix::process::Signal;

use crate::support::nodes::Nodes;
use crate::support::{MUSTER, PATIENCE, Running, Sandbox, until};

/// Returns the same command with the sandbox's `muster` as its program.
fn installed(command: Command) -> Command {
    let dir = command.get_current_dir().expect("the sandbox");
    let mut linked = Command::new(dir.join("muster"));
    linked.args(command.get_args()).current_dir(dir).stdin(Stdio::null()).env_clear();
    linked.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    linked
}

fn install(sandbox: &Sandbox, program: &str) {
    symlink(program, sandbox.path("link")).expect("writable");
    fs::rename(sandbox.path("link"), sandbox.path("muster")).expect("writable");
}

/// Another process writes the file, because a child of a parallel test could inherit it while it is open for writing.
fn install_copy(sandbox: &Sandbox, from: &str) {
    assert!(Command::new("cp").args([from, "new"]).current_dir(sandbox.path("")).status().expect("cp runs").success());
    fs::set_permissions(sandbox.path("new"), fs::Permissions::from_mode(0o755)).expect("our own file");
    install(sandbox, "new");
}

fn install_script(sandbox: &Sandbox, script: &str) {
    sandbox.write("script", format!("#!/bin/sh\n{script}\n"));
    install_copy(sandbox, "script");
}

fn cluster(count: usize) -> (Sandbox, Nodes) {
    let sandbox = Sandbox::new();
    install(&sandbox, MUSTER);
    let nodes = Nodes::start_with(&sandbox, count, installed);
    (sandbox, nodes)
}

fn worker(sandbox: &Sandbox, nodes: &Nodes, name: &str) -> Running {
    let line = nodes.line(&format!("worker --name {name} --data-dir {name} --slots 2 --drain-timeout 1m"));
    let worker = sandbox.start_command(name, installed(sandbox.muster(line.split(' '))));
    until(|| nodes.workers(sandbox).iter().any(|known| known == name), || worker.stderr());
    worker
}

fn starts(nodes: &Nodes) -> usize {
    nodes.processes.iter().map(|node| node.stdout().matches(" listens on ").count()).sum()
}

#[test]
fn upgrade_fails_no_request_and_repeats_no_task() {
    const TASKS: usize = 500;
    let (sandbox, nodes) = cluster(3);
    let workers = ["w1", "w2"].map(|name| worker(&sandbox, &nodes, name));
    let jobs: String = (0..TASKS).map(|n| format!("echo {n} >> effects; test -e fast || sleep 0.5\n")).collect();
    sandbox.write("jobs.txt", jobs);
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --shell"));
    install_copy(&sandbox, MUSTER);
    sandbox.run(&nodes.line("upgrade --dry-run")).exits(0).says("5 planned");
    assert_eq!(starts(&nodes), 3);

    let upgrade = sandbox.start("upgrade", &format!("upgrade --cluster {}", nodes.address(0)));
    let mut weight = 0;
    let has_ended = || {
        weight = weight % 9 + 1;
        sandbox.run(&nodes.line("runs")).exits(0);
        sandbox.run(&nodes.line(&format!("tenants set other --weight {weight}"))).exits(0);
        upgrade.stdout().contains("done") || !upgrade.stderr().is_empty()
    };
    until(has_ended, || upgrade.stdout());
    let report = upgrade.wait().exits(0).says("5 restarted").stdout;
    assert!((0..3).all(|n| !report.contains(&format!("n{n} handed over: n{n} "))), "{report}");
    // A busy machine can elect a restarted node by itself, and then there is no hand-over.
    assert!(
        report.split("handed over").next().is_some_and(|before| before.matches("restarted").count() >= 2),
        "{report}"
    );
    assert!(sandbox.lines("effects").len() < TASKS, "the run ended before the upgrade");
    for process in nodes.processes.iter().chain(&workers) {
        assert!(fs::read_link(format!("/proc/{}/exe", process.pid())).expect("it lives").ends_with("new"));
    }
    sandbox.write("fast", "");
    run.wait().exits(0).says("500 passed");
    let effects = sandbox.lines("effects");
    assert_eq!((effects.len(), effects.iter().collect::<BTreeSet<_>>().len()), (TASKS, TASKS));
    sandbox.run(&nodes.line("upgrade")).exits(0).says("5 unchanged");
}

#[test]
fn bad_program_costs_one_node_at_most() {
    let (sandbox, nodes) = cluster(3);
    for (script, why) in [
        ("echo unknown key >&2; exit 2", "unknown key"),
        ("echo hello", "does not answer like muster"),
        ("echo ready 0.0.1 0", "it reads format 0"),
        ("echo ready 9.$3 99", "different versions are installed"),
    ] {
        install_script(&sandbox, script);
        sandbox.run(&nodes.line("upgrade")).exits(1).says(why).says("0 restarted");
    }
    install_script(&sandbox, "case \"$*\" in *--preflight) echo ready 9.0.0 99;; *) echo crash >> crashes;; esac");
    for _ in 0..2 {
        sandbox.run(&nodes.line("upgrade --timeout 5s")).exits(1).says("is down");
    }
    assert_eq!(sandbox.lines("crashes").len(), 1);
    sandbox.run(&nodes.line("runs")).exits(0);
}

#[test]
fn restart_checks_the_settings_first() {
    let sandbox = Sandbox::new();
    sandbox.write("node.toml", "");
    let nodes = Nodes::start_with(&sandbox, 1, |mut command| {
        command.args(["--config", "node.toml"]);
        command
    });
    sandbox.run(&nodes.line("restart --rolling")).exits(2).says("--allow-downtime");
    let restart = nodes.line("restart --rolling --allow-downtime");
    sandbox.write("node.toml", "worker-timeut = \"30s\"");
    sandbox.run(&restart).exits(1).says("n0 keeps running").says("worker-timeut");
    sandbox.write("node.toml", "worker-timeout = \"30s\"");
    sandbox.run(&restart).exits(0).says("1 restarted");
    sandbox.run(&nodes.line("status")).exits(0).says("lost after 30");
}

#[test]
fn own_command_must_really_restart() {
    let (sandbox, mut nodes) = cluster(1);
    let upgrade = nodes.line("upgrade --allow-downtime");
    sandbox.run(&format!("{upgrade} -- true")).exits(2).says("{node}");
    sandbox.run(&format!("{upgrade} -- false {{node}}")).exits(1).says("cannot restart n0");
    sandbox.run(&format!("{upgrade} --timeout 2s -- true {{node}}")).exits(1).says("n0 has not restarted");
    let upgrade = sandbox.start("upgrade", &format!("{upgrade} -- touch {{node}}@{{host}}"));
    until(|| sandbox.path("n0@127.0.0.1").exists(), || upgrade.stderr());
    nodes.processes.remove(0).kill();
    nodes.restart(&sandbox, 0);
    upgrade.wait().exits(0).says("1 restarted");
}

#[test]
fn sigterm_overrides_a_waiting_restart() {
    let (sandbox, nodes) = cluster(1);
    let worker = worker(&sandbox, &nodes, "w");
    sandbox.fifo("gate");
    sandbox.write("jobs.txt", "echo once >> effects; cat gate\n");
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --shell"));
    until(|| sandbox.path("effects").exists(), || run.stdout());
    for _ in 0..2 {
        sandbox
            .run(&nodes.line("restart --rolling --only workers --drain-timeout 1s"))
            .exits(1)
            .says("still runs tasks");
    }
    worker.signal(Signal::TERM);
    until(|| worker.stderr().contains("stopping:"), || worker.stderr());
    sandbox.release("gate");
    run.wait().exits(0);
    worker.wait().exits(0);
    assert_eq!(sandbox.lines("effects"), ["once"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_at_once_leave_a_majority() {
    let (sandbox, nodes) = cluster(3);
    until(|| sandbox.run(&nodes.line("monitor --once")).code == Some(0), || "not healthy".into());
    // A node that accepts its order never returns.
    install_script(&sandbox, "echo ready 9.0.0 99");
    let order = async |n: usize| {
        let client = Client::connect_tcp(nodes.address(n), &Access::default()).await.expect("it listens");
        client.restart_node(&format!("n{n}"), false).await.expect("it answers").refusal
    };
    let mut refusals = join_all((0..3).map(&order)).await;
    for (n, refusal) in refusals.iter_mut().enumerate().filter(|(_, refusal)| !refusal.is_empty()) {
        *refusal = order(n).await;
    }
    assert_eq!(refusals.iter().filter(|why| why.contains("no majority would remain")).count(), 2, "{refusals:?}");
    sandbox.run(&nodes.line("tenants set other --weight 2")).exits(0);
}

#[test]
fn restart_extends_the_watchdog_until_ready() {
    let sandbox = Sandbox::new();
    let socket = sandbox.path("manager");
    let manager = UnixDatagram::bind(&socket).expect("a socket");
    manager.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let nodes = Nodes::start_with(&sandbox, 1, move |mut command| {
        command.env("NOTIFY_SOCKET", &socket).env("WATCHDOG_USEC", "30000000");
        command
    });
    let restart = sandbox.start("restart", &nodes.line("restart --rolling --allow-downtime"));
    let mut buffer = [0; 4_096];
    for message in ["READY=1", "WATCHDOG_USEC=600000000", "WATCHDOG_USEC=30000000", "READY=1"] {
        let arrives = || manager.recv(&mut buffer).is_ok_and(|size| buffer[..size].trim_ascii() == message.as_bytes());
        until(arrives, || format!("no {message}"));
    }
    restart.wait().exits(0);
}
