//! Workers that do not have the files of a project receive them complete and unchanged.

use std::fs;
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Done, Running, Sandbox, go_has_artifacts, until};

/// A cluster, and a project whose directory does not belong to any worker.
struct Rig {
    sandbox: Sandbox,
    nodes: Nodes,
    workers: Vec<Running>,
}

impl Rig {
    fn new(coordinators: usize, workers: usize) -> Self {
        let sandbox = Sandbox::new();
        let nodes = Nodes::start(&sandbox, coordinators);
        let workers = (1..=workers).map(|n| nodes.worker(&sandbox, &format!("w{n}"), "--slots 2")).collect();
        let rig = Self { sandbox, nodes, workers };
        rig.write(".gitignore", "*.log\n");
        rig.git(&["init", "-q"]);
        rig
    }

    fn project(&self) -> PathBuf {
        self.sandbox.path("project")
    }

    fn write(&self, name: &str, text: &str) {
        self.sandbox.write(&format!("project/{name}"), text);
    }

    fn git(&self, words: &[&str]) {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@b"]).args(words);
        let done = git.env("HOME", self.sandbox.path("")).current_dir(self.project()).output().expect("git is there");
        assert!(done.status.success(), "{done:?}");
    }

    fn start(&self, name: &str, line: &str) -> Running {
        let line = self.nodes.line(line);
        let mut command = self.sandbox.muster(line.split(' '));
        command.current_dir(self.project());
        self.sandbox.start_command(name, command)
    }

    fn run(&self, line: &str) -> Done {
        self.start("run", line).wait()
    }

    /// Writes commands, one per line, to a file outside of the project. The file itself is not sent.
    fn commands(&self, lines: &str) -> String {
        let path = self.sandbox.write("jobs.txt", lines);
        format!("run --shell --cmds {}", path.display())
    }

    fn workspaces(&self, worker: usize) -> PathBuf {
        self.sandbox.path(format!("data-w{worker}/workspaces"))
    }

    /// Returns the output that a task printed.
    fn logs(&self, run: &str, task: &str) -> String {
        self.sandbox.run(&self.nodes.line(&format!("logs {run} {task} --raw"))).exits(0).stdout
    }
}

/// Returns all files below a directory.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            true => found.extend(files(&entry.path())),
            false => found.push(entry.path()),
        }
    }
    found
}

#[test]
fn snapshot_has_edits_but_no_ignored() {
    let rig = Rig::new(3, 1);
    rig.write("data.txt", "committed\n");
    rig.git(&["add", "."]);
    rig.git(&["commit", "-q", "-m", "one"]);
    rig.write("data.txt", "edited\n");
    rig.write("ignored.log", "no\n");
    rig.write("new/name with space", "new\n");
    rig.write("run.sh", "#!/bin/sh\necho ran\n");
    fs::set_permissions(rig.project().join("run.sh"), fs::Permissions::from_mode(0o755)).expect("ours");
    symlink("data.txt", rig.project().join("link")).expect("ours");
    // In commands, the path of the project's directory is replaced by its path on the worker.
    let jobs = rig.commands(&format!(
        "files\tcat data.txt 'new/name with space' && ./run.sh && readlink link && test ! -e ignored.log\n\
         where\ttest {} = \"$PWD\" && pwd | grep -q /workspaces/trees/\n",
        rig.project().display()
    ));
    let done = rig.run(&format!("{jobs} --run-id r"));
    done.exits(0).says("workspace: 5 files, 36 bytes; 4 files, 36 bytes uploaded").says("2 selected = 2 passed");
    assert_eq!(rig.logs("r", "files"), "edited\nnew\nran\ndata.txt\n");
}

#[test]
fn only_missing_files_are_sent() {
    let rig = Rig::new(3, 1);
    rig.write("a.txt", "one\n");
    rig.write("b.txt", "two\n");
    let jobs = rig.commands("all\tcat a.txt b.txt\n");
    rig.run(&format!("{jobs} --run-id r1")).exits(0).says("workspace: 3 files, 14 bytes; 3 files, 14 bytes uploaded");
    rig.run(&format!("{jobs} --run-id r2")).exits(0).says("workspace: 3 files, 14 bytes; 0 files, 0 bytes uploaded");
    rig.write("b.txt", "three\n");
    rig.run(&format!("{jobs} --run-id r3")).exits(0).says("workspace: 3 files, 16 bytes; 1 file, 6 bytes uploaded");
    assert_eq!(rig.logs("r2", "all"), "one\ntwo\n");
    assert_eq!(rig.logs("r3", "all"), "one\nthree\n");
}

