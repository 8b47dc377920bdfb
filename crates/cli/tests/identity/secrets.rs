//! Stored secrets: of local runs, and of coordinators with `--secrets-key`.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Searches compressed parts, too: a backup is compressed, and so are the archives in it.
fn contains(bytes: &[u8], text: &str) -> bool {
    let in_frame = |at: usize| {
        let mut plain = Vec::new();
        // Other data follows a frame, and causes an error after its content.
        let _ = zstd::stream::copy_decode(&bytes[at..], &mut plain);
        contains(&plain, text)
    };
    let mut starts = bytes.iter().enumerate().filter(|(_, byte)| **byte != 0).map(|(at, _)| at);
    starts.any(|at| bytes[at..].starts_with(text.as_bytes()) || bytes[at..].starts_with(&ZSTD_MAGIC) && in_frame(at))
}

fn files_with(path: &Path, text: &str) -> Vec<PathBuf> {
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("readable");
        return entries.flat_map(|entry| files_with(&entry.expect("readable").path(), text)).collect();
    }
    Vec::from_iter((path.is_file() && contains(&fs::read(path).expect("readable"), text)).then(|| path.to_owned()))
}

/// Starts coordinators. The cell holds the key file for those that start from then on.
fn start(sandbox: &Sandbox, count: usize) -> (Nodes, Rc<Cell<&'static str>>) {
    sandbox.run("certs init --dir certs").exits(0).says("--secrets-key certs/secrets-key");
    let key = Rc::new(Cell::new("certs/secrets-key"));
    let file = Rc::clone(&key);
    let dress = move |mut command: Command| {
        command.env("MUSTER_SECRETS_KEY", file.get()).args(super::PATIENT.split(' '));
        command
    };
    (Nodes::start_with(sandbox, count, dress), key)
}

fn until_submitted(sandbox: &Sandbox, nodes: &Nodes, run: &str) {
    let is_listed = || sandbox.run(&nodes.line(&format!("tasks {run}"))).stdout.contains("visible-name");
    until(is_listed, || format!("run {run} has no task"));
}

/// Creates a repository that git finds only under the returned address, with its password.
fn repository(sandbox: &Sandbox) -> &'static str {
    let url = "http://ci:planted-password@127.0.0.1:1/repo";
    let dir = sandbox.path("repo");
    sandbox.write("repo/file", "");
    sandbox.write(
        ".gitconfig",
        format!("[user]\nname = a\nemail = a@b\n[url \"file://{}\"]\ninsteadOf = {url}\n", dir.display()),
    );
    for line in ["init -q -b main", "add file", "commit -q -m first"] {
        let status =
            Command::new("git").args(line.split(' ')).current_dir(&dir).env("HOME", sandbox.path(".")).status();
        assert!(status.expect("git is installed").success());
    }
    url
}

#[test]
fn planted_secrets_are_in_no_stored_file() {
    let (sandbox, outside) = (Sandbox::new(), Sandbox::new());
    let (mut nodes, _) = start(&sandbox, 3);
    let script = format!("test -e file && echo $OF_RUN $OF_TASK >> {}", outside.path("seen").display());
    let task =
        serde_json::json!({ "name": "visible-name", "argv": ["sh", "-c", script], "env": { "OF_TASK": "planted-2" } });
    sandbox.write("jobs.jsonl", task.to_string());
    let url = repository(&sandbox);
    let line =
        nodes.line(&format!("run --cmds jobs.jsonl --run-id r --env OF_RUN=planted-1 --workspace git:{url}@main"));
    let run = sandbox.start("run", &line);
    until_submitted(&sandbox, &nodes, "r");
    sandbox.run(&nodes.line("admin snapshot")).exits(0);
    sandbox.run(&nodes.line("backup create store")).exits(0);
    let leader = nodes.processes.iter().position(|node| node.stdout().contains("this node leads")).expect("one leads");
    nodes.processes.remove(leader).kill().does_not_say("planted");
    let worker = nodes.begin_worker(&sandbox, "w", "--slots 1");
    run.wait().exits(0).does_not_say("planted");
    until(|| sandbox.json(&nodes.line("backup create store --output json"))[0]["files"] == 1, || "no archive".into());
    sandbox.run(&line).exits(0);
    sandbox.run(&nodes.line("rerun r")).exits(0);
    assert_eq!(outside.lines("seen"), ["planted-1 planted-2"; 2]);
    worker.signal(rustix::process::Signal::TERM);
    worker.wait().exits(0).does_not_say("planted");
    nodes.processes.drain(..).for_each(|node| drop(node.kill().does_not_say("planted")));
    for dir in ["data-n0", "data-n1", "data-n2", "store", "data-w"] {
        assert_eq!(files_with(&sandbox.path(dir), "planted"), [] as [PathBuf; 0]);
        assert!(
            dir == "data-w" || !files_with(&sandbox.path(dir), "visible-name").is_empty(),
            "{dir} was not searched"
        );
    }
}

