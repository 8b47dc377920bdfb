//! Backups in a real S3 server on this machine, over TLS. Needs rclone with `serve s3`.

use std::fs;
use std::io::Read;
use std::net::TcpStream;
use std::process::Command;

use muster_backup::limits::S3_PART_BYTES;

use super::backups::{free_address, start_project};
use crate::support::nodes::Nodes;
use crate::support::{Running, Sandbox, until};

#[expect(clippy::print_stderr, reason = "a skipped test says so")]
fn server(sandbox: &Sandbox, address: &str) -> Option<Running> {
    let help = Command::new("rclone").args(["serve", "s3", "--help"]).output();
    if !help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("--auth-key")) {
        assert!(std::env::var_os("CI").is_none(), "CI must not pass without an S3 server");
        eprintln!("SKIPPED: rclone with `serve s3` is not installed");
        return None;
    }
    sandbox.run("certs init --dir certs").exits(0);
    sandbox.run("certs issue s3 --role node --dir certs --host 127.0.0.1").exits(0);
    fs::create_dir_all(sandbox.path("s3/bucket")).expect("writable");
    let line =
        format!("serve s3 s3 --addr {address} --auth-key tester,sesame-123 --cert certs/s3.pem --key certs/s3.key");
    let mut command = Command::new("rclone");
    command.args(line.split(' ')).current_dir(sandbox.path("")).env("HOME", sandbox.path(""));
    let server = sandbox.start_command("s3", command);
    until(|| TcpStream::connect(address).is_ok(), || server.stderr());
    Some(server)
}

#[test]
fn bucket_keeps_backups_and_explains_refusals() {
    let (sandbox, address) = (Sandbox::new(), free_address());
    let Some(server) = server(&sandbox, &address) else { return };
    sandbox.write("credentials", "[default]\naws_access_key_id = tester\naws_secret_access_key = sesame-123\n");
    let with_s3 = move |mut command: Command| {
        command.env("AWS_ENDPOINT_URL", format!("https://{address}")).env("AWS_CA_BUNDLE", "certs/ca.pem");
        command.env("AWS_SHARED_CREDENTIALS_FILE", "credentials").env("MUSTER_BACKUP_STORE", "s3://bucket/auto");
        command
    };
    let nodes = Nodes::start_with(&sandbox, 1, with_s3.clone());
    let run = |line: &str, variables: &[(&str, &str)]| {
        let mut command = with_s3(sandbox.muster(line.split(' ')));
        command.envs(variables.iter().copied());
        sandbox.start_command("client", command).wait().does_not_say("sesame").does_not_say("X-Amz")
    };
    run(&nodes.line("backup schedule --every 1h --keep 1"), &[]).exits(0).says("s3://bucket/auto/muster-");
    let create = nodes.line("backup create s3://bucket/ci --keep 1");
    run(&create, &[]).exits(0);

    let mut two_parts = vec![0; S3_PART_BYTES + 1_000];
    fs::File::open("/dev/urandom").and_then(|mut random| random.read_exact(&mut two_parts)).expect("readable");
    sandbox.write("project/large", two_parts);
    let _live = start_project(&sandbox, &nodes, "true\n");
    run(&create, &[]).exits(0).says("removed   s3://bucket/ci/");
    assert_eq!(run("backup list s3://bucket/ci", &[]).exits(0).says("16.0 MiB").stdout.lines().count(), 2);
    run("backup restore s3://bucket/ci --data-dir new --node-id n --advertise 127.0.0.1:1 --cancel-runs", &[]).exits(0);
    sandbox.run("runs --data-dir new").exits(0).says("cancelled");

    let wrong = [("AWS_ACCESS_KEY_ID", "tester"), ("AWS_SECRET_ACCESS_KEY", "sesame-456")];
    run(&create, &wrong).exits(6).says("check the credentials");
    run(&create, &[("AWS_SHARED_CREDENTIALS_FILE", "")]).exits(2).says("no credentials");
    run(&create, &[("AWS_ENDPOINT_URL", "")]).exits(2).says("AWS_ENDPOINT_URL is not set");
    sandbox.run("certs init --dir other").exits(0);
    run(&create, &[("AWS_CA_BUNDLE", "other/ca.pem")]).exits(6).says("certificate");
    run("backup list s3://absent", &[]).exits(6).says("create the bucket");
    server.kill();
    run("backup verify s3://bucket/ci", &[]).exits(6).says("check AWS_ENDPOINT_URL");
}