#[test]
fn test_written_files_stay_in_copy() {
    let rig = Rig::new(1, 1);
    rig.write("a.txt", "mine\n");
    let jobs = rig.commands("write\techo theirs > a.txt; echo x > new.txt; cat a.txt\n");
    for run in ["r1", "r2"] {
        rig.run(&format!("{jobs} --run-id {run}")).exits(0);
        assert_eq!(rig.logs(run, "write"), "theirs\n");
    }
    let read = rig.commands("read\tcat a.txt; test ! -e new.txt\n");
    rig.run(&format!("{read} --run-id r3")).exits(0);
    assert_eq!(rig.logs("r3", "read"), "mine\n");
    assert_eq!(fs::read_to_string(rig.project().join("a.txt")).expect("there"), "mine\n");
    let trees = rig.workspaces(1).join("trees");
    until(|| fs::read_dir(&trees).expect("there").count() == 0, || format!("{:?}", files(&trees)));
}

#[test]
fn tasks_share_one_copy_per_worker() {
    let rig = Rig::new(1, 1);
    let line = |own: &str, other: &str| format!("{own}\ttouch {own}; until test -e {other}; do sleep 0.01; done\n");
    let jobs = rig.commands(&(line("a", "b") + &line("b", "a")));
    rig.run(&jobs).exits(0).says("2 selected = 2 passed");
}

#[test]
fn damaged_cached_file_is_refetched() {
    let rig = Rig::new(1, 1);
    rig.write("a.txt", "whole\n");
    let jobs = rig.commands("read\tcat a.txt\n");
    rig.run(&jobs).exits(0);
    let kept = files(&rig.workspaces(1).join("cache"));
    let of_a = kept.iter().find(|path| fs::read(path).is_ok_and(|bytes| bytes == b"whole\n")).expect("it is kept");
    fs::write(of_a, "wrong\n").expect("ours");
    rig.run(&format!("{jobs} --run-id again")).exits(0).says("0 files, 0 bytes uploaded");
    assert_eq!(rig.logs("again", "read"), "whole\n");
    assert_eq!(fs::read_to_string(of_a).expect("there"), "whole\n", "it is mended");
}

#[test]
fn missing_workspace_is_infra_error() {
    let rig = Rig::new(1, 1);
    let jobs = rig.commands("a\ttrue\nb\ttrue\n");
    let line = format!("{jobs} --infra-retries 1 --workspace shared:/nowhere/at/all");
    rig.run(&line).exits(3).says("2 selected = 0 passed + 2 infra").says("/nowhere/at/all").says("No such file");
    let there = rig.sandbox.path("elsewhere");
    fs::create_dir(&there).expect("ours");
    fs::write(there.join("only-there"), "").expect("ours");
    rig.run(&format!("{} --workspace shared:{}", rig.commands("a\ttest -e only-there\n"), there.display())).exits(0);
}

#[test]
fn invalid_workspace_options_refused() {
    let rig = Rig::new(1, 0);
    let local = |line: &str| {
        let mut command = rig.sandbox.muster(line.split(' '));
        command.current_dir(rig.project());
        rig.sandbox.start_command("local", command).wait()
    };
    let jobs = rig.commands("a\ttrue\n");
    local(&format!("{jobs} --workspace snapshot")).exits(2).says("--cluster");
    rig.run(&format!("{jobs} --workspace elsewhere")).exits(2).says("shared:PATH");
}

#[test]
fn partial_workspace_is_not_reused() {
    let mut rig = Rig::new(1, 1);
    for n in 0..400 {
        rig.write(&format!("f{n}"), &n.to_string());
    }
    let jobs = rig.commands("count\tfind . -name 'f*' | wc -l\n");
    let run = rig.start("run", &format!("{jobs} --run-id r"));
    // The worker is killed at whatever point it has reached.
    let begun = || fs::read_dir(rig.workspaces(1).join("trees")).is_ok_and(|trees| trees.count() > 0);
    until(begun, || run.stdout());
    rig.workers.remove(0).kill();
    rig.workers.push(rig.nodes.worker(&rig.sandbox, "w1", "--slots 2"));
    run.wait().exits(0).says("1 selected = 1 passed");
    assert_eq!(rig.logs("r", "count").trim(), "400");
    let trees = rig.workspaces(1).join("trees");
    until(|| fs::read_dir(&trees).expect("there").count() == 0, || format!("{:?}", files(&trees)));
}

