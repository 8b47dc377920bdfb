//! Checks the users and control groups of the coordinators and workers that run on this machine.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use clap::CommandFactory;
use rustix::fs::{StatVfsMountFlags, statvfs};

use super::check::{Check, Verdict};
use super::limits::CGROUP_KILL_LINUX;
use crate::args::Cli;

#[derive(Clone, Copy, Debug)]
struct Process {
    pid: u32,
    uid: u32,
}

#[derive(Debug, Default)]
struct Running {
    coordinators: Vec<Process>,
    workers: Vec<Process>,
}

/// Checks the running processes. With `for_worker`, this process stands in for a worker that does not run yet.
pub(super) fn check(for_worker: bool) -> Vec<Check> {
    // The first step fails if the processes of other users are hidden.
    let running = match fs::read("/proc/1/cmdline").and_then(|_| find()) {
        Ok(running) => running,
        Err(error) => {
            let text = format!("cannot see all processes in /proc: {error}; run this as root");
            return vec![Verdict::Unknown.of("users", &text), Verdict::Unknown.of("cgroup", text)];
        }
    };
    let mut checks = vec![users(&running)];
    checks.extend(running.workers.iter().map(|worker| cgroup(*worker, &format!("worker process {}", worker.pid))));
    if for_worker && running.workers.is_empty() {
        let own = Process { pid: std::process::id(), uid: rustix::process::geteuid().as_raw() };
        checks.push(cgroup(own, "a worker started here"));
    }
    checks
}

/// Returns the process id of a coordinator whose files this process can read.
pub(crate) fn exposed_coordinator() -> io::Result<Option<u32>> {
    Ok(exposed_to(&find()?, rustix::process::geteuid().as_raw()).map(|coordinator| coordinator.pid))
}

fn exposed_to(running: &Running, uid: u32) -> Option<&Process> {
    running.coordinators.iter().find(|coordinator| coordinator.uid == uid || uid == 0)
}

fn find() -> io::Result<Running> {
    let mut running = Running::default();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        // The process may have exited meanwhile.
        let (Ok(line), Ok(owner)) = (fs::read(entry.path().join("cmdline")), entry.metadata()) else { continue };
        match subcommand(&line).as_deref() {
            Some("coordinator") => running.coordinators.push(Process { pid, uid: owner.uid() }),
            Some("worker") => running.workers.push(Process { pid, uid: owner.uid() }),
            _ => {}
        }
    }
    Ok(running)
}

fn subcommand(line: &[u8]) -> Option<String> {
    let words: Vec<_> = line.strip_suffix(b"\0")?.split(|byte| *byte == 0).map(OsStr::from_bytes).collect();
    Path::new(words.first()?).file_name().filter(|name| name.as_bytes().starts_with(b"muster"))?;
    // Another version of muster may have other options.
    Some(Cli::command().ignore_errors(true).try_get_matches_from(words).ok()?.subcommand_name()?.to_owned())
}

fn users(running: &Running) -> Check {
    for Process { pid, uid } in &running.workers {
        if let Some(exposed) = exposed_to(running, *uid) {
            let text = format!(
                "worker process {pid} runs as user {uid}, so its tests can read the keys and change the data of \
                 coordinator process {}: give the worker a user of its own",
                exposed.pid
            );
            return Verdict::Warning.of("users", text);
        }
    }
    let counts = format!("coordinators: {}, workers: {}", running.coordinators.len(), running.workers.len());
    Verdict::Ok.of("users", format!("no worker runs here as a coordinator's user ({counts})"))
}

fn cgroup(process: Process, who: &str) -> Check {
    match cgroup_obstacle(process) {
        Ok(None) => Verdict::Ok.of("cgroup", format!("{who} may create control groups for its tests")),
        Ok(Some(why)) => Verdict::Warning.of("cgroup", format!("processes of tests can outlive {who}: {why}")),
        Err(error) => Verdict::Unknown.of("cgroup", format!("cannot read the control group of {who}: {error}")),
    }
}

fn cgroup_obstacle(process: Process) -> io::Result<Option<String>> {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    if release.split(['.', '-']).map_while(|part| part.parse::<u32>().ok()).lt(CGROUP_KILL_LINUX) {
        return Ok(Some(format!("Linux {release} cannot kill a control group; use 5.14 or newer")));
    }
    let Some(group) = muster_worker::cgroup_of(process.pid)? else {
        return Ok(Some("no cgroup2 file system is mounted; mount one".into()));
    };
    let is_writable = [0, fs::metadata(&group)?.uid()].contains(&process.uid)
        && !statvfs(&group)?.f_flag.contains(StatVfsMountFlags::RDONLY);
    Ok((!is_writable).then(|| format!("it cannot write to {}; use a unit with Delegate=yes", group.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_needs_a_user_of_its_own() {
        let verdict = |uid| {
            users(&Running { coordinators: vec![Process { pid: 1, uid: 7 }], workers: vec![Process { pid: 2, uid }] })
        };
        assert_eq!([7, 0, 8].map(|uid| verdict(uid).verdict), [Verdict::Warning, Verdict::Warning, Verdict::Ok]);
    }

    #[test]
    fn subcommand_is_found_among_options() {
        let line = b"/bin/muster\0--data-dir\0worker\0coordinator\0--newer-option\0";
        assert_eq!(subcommand(line).as_deref(), Some("coordinator"));
        assert_eq!(subcommand(b"celery\0worker\0"), None);
    }
}
