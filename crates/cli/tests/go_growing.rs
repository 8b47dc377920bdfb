//! Tests Go packages that run while other packages are still being built. A script replaces Go and builds when the test
//! tells it to.

use std::path::PathBuf;

use crate::support::{Running, Sandbox, until};
use rustix::process::Signal;

/// Script that replaces `go`. It runs each package's program as `-exec` says, and waits between the two packages until
/// the test continues it.
const GO: &str = r#"#!/bin/sh
case $1 in env) echo go1.19; exit 0;; esac
while [ "$1" != -exec ]; do shift; done
build() { (cd "$1" && eval "$2 '$PWD/program' -test.paniconexit0"); }
trap 'echo ended >> effects; exit 1' INT
build a "$2" || exit 1
# What waits for a gate cannot be interrupted: whoever opens it knows nothing of signals.
until [ -e go-on ]; do sleep 0.02; done
build b "$2" || exit 1
[ ! -e broken ] || { echo 'FAIL	example.com/c [build failed]'; exit 1; }
"#;
/// Script that replaces a test program. It has one test, which records that it has run.
const PROGRAM: &str = r#"#!/bin/sh
name=Test$(basename "$PWD" | tr ab AB)
case $* in *-test.list*) test -n "$INHERITED" && echo $name; exit 0;; esac
echo "$name" >> ../effects
echo "=== RUN   $name"; echo "--- PASS: $name (0.00s)"; echo PASS
"#;

fn project() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("go.mod", "module example.com/m\n\ngo 1.19\n");
    for (path, text) in [("bin/go", GO), ("a/program", PROGRAM), ("b/program", PROGRAM)] {
        let path: PathBuf = sandbox.path(path);
        std::fs::create_dir_all(path.parent().expect("inside")).expect("writable");
        // Another process writes the file. Otherwise a process forked from this one could hold the file open, and the
        // file could not be executed.
        let mut writer = std::process::Command::new("sh");
        writer.args(["-c", "printf %s \"$1\" > \"$0\"; chmod +x \"$0\""]).arg(&path).arg(text);
        assert!(writer.status().expect("a shell").success());
    }
    sandbox
}

fn start(sandbox: &Sandbox, name: &str, line: &str) -> Running {
    let mut command = sandbox.muster(line.split_whitespace());
    let path = std::env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{}:{path}", sandbox.path("bin").display()));
    command.env("INHERITED", "planted");
    sandbox.start_command(name, command)
}

/// Starts a run and waits until the first package has run. The second one is not built yet.
fn run(sandbox: &Sandbox) -> Running {
    let muster = start(sandbox, "run", "run --framework go --run-id r --slots 2");
    let ran = || sandbox.lines("effects").contains(&"TestA".to_owned());
    until(ran, || muster.stdout() + &muster.stderr());
    muster
}

#[test]
fn tests_run_during_next_build() {
    let sandbox = project();
    let muster = run(&sandbox);
    sandbox.write("go-on", "");
    muster.wait().exits(0).says("2 selected = 2 passed").says("2 tests of 2 packages");
    sandbox.run("attach r").exits(0);
}

#[test]
fn late_build_failure_is_incomplete() {
    let sandbox = project();
    sandbox.write("broken", "");
    let muster = run(&sandbox);
    sandbox.write("go-on", "");
    muster.wait().exits(5).says("2 selected = 2 passed").says("example.com/c [build failed]").says("could not build");
    sandbox.run("attach r").exits(3).says("INCOMPLETE");
}

#[test]
fn interrupt_during_build_cancels_run() {
    let sandbox = project();
    let muster = run(&sandbox);
    muster.signal(Signal::INT);
    muster.wait().exits(130).says("1 selected = 1 passed").says("interrupted").does_not_say("could not build");
    assert_eq!(sandbox.lines("effects"), ["TestA", "ended"]);
}

#[test]
fn remote_cancel_during_build_ends_go() {
    let sandbox = project();
    let muster = run(&sandbox);
    sandbox.run("cancel r").exits(0);
    muster.wait().exits(130).says("cancelled on request").does_not_say("could not build");
    assert_eq!(sandbox.lines("effects"), ["TestA", "ended"]);
}

#[test]
fn run_cancelled_during_build_is_shown_again() {
    let sandbox = project();
    let muster = run(&sandbox);
    sandbox.run("cancel r").exits(0);
    muster.wait().exits(130);
    sandbox.write("go-on", "");
    start(&sandbox, "again", "run --framework go --run-id r --slots 2").wait().exits(130).says("1 selected");
}

#[test]
fn run_killed_during_build_resumes() {
    let sandbox = project();
    let muster = run(&sandbox);
    until(|| muster.stdout().contains("passed") || !finished(&sandbox).is_empty(), || muster.stdout());
    muster.kill();
    let found = std::process::Command::new("grep").args(["-rl", "planted"]).arg(sandbox.path(".local")).output();
    assert_eq!(found.expect("grep is installed").status.code(), Some(1), "the environment is in a file");
    sandbox.write("go-on", "");
    start(&sandbox, "again", "run --framework go --run-id r --slots 2").wait().exits(0).says("2 selected = 2 passed");
    let effects = sandbox.lines("effects");
    assert_eq!(effects.iter().filter(|line| *line == "TestA").count(), 1, "{effects:?}");
}

fn finished(sandbox: &Sandbox) -> Vec<serde_json::Value> {
    sandbox.json("tasks r --state ended --output json")
}

#[test]
fn later_packages_get_the_needs() {
    let sandbox = project();
    sandbox.write("go-on", "");
    // The second command lists all tests at once, and compares them with those of the run.
    for name in ["first", "second"] {
        start(&sandbox, name, "run --framework go --run-id r --needs os=linux").wait().exits(0).says("2 passed");
    }
}
