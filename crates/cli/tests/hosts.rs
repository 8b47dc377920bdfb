//! Tests machines that run out of memory, whose clocks jump, or on which a worker is killed, in the middle of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Running, Sandbox, until};

/// Prints a clear message that a test is skipped. Fails in CI, where the test must run.
fn skipped(why: &str) {
    assert!(std::env::var_os("CI").is_none(), "{why}");
    writeln!(std::io::stderr(), "SKIPPED: {why}").expect("standard error is there");
}

/// A control group that limits the total memory of its processes. It is removed at the end of the test.
struct Group(PathBuf);

impl Group {
    fn new(name: &str, bytes: u64) -> Result<Self, String> {
        let (root, limit) = match Path::new("/sys/fs/cgroup/memory").is_dir() {
            true => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            false => ("/sys/fs/cgroup", "memory.max"),
        };
        let at = Path::new(root).join(format!("muster-test-{}-{name}", std::process::id()));
        let failed = |error| format!("no control group can be made at {}: {error}", at.display());
        fs::create_dir(&at).map_err(failed)?;
        let group = Self(at.clone());
        fs::write(at.join(limit), bytes.to_string()).map_err(failed)?;
        Ok(group)
    }

    /// Returns the same command, to be run inside the group.
    fn enter(&self, plain: &Command) -> Command {
        let mut inside = Command::new("sh");
        inside.args(["-c", "echo $$ > \"$0/cgroup.procs\" && exec \"$@\""]).arg(&self.0);
        inside.arg(plain.get_program()).args(plain.get_args());
        with_circumstances(inside, plain)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The group can be removed only after its processes have exited.
        for _ in 0..200 {
            if fs::remove_dir(&self.0).is_ok() {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
    }
}

/// Gives a command the environment and the working directory of another command.
fn with_circumstances(mut command: Command, plain: &Command) -> Command {
    command.env_clear().envs(plain.get_envs().filter_map(|(key, value)| Some((key, value?))));
    command.current_dir(plain.get_current_dir().expect("the sandbox"));
    command
}

fn worker(sandbox: &Sandbox, nodes: &Nodes, name: &str) -> Command {
    let line = format!("worker --coordinator {} --name {name} --data-dir data-{name} --slots 2", nodes.all());
    sandbox.muster(line.split(' '))
}

fn begin(sandbox: &Sandbox, nodes: &Nodes, name: &str, command: Command) -> Running {
    let running = sandbox.start_command(name, command);
    until(|| nodes.workers(sandbox).contains(&name.to_owned()), || format!("{name}: {}", running.stderr()));
    running
}

/// Returns the attempts of each task, by task name.
fn attempts(sandbox: &Sandbox, nodes: &Nodes) -> BTreeMap<String, Vec<serde_json::Value>> {
    let rows = sandbox.json(&nodes.line("tasks r --output json"));
    let name = |row: &serde_json::Value| row["name"].as_str().expect("a name").to_owned();
    rows.iter().map(|row| (name(row), row["attempts"].as_array().expect("a list").clone())).collect()
}

#[test]
fn out_of_memory_test_fails_alone() {
    let Some(python) = crate::support::python::python() else { return };
    let sandbox = Sandbox::new();
    let names = ["w1", "w2", "w3", "w4"];
    let groups: Result<Vec<Group>, String> = names.iter().map(|name| Group::new(name, 192 << 20)).collect();
    let groups = match groups {
        Ok(groups) => groups,
        Err(why) => return skipped(&why),
    };
    let nodes = Nodes::start(&sandbox, 3);
    let start =
        |(name, group): (&&str, &Group)| begin(&sandbox, &nodes, name, group.enter(&worker(&sandbox, &nodes, name)));
    let running: Vec<Running> = names.iter().zip(&groups).map(start).collect();
    let many = |file: &str| {
        let note = format!("with open('effects', 'a') as notes: notes.write(f'{file}{{n}}\\n')");
        format!("import pytest\n\n@pytest.mark.parametrize('n', range(30))\ndef test_it(n):\n    {note}\n")
    };
    sandbox.write("pytest.ini", "[pytest]\n");
    sandbox.write("test_a.py", many("a"));
    sandbox.write("test_eats.py", "def test_eats():\n    held = []\n    while True: held.append(b'x' * (1 << 20))\n");
    sandbox.write("test_z.py", many("z"));
    let options = format!("--run-id r --workspace none --python {}", python.display());
    let run = sandbox.run(&nodes.line(&format!("run {options}"))).exits(1);
    run.says("the kernel ran out of memory").says("61 selected = 60 passed + 1 crashed");
    for (name, attempts) in attempts(&sandbox, &nodes) {
        let wanted = if name.ends_with("test_eats") { 2 } else { 1 };
        assert_eq!(attempts.len(), wanted, "once more alone, and never again: {name}: {attempts:?}");
    }
    let effects = sandbox.lines("effects");
    assert_eq!((effects.len(), effects.iter().collect::<BTreeSet<_>>().len()), (60, 60), "the others ran once");
    assert!(running.iter().all(|worker| !worker.stderr().contains("keeper died")), "no worker was hurt");
    assert_eq!(nodes.workers(&sandbox).len(), 4);
}

/// Path of the library in Debian's library directories.
const FAKETIME: &str = "faketime/libfaketimeMT.so.1";

fn faketime() -> Option<PathBuf> {
    let architectures = fs::read_dir("/usr/lib").ok()?.flatten().map(|dir| dir.path().join(FAKETIME));
    architectures.chain([Path::new("/usr/lib").join(FAKETIME)]).find(|library| library.exists())
}

/// Returns the same command with a wall clock that differs from the real one by the offset in the file. The monotonic
/// clock does not change, as when a real clock is set.
fn on_another_clock(library: &Path, clock: &Path, plain: &Command) -> Command {
    let mut command = Command::new(plain.get_program());
    command.args(plain.get_args());
    let mut command = with_circumstances(command, plain);
    command.env("LD_PRELOAD", library).env("FAKETIME_TIMESTAMP_FILE", clock);
    command.env("DONT_FAKE_MONOTONIC", "1").env("FAKETIME_NO_CACHE", "1");
    command
}

#[test]
fn clock_jumps_end_no_lease_or_term() {
    let Some(library) = faketime() else { return skipped("libfaketime is not installed") };
    let sandbox = Sandbox::new();
    sandbox.write("clock", "+0s\n");
    let (preload, clock) = (library.clone(), sandbox.path("clock"));
    let nodes = Nodes::start_with(&sandbox, 3, move |plain| on_another_clock(&preload, &clock, &plain));
    let _workers = ["w1", "w2"].map(|name| {
        let plain = worker(&sandbox, &nodes, name);
        begin(&sandbox, &nodes, name, on_another_clock(&library, &sandbox.path("clock"), &plain))
    });
    let wait = |n: usize| format!("while ! test -e open-{}; do sleep 0.01; done", n / 10);
    let line = |n: usize| format!("task-{n}\tsh -c 'echo {n} >> effects; {}'\n", wait(n));
    sandbox.write("jobs.txt", (0..30).map(line).collect::<String>());
    let terms = || sandbox.json(&nodes.line("nodes --output json"))[0]["term"].clone();
    let before = terms();
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r --fail-fast"));
    let started = |count: usize| until(|| sandbox.lines("effects").len() >= count, || run.stdout());
    started(4);
    sandbox.write("clock", "+1d\n");
    sandbox.write("open-0", "");
    started(14);
    sandbox.write("clock", "-1d\n");
    sandbox.write("open-1", "");
    sandbox.write("open-2", "");
    run.wait().exits(0).says("30 selected = 30 passed").does_not_say("lost");
    assert_eq!(sandbox.lines("effects").len(), 30, "nothing ran twice");
    assert_eq!(terms(), before, "nobody else was elected");
    let run = sandbox.json(&nodes.line("runs --output json --limit 1")).remove(0);
    let times = ["opened_ms", "ended_ms"].map(|key| run[key].as_u64().expect("a time"));
    assert!((times[0]..times[0] + 600_000).contains(&times[1]), "it took as long as it did: {run}");
}

/// Returns the same command as if on another machine, where processes here cannot check whether it is alive. Returns
/// `None` if this needs root.
fn on_another_machine(sandbox: &Sandbox, plain: &Command) -> Option<Command> {
    let boot = sandbox.write("boot_id", "00000000-0000-4000-8000-000000000000\n");
    let bind = "mount --bind \"$0\" /proc/sys/kernel/random/boot_id";
    let enter = |line: &str| {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", line]).arg(&boot);
        command
    };
    enter(bind).output().ok().filter(|tried| tried.status.success())?;
    let mut command = enter(&format!("{bind} && exec \"$@\""));
    command.arg(plain.get_program()).args(plain.get_args());
    Some(with_circumstances(command, plain))
}

/// The leases last longer than this test waits. The leases of a killed worker become free because its keeper reports
/// its exit.
#[test]
fn killed_remote_worker_frees_leases() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start_with(&sandbox, 3, |mut command| {
        command.args(["--worker-timeout", "1h"]);
        command
    });
    let Some(elsewhere) = on_another_machine(&sandbox, &worker(&sandbox, &nodes, "w1")) else {
        return skipped("nothing can be mounted here; only root can");
    };
    let killed = begin(&sandbox, &nodes, "w1", elsewhere);
    let line = |n: usize| format!("task-{n}\tsh -c 'echo {n} >> effects; until test -e open; do sleep 0.01; done'\n");
    sandbox.write("jobs.txt", (0..2).map(line).collect::<String>());
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --run-id r"));
    until(|| sandbox.lines("effects").len() == 2, || run.stdout());
    let _other = begin(&sandbox, &nodes, "w2", worker(&sandbox, &nodes, "w2"));
    killed.kill();
    until(|| sandbox.lines("effects").len() == 4, || format!("{}{}", run.stdout(), sandbox.read("w1.err")));
    sandbox.write("open", "");
    let done = run.wait().exits(0).says("2 selected = 2 passed");
    done.says("worker w1 lost: its process (pid").says("2 leases were taken from it");
    assert_eq!(nodes.workers(&sandbox), ["w2"]);
}