#[test]
fn remote_pytest_names_are_kept() {
    let Some(python) = crate::support::python::python() else { return };
    let rig = Rig::new(3, 2);
    rig.write("conftest.py", "import pytest\n");
    rig.write("sub/helper.py", "VALUE = 7\n");
    let test = "import os, pytest, sys\nsys.path.insert(0, os.environ['EXTRA'])\nimport helper\n\n\
                @pytest.mark.parametrize('n', range(12))\ndef test_n(n):\n    assert n != helper.VALUE, os.getcwd()\n";
    rig.write("tests/test_a.py", test);
    let extra = rig.project().join("sub");
    let line = format!("run --python {} --env EXTRA={} --events {}", python.display(), extra.display(), "../events");
    let mut command = rig.sandbox.muster(rig.nodes.line(&line).split(' '));
    command.current_dir(rig.project()).env("EXTRA", &extra);
    let done = rig.sandbox.start_command("run", command).wait();
    done.exits(1)
        .says("12 selected = 11 passed + 1 failed")
        .says("tests/test_a.py::test_n[7]")
        .says("/workspaces/trees/");
}

#[test]
fn ignored_files_are_sent_or_named() {
    let Some(python) = crate::support::python::python() else { return };
    let rig = Rig::new(1, 1);
    rig.write(".gitignore", "_version.py\n*.egg-info\nlocal.py\n.venv\n");
    rig.write("conftest.py", "");
    rig.write("package/__init__.py", "from ._version import VERSION\n");
    rig.write("package/_version.py", "VERSION = '1'\n");
    rig.write("package.egg-info/PKG-INFO", "Metadata-Version: 2.1\nName: package\nVersion: 1\n");
    rig.write("local.py", "");
    rig.write(".venv/bin/python", &format!("#!/bin/sh\nexec {} \"$@\"\n", python.display()));
    fs::set_permissions(rig.project().join(".venv/bin/python"), fs::Permissions::from_mode(0o755)).expect("ours");
    let test = "import importlib.metadata, package, local\n\
                def test_a(): assert importlib.metadata.version('package') == package.VERSION\n";
    rig.write("test_a.py", test);
    let done = rig.run("run --infra-retries 0").exits(3);
    done.says("git ignores them: local.py;").says("ModuleNotFoundError: No module named 'local'");
    rig.write("muster.toml", "[workspace]\ninclude = ['local.py']\n");
    rig.run("run").exits(0).says("1 selected = 1 passed");
}

/// Writes a package whose tests need files of the build. Returns the command that runs them on the cluster.
fn cargo_package(rig: &Rig) -> Command {
    rig.write("Cargo.toml", "[package]\nname = \"sent\"\nversion = \"0.1.0\"\nedition = \"2021\"\n[workspace]\n");
    rig.write(".gitignore", "/target\n");
    rig.write("src/main.rs", "fn main() { println!(\"started\"); }\n");
    rig.write(
        "build.rs",
        "fn main() { std::fs::write(std::env::var(\"OUT_DIR\").unwrap() + \"/two\", \"2\").unwrap() }",
    );
    rig.write(
        "src/lib.rs",
        "/// Two.\n///\n/// ```\n/// assert_eq!(sent::two(), 2);\n/// ```\n\
         pub fn two() -> u32 { include!(concat!(env!(\"OUT_DIR\"), \"/two\")) }\n",
    );
    rig.write("data.txt", "data\n");
    rig.write(
        "tests/all.rs",
        "#[test]\nfn reads() { assert_eq!(std::fs::read_to_string(\"data.txt\").unwrap(), \"data\\n\"); }\n\
         #[test]\nfn has_scratch() { std::fs::write(\"target/tmp/file\", \"\").unwrap(); }\n\
         #[test]\nfn is_elsewhere() { assert!(std::env::current_dir().unwrap().ends_with(\"project\")); \
         assert!(std::env::current_exe().unwrap().to_str().unwrap().contains(\"workspaces/trees\")); }\n",
    );
    let line = rig.nodes.line("run");
    let mut command = rig.sandbox.muster(line.split(' '));
    for name in ["RUSTUP_HOME", "RUSTUP_TOOLCHAIN"] {
        command.envs(std::env::var_os(name).map(|value| (name, value)));
    }
    let rustup = std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".rustup"));
    if std::env::var_os("RUSTUP_HOME").is_none() {
        command.envs(rustup.filter(|path| path.exists()).map(|path| ("RUSTUP_HOME", path)));
    }
    command.current_dir(rig.project()).env("CARGO_NET_OFFLINE", "true");
    command
}

