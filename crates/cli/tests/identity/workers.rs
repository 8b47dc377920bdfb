//! Names and users of workers.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use rustix::process::Signal;

use super::{Cluster, by_token, sandbox, tls, token};
use crate::support::{Running, Sandbox, until};

fn until_joined(sandbox: &Sandbox, cluster: &Cluster, worker: &Running) {
    until(|| cluster.ask(sandbox, 0, "workers", &by_token("boss")).stdout.contains("w1"), || worker.stderr());
}

#[test]
fn token_cannot_take_a_certified_name() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    token(&sandbox, "robot", "worker");
    let line = |access: String| format!("worker --cluster {} --name w1 --data-dir w1 {access}", cluster.all());
    let free = |by| cluster.ask(&sandbox, 0, "release w1 --free-name", &by_token(by));
    let certified = sandbox.start("w1", &line(tls("w1")));
    until_joined(&sandbox, &cluster, &certified);
    free("boss").says("stop it first");
    certified.signal(Signal::TERM);
    certified.wait().exits(0).says("can read the keys").says("--user NAME");
    sandbox.run(&line(by_token("robot"))).exits(6).says("is reserved");
    free("robot").exits(6);
    free("boss").exits(0).says("is free again");
    free("boss").exits(0).says("was not reserved");
    until_joined(&sandbox, &cluster, &sandbox.start("robot", &line(by_token("robot"))));
}

#[test]
fn secrets_key_needs_another_user() {
    let sandbox = sandbox();
    let cluster = Cluster::start_with(&sandbox, "--secrets-key certs/secrets-key");
    sandbox.write("jobs.txt", "echo once >> ran\n");
    let run = sandbox.start("run", &format!("run --cmds jobs.txt --shell --cluster {} {}", cluster.all(), tls("c1")));
    until(|| cluster.ask(&sandbox, 0, "runs", &tls("c1")).stdout.contains("running"), || run.stderr());
    let line = format!("worker --cluster {} --data-dir w1 {}", cluster.all(), tls("w1"));
    sandbox.run(&line).exits(6).says("can read the keys").says("--allow-shared-user");
    assert!(!sandbox.path("ran").exists());
    let _worker = sandbox.start("w1", &format!("{line} --allow-shared-user"));
    run.wait().exits(0);
    assert_eq!(sandbox.lines("ran"), ["once"]);
}

#[test]
fn task_of_another_user_reads_no_keys() {
    let sandbox = sandbox();
    sandbox.run("worker --user root").exits(2).says("this user is root");
    sandbox.run("worker --user no-such-user").exits(2).says("no such user");
    if !rustix::process::geteuid().is_root() {
        sandbox.run("worker --user nobody").exits(2).says("start the worker as root");
        return;
    }
    let cluster = Cluster::start_with(&sandbox, "--secrets-key certs/secrets-key");
    fs::create_dir(sandbox.path("open")).expect("writable");
    for (dir, mode) in [(".", 0o755), ("open", 0o777)] {
        fs::set_permissions(sandbox.path(dir), PermissionsExt::from_mode(mode)).expect("our own directory");
    }
    // The build directory may be closed to other users.
    let (built, program) = (env!("CARGO_BIN_EXE_muster"), sandbox.path("muster"));
    fs::hard_link(built, &program).or_else(|_| fs::copy(built, &program).map(drop)).expect("writable");
    let line = format!("worker --cluster {} --user nobody --data-dir open/w1 {}", cluster.all(), tls("w1"));
    let mut command = Command::new(program);
    command.args(line.split(' ')).current_dir(sandbox.path(".")).env_clear();
    let worker = sandbox.start_command("w1", command);
    until_joined(&sandbox, &cluster, &worker);
    let memory = format!("/proc/{}/environ", worker.pid());
    let closed = [
        "certs/n1.key",
        "certs/ca.key",
        "certs/secrets-key",
        "certs/w1.key",
        "tokens.json",
        "boss.token",
        "n1/.gitignore",
        &memory,
    ];
    let mut jobs = closed.map(|file| format!("cat {file} 2>&1 | grep 'Permission denied'\n")).concat();
    jobs.push_str("test \"$(id)\" = \"$(id nobody)\"\n");
    sandbox.write("jobs.txt", jobs);
    cluster.ask(&sandbox, 0, "run --cmds jobs.txt --shell", &tls("c1")).exits(0).says("9 passed");
    worker.signal(Signal::TERM);
    worker.wait().exits(0).does_not_say("can read the keys");
}
