//! Helpers for tests of dialects. Scripts replace the programs, and the messages to the keeper are collected.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use muster_frameworks::runner_protocol::{Item, KeeperMessage, Program, frame};
use serde_json::Value;

use crate::runner::{Runner, with_keeper};

/// Result of a script.
pub(crate) struct Transcript {
    /// Messages that were sent, one per line.
    pub(crate) said: Vec<String>,
    /// The output of each test.
    pub(crate) outputs: Vec<String>,
}

/// Lets `execute` run `script` as a program with these tests. Their tokens count from 1.
pub(crate) fn run_script(
    script: &str,
    names: &[&str],
    execute: impl FnOnce(&mut Runner, &Program, Vec<Item>) -> io::Result<()>,
) -> Transcript {
    let (mut runner, dir, keeper) = with_keeper();
    let keeper = std::thread::spawn(|| listen(keeper));
    let path = dir.path().join("program");
    // Another process writes the file. Otherwise a process forked here could still have it open, and it could not be
    // executed.
    let mut writer = Command::new("sh");
    writer.args(["-c", "cat > \"$0\"; chmod +x \"$0\""]).arg(&path).stdin(Stdio::piped());
    let mut writer = writer.spawn().expect("a shell");
    let text = format!("#!/bin/sh\n{script}");
    writer.stdin.take().expect("piped").write_all(text.as_bytes()).expect("it reads");
    assert!(writer.wait().expect("our own child").success());
    let argv = vec![path.to_str().expect("text").to_owned()];
    let cwd = dir.path().to_str().expect("text").to_owned();
    let program = Program { argv, cwd, ..Program::default() };
    let output_of = |token: u64| dir.path().join(format!("output{token}")).to_str().expect("text").to_owned();
    let item = |(name, token): (&&str, u64)| Item {
        token,
        item: format!("p {name}"),
        output: output_of(token),
        ..Item::default()
    };
    execute(&mut runner, &program, names.iter().zip(1..).map(item).collect()).expect("the keeper is there");
    runner.flush().expect("the keeper is there");
    drop(runner);
    let said = keeper.join().expect("no panic");
    let read = |(_, token)| std::fs::read_to_string(output_of(token)).unwrap_or_default();
    Transcript { said, outputs: names.iter().zip(1..).map(read).collect() }
}

/// Returns the messages about tests, and answers those about the death of a program.
fn listen(mut keeper: UnixStream) -> Vec<String> {
    let (mut said, mut prefix) = (Vec::new(), [0; frame::LENGTH_BYTES]);
    while keeper.read_exact(&mut prefix).is_ok() {
        let mut bytes = vec![0; frame::length(prefix).expect("a length")];
        keeper.read_exact(&mut bytes).expect("readable");
        let message: Value = serde_json::from_slice(&bytes).expect("JSON");
        if message["type"] == "died" {
            let mut answer = Vec::new();
            frame::put(&mut answer, &KeeperMessage::Noted {}).expect("short");
            keeper.write_all(&answer).expect("the runner waits");
            continue;
        }
        let text = |key: &str| message[key].as_str().unwrap_or_default().to_owned();
        let more = if message["more"] == true { " (more)" } else { "" };
        let line = format!("{} {} {} {}", text("type"), message["token"], text("outcome"), text("message"));
        said.push(line.trim().to_owned() + more);
    }
    said
}
