//! Tests that muster stores project data outside the project and removes it after the project is deleted.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::support::{Done, Sandbox};

fn run_in(sandbox: &Sandbox, dir: &Path, line: &str) -> Done {
    let mut command = sandbox.muster(line.split(' '));
    command.current_dir(dir);
    sandbox.start_command("run", command).wait()
}

fn projects(sandbox: &Sandbox) -> usize {
    fs::read_dir(sandbox.path(".local/state/muster/projects")).map_or(0, Iterator::count)
}

#[test]
fn project_directory_stays_unwritten() {
    let sandbox = Sandbox::new();
    let project = sandbox.path("project");
    sandbox.write("project/muster.toml", "");
    sandbox.write("project/sub/jobs.txt", "true\n");
    run_in(&sandbox, &project.join("sub"), "run --cmds jobs.txt --run-id r").exits(0);
    run_in(&sandbox, &project, "attach r").exits(0).says("1 selected = 1 passed");
    let left: Vec<_> =
        fs::read_dir(&project).expect("readable").map(|entry| entry.expect("readable").file_name()).collect();
    assert_eq!(left.len(), 2, "{left:?}");
}

/// Variables have extra characters around their values, as CI systems and files with Windows line ends leave them.
#[test]
fn variables_count_as_they_are_meant() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "true\n");
    let run = |name: &str, value: &str| {
        let mut command = sandbox.muster(["run", "--cmds", "jobs.txt"]);
        command.env(name, value);
        sandbox.start_command("run", command).wait()
    };
    for name in ["MUSTER_CLUSTER", "MUSTER_SLOTS", "MUSTER_DATA_DIR"] {
        run(name, "").exits(0).says("1 selected = 1 passed");
    }
    assert_eq!(projects(&sandbox), 1);
    run("MUSTER_DATA_DIR", "data\r").exits(0);
    assert!(sandbox.path("data/raft").exists());
    run("MUSTER_DATA_DIR", "'data'").exits(2).says("MUSTER_DATA_DIR: ").says("is in quotes");
}

#[test]
fn data_of_older_version_stays_in_use() {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "true\n");
    fs::create_dir(sandbox.path(".muster")).expect("writable");
    sandbox.run("run --cmds jobs.txt --run-id r").exits(0);
    assert!(sandbox.path(".muster/raft").exists());
    assert_eq!(projects(&sandbox), 0);
}

#[test]
fn gc_removes_deleted_project_data() {
    let sandbox = Sandbox::new();
    for name in ["kept", "gone"] {
        sandbox.write(&format!("{name}/muster.toml"), "");
        sandbox.write(&format!("{name}/jobs.txt"), "true\n");
        run_in(&sandbox, &sandbox.path(name), "run --cmds jobs.txt").exits(0);
    }
    let gone = sandbox.path("gone");
    fs::rename(&gone, sandbox.path("moved")).expect("writable");
    let done = run_in(&sandbox, &sandbox.path("kept"), "gc").exits(0);
    done.says("removed the data of ").says("/gone, which no longer exists");
    assert_eq!(projects(&sandbox), 1);
    run_in(&sandbox, &sandbox.path("kept"), "runs").exits(0).says("passed");
}

#[test]
fn first_run_removes_old_project_data() {
    let sandbox = Sandbox::new();
    let first_run = |name: &str| {
        sandbox.write(&format!("{name}/muster.toml"), "");
        sandbox.write(&format!("{name}/jobs.txt"), "true\n");
        run_in(&sandbox, &sandbox.path(name), "run --cmds jobs.txt").exits(0);
    };
    first_run("old");
    let data = sandbox.data("");
    let day = Duration::from_hours(24);
    let used_before = |days: u32| {
        let dir = fs::File::open(&data).expect("readable");
        dir.set_modified(SystemTime::now() - day * days).expect("ours");
    };
    fs::remove_dir_all(sandbox.path("old")).expect("writable");
    used_before(29);
    first_run("new");
    assert!(data.exists());
    used_before(31);
    // The data is removed in parallel with the run, so more than one run may be needed.
    assert!((0..20).any(|n| {
        first_run(&format!("newer-{n}"));
        !data.exists()
    }));
}