#[test]
fn node_without_the_key_runs_nothing() {
    let sandbox = Sandbox::new();
    let (mut nodes, key) = start(&sandbox, 1);
    sandbox.run("certs init --dir other").exits(0);
    sandbox.write("jobs.txt", "visible-name\techo value=$A >> seen\n");
    let restart = |nodes: &mut Nodes, file| {
        key.set(file);
        nodes.processes.remove(0).kill();
        nodes.restart(&sandbox, 0);
    };
    let submit = nodes.line("run --cmds jobs.txt --shell --env A=planted");
    let run = sandbox.start("run", &format!("{submit} --run-id r"));
    until_submitted(&sandbox, &nodes, "r");
    for (file, why) in [("", "has no secrets key"), ("other/secrets-key", "has another secrets key")] {
        restart(&mut nodes, file);
        let worker = nodes.begin_worker(&sandbox, if file.is_empty() { "w1" } else { "w2" }, "--log-level debug");
        for process in [&worker, &nodes.processes[0]] {
            until(|| process.stderr().contains(why), || process.stderr());
        }
        sandbox.run(&submit).says(why);
        sandbox.run(&nodes.line("admin forget-secrets-key")).says("needs the secrets key");
    }
    restart(&mut nodes, "certs/secrets-key");
    let _worker = nodes.worker(&sandbox, "w", "");
    run.wait().exits(0);
    assert_eq!(sandbox.lines("seen"), ["value=planted"]);
    restart(&mut nodes, "other/secrets-key");
    sandbox.run(&nodes.line("admin forget-secrets-key")).exits(0);
    sandbox.run(&nodes.line("tasks r")).exits(0).says("visible-name");
    sandbox.run(&nodes.line("rerun r")).says("lacks its --secrets-key");
    sandbox.run(&submit).exits(0);
    assert_eq!(sandbox.lines("seen"), ["value=planted"; 2]);
    nodes.processes.remove(0).kill();
    assert_eq!(files_with(&sandbox.path("data-n0"), "planted"), [] as [PathBuf; 0]);
}

/// Returns a local command with this home directory and these variables.
fn local(sandbox: &Sandbox, home: &str, variables: &[(&str, &str)], line: &str) -> Command {
    let mut command = sandbox.muster(line.split(' '));
    command.env("HOME", sandbox.path(home)).env("MUSTER_DATA_DIR", sandbox.path("data"));
    command.envs(variables.iter().copied());
    command
}

#[test]
fn local_run_stores_no_inherited_value() {
    let Some(python) = crate::support::python::python() else { return };
    let (sandbox, outside) = (Sandbox::new(), Sandbox::new());
    let test =
        "import os\ndef test_it(): print(*map(os.getenv, ['URL', 'A_TOKEN', 'MODE']), file=open(r'SEEN', 'a'))\n";
    sandbox.write("test_a.py", test.replace("SEEN", &outside.path("seen").to_string_lossy()));
    let run =
        |home, url: &[(&str, &str)], line: &str| sandbox.start_command("run", local(&sandbox, home, url, line)).wait();
    let first = format!("run --python {} --run-id r --env A_TOKEN=planted-2 --env MODE=typed", python.display());
    run("home", &[("URL", "planted-1")], &first).exits(0);
    run("home", &[("URL", "other")], "rerun r --run-id r2").exits(0).does_not_say("key");
    sandbox.write("elsewhere/file", "");
    fs::rename(sandbox.path("home"), sandbox.path("moved")).expect("ours");
    run("moved", &[], "rerun r2").exits(0).does_not_say("key");
    run("elsewhere", &[("URL", "planted-3")], "rerun r2").exits(0).says("current values; not set here: A_TOKEN");
    let same = "planted-1 planted-2 typed";
    assert_eq!(outside.lines("seen"), [same, same, same, "planted-3 None typed"]);
    assert_eq!(files_with(&sandbox.path("."), "planted"), [] as [PathBuf; 0]);
    assert!(!files_with(&sandbox.path("data"), "typed").is_empty(), "the data was not searched");
}

#[test]
fn killed_local_run_resumes_with_its_environment() {
    for (home, seen) in [("home", "first"), ("elsewhere", "second")] {
        let sandbox = Sandbox::new();
        sandbox.write("jobs.txt", "a\techo $URL >> seen; test -e go || exec sleep 600\n");
        let line = "run --cmds jobs.txt --shell --run-id r --env URL";
        let run = sandbox.start_command("run", local(&sandbox, "home", &[("URL", "first")], line));
        until(|| sandbox.path("seen").exists() && !sandbox.lines("seen").is_empty(), || run.stderr());
        until(|| sandbox.json("runs --data-dir data --output json")[0]["sealed"] == true, || run.stdout());
        run.kill();
        sandbox.write("go", "");
        if home == "elsewhere" {
            fs::remove_dir_all(sandbox.path("home")).expect("ours");
        }
        let done = sandbox.start_command("attach", local(&sandbox, home, &[("URL", "second")], "attach r")).wait();
        assert_eq!(done.exits(0).stderr.contains("current values"), home == "elsewhere");
        assert_eq!(sandbox.lines("seen"), ["first", seen]);
    }
}
