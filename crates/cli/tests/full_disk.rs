//! Fills a disk in the middle of a run. If it is the hosting process's disk, the run must stop with a clear message and
//! lose no acknowledged result. With free space, the run must continue. If it is a worker's disk, other workers must do
//! its work. The tests mount a small tmpfs, which needs root.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, published, until};

/// A small file system that is unmounted at the end of the test.
struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Returns `None` and prints a clear message if no file system can be mounted.
    #[expect(clippy::print_stderr, reason = "a skipped test says so")]
    fn mount(at: PathBuf) -> Option<Self> {
        std::fs::create_dir(&at).expect("writable");
        let mount = Command::new("mount").args(["-t", "tmpfs", "-o", "size=4m", "tmpfs"]).arg(&at).output();
        let mounted = mount.is_ok_and(|done| done.status.success());
        if !mounted {
            assert!(std::env::var_os("CI").is_none(), "CI must not pass without a full disk");
            eprintln!("SKIPPED: a tmpfs cannot be mounted here; only root can");
        }
        mounted.then_some(Self(at))
    }

    /// Fills all remaining space.
    fn fill(&self) {
        let mut file = std::fs::File::create(self.0.join("ballast")).expect("writable");
        while std::io::Write::write_all(&mut file, &[1; 4096]).is_ok() {}
    }

    fn make_room(&self) {
        std::fs::remove_file(self.0.join("ballast")).expect("it is there");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because files may still be open after a failed test.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[test]
fn full_disk_run_resumes_with_space() {
    let sandbox = Sandbox::new();
    let Some(disk) = SmallDisk::mount(sandbox.path("disk")) else { return };
    let first = "first\tsh -c 'echo first >> effects; test -e open || read x < gate'\n".to_owned();
    let more: String = (0..400).map(|n| format!("t{n}\tsh -c 'echo t{n} >> effects'\n")).collect();
    sandbox.write("jobs.txt", first + &more);
    sandbox.fifo("gate");
    let muster = sandbox.start("run", "run --cmds jobs.txt --slots 1 --run-id r --data-dir disk/data");
    until(|| !sandbox.lines("effects").is_empty(), || muster.stdout() + &muster.stderr());
    disk.fill();
    sandbox.write("open", "");
    sandbox.release("gate");
    let done = muster.wait().exits(6);
    done.says("No space left on device").says("disk/data").says("muster attach r --data-dir disk/data");

    let passed = || -> BTreeSet<String> {
        let rows = sandbox.json("tasks r --result passed --output json --data-dir disk/data");
        rows.iter().map(|row| row["name"].to_string()).collect()
    };
    let acknowledged = passed();
    assert!(acknowledged.len() < 401, "it stopped before the end");
    disk.make_room();
    sandbox.run("attach r --data-dir disk/data").exits(0).says("401 selected = 401 passed");
    assert!(passed().is_superset(&acknowledged));
    let effects = sandbox.lines("effects");
    assert!(effects.len() <= 401 + 1, "at most what was running ran again: {} effects", effects.len());
    assert!(Path::new(&sandbox.path("disk/data/format")).exists());
}

#[test]
fn full_worker_disk_fails_no_test() {
    let sandbox = Sandbox::new();
    let Some(disk) = SmallDisk::mount(sandbox.path("data-w1")) else { return };
    let nodes = Nodes::start(&sandbox, 3);
    let _workers = ["w1", "w2", "w3", "w4"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    // Each task fails if it cannot write its last line.
    let wait = "until test -e open; do sleep 0.01; done";
    let line = |n: usize| format!("task-{n}\tsh -c 'echo {n} >> effects; {wait}; echo well'\n");
    sandbox.write("jobs.txt", (0..40).map(line).collect::<String>());
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| sandbox.lines("effects").len() == 4, || run.stdout() + &run.stderr());
    disk.fill();
    sandbox.write("open", "");
    run.wait().exits(0).says("40 selected = 40 passed");
    let failed = only_the_first_worker_failed(&sandbox, &nodes);
    assert!(failed > 0, "w1 had room for what it was told");
}

/// Checks that every task passed in the end, and that only attempts on w1 failed before, without blame for a test.
/// Returns the number of failed attempts.
fn only_the_first_worker_failed(sandbox: &Sandbox, nodes: &Nodes) -> usize {
    let mut failed = 0;
    for task in sandbox.json(&nodes.line("tasks r --output json")).iter().filter(|row| row["type"] == "task") {
        let attempts = task["attempts"].as_array().expect("a list");
        let (last, before) = attempts.split_last().expect("it ran");
        assert_eq!(last["outcome"], "passed", "{task}");
        assert!(before.iter().all(|attempt| attempt["worker"] == "w1" && attempt["outcome"] == "env"), "{task}");
        failed += before.len();
    }
    failed
}

#[test]
fn package_passes_despite_full_disk() {
    let sandbox = Sandbox::new();
    let Some(disk) = SmallDisk::mount(sandbox.path("data-w1")) else { return };
    let Some(suite) = published::unpack(&sandbox) else { return };
    let nodes = Nodes::start(&sandbox, 3);
    let _workers = ["w1", "w2", "w3", "w4"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    let run = sandbox.start("run", &nodes.line(&format!("{suite} --run-id r")));
    until(|| sandbox.lines("waiting").len() == 4, || run.stdout() + &run.stderr());
    disk.fill();
    published::open_but(&sandbox, &[]);
    run.wait().exits(0).does_not_say("FAILED");
    only_the_first_worker_failed(&sandbox, &nodes);
    assert!(sandbox.lines("effects").len() > published::TESTS_MIN, "no suite: {:?}", sandbox.lines("effects"));
}