#[test]
fn cargo_programs_get_fitting_workers() {
    let rig = Rig::new(1, 0);
    let _other = rig.nodes.worker(&rig.sandbox, "w0", "--slots 2 --label arch=other");
    let run = rig.sandbox.start_command("run", cargo_package(&rig));
    let needs = format!("worker w0: needs arch={}, has arch=other", std::env::consts::ARCH);
    run.until_stdout(|text| text.contains("no connected worker can ever run") && text.contains(&needs));
    let _fitting = rig.nodes.worker(&rig.sandbox, "w1", "--slots 2");
    run.wait().exits(0).says("4 selected = 4 passed").says("workspace: ");
}

/// Rust 1.100 gives each crate its own directory, and nightly keeps a library's metadata in a file of its own.
#[test]
fn files_of_newer_cargo_are_sent() {
    let rig = Rig::new(1, 1);
    let mut command = cargo_package(&rig);
    command.env("RUSTC_BOOTSTRAP", "1").env("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", "true");
    command.env("CARGO_UNSTABLE_NO_EMBED_METADATA", "true").env("CARGO_UNSTABLE_EMBED_METADATA", "false");
    rig.sandbox.start_command("run", command).wait().exits(0).says("4 selected = 4 passed");
    assert!(!rig.project().join("target/debug/deps").exists(), "cargo has used the old layout");
}

#[test]
fn go_programs_are_sent_with_files() {
    if Command::new("go").arg("version").output().is_err() {
        assert!(std::env::var_os("CI").is_none(), "CI must not pass without Go");
        // Bypasses the capture of output, which would hide the message.
        writeln!(std::io::stderr(), "SKIPPED: go is not installed").expect("standard error is there");
        return;
    }
    let rig = Rig::new(1, 1);
    rig.write("go.mod", "module example.org/sent\n\ngo 1.19\n");
    rig.write("store/store.go", "package store\n\nfunc Unused() {}\n");
    rig.write("store/testdata/data.txt", "data\n");
    rig.write(
        "store/store_test.go",
        "package store\n\nimport (\"os\"; \"strings\"; \"testing\")\n\n\
         func TestReads(t *testing.T) {\n\tif text, err := os.ReadFile(\"testdata/data.txt\"); \
         err != nil || string(text) != \"data\\n\" { t.Fatal(err) }\n}\n\n\
         func TestIsElsewhere(t *testing.T) {\n\tif at, _ := os.Getwd(); \
         !strings.Contains(at, \"workspaces/trees\") || !strings.HasSuffix(at, \"/store\") { t.Fatal(at) }\n}\n",
    );
    rig.write(
        "main/main_test.go",
        "package main\n\nimport (\"os\"; \"strings\"; \"testing\")\n\n\
         func TestMain(*testing.M) { if !strings.Contains(os.Args[0], \"workspaces/trees\") { panic(os.Args[0]) } }\n",
    );
    rig.write(
        "store/golden_test.go",
        "package store\n\nimport (\"flag\"; \"os\"; \"testing\")\n\nvar update = flag.Bool(\"update\", false, \"\")\n\n\
         func TestGolden(t *testing.T) { if *update { os.WriteFile(\"golden\", []byte(\"new\"), 0o666) } }\n",
    );
    // All tests share this cache, so the standard library is built only once.
    let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("go-cache");
    let run = |line: &str| {
        let mut command = rig.sandbox.muster(format!("--cluster {} {line}", rig.nodes.all()).split(' '));
        command.env("GOCACHE", &cache).env("GOPROXY", "off").env("GOTOOLCHAIN", "local").env("GOPATH", "/nonexistent");
        command.current_dir(rig.project());
        rig.sandbox.start_command("run", command).wait()
    };
    run("run").exits(0).says("4 selected = 4 passed").says("workspace: ").does_not_say("on the workers");
    run("run -- ./store -update").exits(0).says("updated 1 file from the workers: store/golden");
    assert_eq!(rig.sandbox.read("project/store/golden"), "new");
    run("run --run-id c -- ./store -coverprofile=c.log").exits(0).says("updated 1 file from the workers: c.log");
    assert!(rig.sandbox.read("project/c.log").starts_with("mode: set\nexample.org/sent/store/store.go:3."));
    run("attach c").exits(0);
    run("run --run-id c -- ./store -coverprofile=c.log").exits(0).says("3 selected = 3 passed");
    assert!(rig.sandbox.read("project/c.log").contains("store.go:3."), "the same id keeps the profile");
    let of_git = |revision: &str| run(&format!("run --workspace git:{}@{revision}", rig.project().display()));
    let commit = |tag| [&["add", "."][..], &["commit", "-qm", tag], &["tag", tag]].map(|words| rig.git(words));
    commit("old");
    rig.write("store/new.txt", "");
    of_git("old").exits(0).says("4 selected = 4 passed");
    let test = "func TestNew(t *testing.T) { if _, err := os.Stat(\"later.txt\"); err == nil { t.Fail() } }";
    rig.write("store/new_test.go", &format!("package store\nimport (\"os\"; \"testing\")\n{test}\n"));
    of_git("old").exits(2).says("needs a clean checkout").says("store/new_test.go is not committed");
    commit("new");
    of_git("old").exits(2).says("needs a clean checkout").says("HEAD is ");
    rig.write("store/later.txt", "");
    of_git("new --run-id g").exits(0).says("5 selected = 5 passed");
    rig.write("store/new.txt", "changed");
    of_git("new").exits(2).says("store/new.txt is not committed");
    of_git("new --run-id g").exits(0).says("5 selected = 5 passed");
    if go_has_artifacts() {
        let test = "func TestShot(t *testing.T) { os.WriteFile(t.ArtifactDir()+\"/shot\", nil, 0o666) }";
        rig.write("shots/a_test.go", &format!("package a\nimport (\"os\"; \"testing\")\n{test}\n"));
        run("run -- -artifacts ./shots").exits(0).says("updated 1 file from the workers: _artifacts/");
    }
    run("run -- -coverprofile=../c.log").exits(2).says("-coverprofile needs a path in the project");
}

#[test]
fn workspace_is_prepared_only_once() {
    let rig = Rig::new(1, 1);
    let trees = rig.workspaces(1).join("trees");
    let config = format!(
        "[workspace]\nprepare = \"echo made >> {}; mkdir deps; cp needs.txt deps/copy\"\nkey = [\"needs.txt\"]\n",
        rig.sandbox.path("made").display()
    );
    rig.write("muster.toml", &config);
    let jobs = rig.commands("a\tcat deps/copy\nb\ttest -e deps/copy\n");
    for (run, needs, made) in [("r1", "one\n", 1), ("r2", "one\n", 1), ("r3", "two\n", 2)] {
        rig.write("needs.txt", needs);
        rig.write("other.txt", run);
        rig.run(&format!("{jobs} --run-id {run}")).exits(0).says("2 selected = 2 passed");
        assert_eq!((rig.logs(run, "a").as_str(), rig.sandbox.lines("made").len()), (needs, made), "{run}");
        until(|| fs::read_dir(&trees).expect("there").count() == 0, || format!("{:?}", files(&trees)));
    }
}

#[test]
fn failed_prepare_is_an_infra_error() {
    let rig = Rig::new(1, 1);
    rig.write("muster.toml", "[workspace]\nprepare = \"echo there is no such package >&2; exit 7\"\n");
    let jobs = rig.commands("a\ttrue\nb\ttrue\n");
    let done = rig.run(&format!("{jobs} --run-id r --infra-retries 1")).exits(3);
    let done = done.says("2 selected = 0 passed + 2 infra").says("exit status: 7").says("there is no such package");
    done.does_not_say("FAILED");
    assert_eq!(rig.logs("r", "a"), "there is no such package\n");
    rig.write("muster.toml", "[workspace]\nprepared = \"x\"\n");
    rig.run(&jobs).exits(2).says("workspace.prepared");
}

#[test]
fn revision_uses_committed_files() {
    let rig = Rig::new(1, 1);
    rig.write("data.txt", "committed\n");
    rig.git(&["checkout", "-q", "-b", "main"]);
    rig.git(&["add", "."]);
    rig.git(&["commit", "-q", "-m", "one"]);
    rig.write("data.txt", "edited\n");
    let jobs = rig.commands("read\tcat data.txt && test \"$PWD\" = \"$(pwd)\"\n");
    let url = rig.project().display().to_string();
    rig.run(&format!("{jobs} --run-id r1 --workspace git:{url}@main")).exits(0).says("workspace: ");
    assert_eq!(rig.logs("r1", "read"), "committed\n");
    rig.run(&format!("{jobs} --workspace git:{url}@nowhere")).exits(5).says("no branch or tag nowhere");
    let none = "0".repeat(40);
    let absent = rig.run(&format!("{jobs} --workspace git:{url}@{none} --infra-retries 0"));
    absent.exits(3).says("1 selected = 0 passed + 1 infra").says("git ended with");
}

/// Starts a worker that cannot see the contents of a directory, because an empty file system is mounted there. Prints a
/// message and returns `None` if the kernel does not allow that.
fn worker_without(rig: &Rig, name: &str, hidden: &Path) -> Option<Running> {
    let allowed = Command::new("unshare").args(["-m", "mount", "-t", "tmpfs", "none", "/mnt"]).output();
    if !allowed.is_ok_and(|done| done.status.success()) {
        assert!(std::env::var_os("CI").is_none(), "CI must not pass without a mount namespace");
        writeln!(std::io::stderr(), "SKIPPED: no mount namespace to test with").expect("standard error is there");
        return None;
    }
    let worker = format!("worker --coordinator {} --name {name} --slots 2 --data-dir data-{name}", rig.nodes.all());
    let script = format!("mount -t tmpfs none '{}' && exec '{}' {worker}", hidden.display(), crate::support::MUSTER);
    let mut command = Command::new("unshare");
    command.args(["-m", "sh", "-c", &script]).current_dir(rig.sandbox.path("")).env_clear();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("HOME", rig.sandbox.path(""));
    let worker = rig.sandbox.start_command(name, command);
    until(|| rig.nodes.workers(&rig.sandbox).contains(&name.to_owned()), || worker.stderr());
    Some(worker)
}

#[test]
fn workspace_uses_free_original_path() {
    let rig = Rig::new(1, 0);
    rig.write("data.txt", "mine\n");
    let hidden = rig.project();
    let Some(_worker) = worker_without(&rig, "w1", &hidden) else { return };
    // The mount blocks a project at the mount point, but not a project below it.
    let inner = hidden.join("deep/inner");
    rig.write("deep/inner/muster.toml", "");
    rig.write("deep/inner/data.txt", "inner\n");
    let run = |run: &str, jobs: String| {
        let line = rig.nodes.line(&format!("{jobs} --workspace snapshot --run-id {run}"));
        let mut command = rig.sandbox.muster(line.split(' '));
        command.current_dir(&inner);
        rig.sandbox.start_command("run", command).wait().exits(0)
    };
    let jobs = format!("a\tpwd; cat {}/data.txt; echo theirs > data.txt\n", inner.display());
    let notes = rig.workspaces(1).join("elsewhere");
    for id in ["r1", "r2"] {
        run(id, rig.commands(&jobs));
        until(|| fs::read_dir(&notes).expect("there").count() == 0, || format!("{:?}", files(&notes)));
        assert_eq!(rig.logs(id, "a"), format!("{}\ninner\n", inner.display()));
    }
    assert_eq!(fs::read_to_string(inner.join("data.txt")).expect("there"), "inner\n", "the user's own");
}

#[test]
fn git_hook_sends_no_ignored_file() {
    let rig = Rig::new(1, 1);
    rig.write("sub/muster.toml", "");
    rig.write("sub/secret.log", "");
    let line = rig.commands("test -e muster.toml && ! test -e secret.log\n") + " --workspace snapshot";
    let mut command = rig.sandbox.muster(rig.nodes.line(&line).split(' '));
    command.current_dir(rig.project().join("sub")).env("GIT_DIR", rig.project().join(".git"));
    rig.sandbox.start_command("run", command).wait().exits(0);
}
