//! A control group for the keeper and all processes below it, where the kernel lets muster create one (cgroup version
//! 2, as root or in a delegated subtree). With it, even a process that removed all its marks is found after the keeper
//! and the worker were both killed.
//!
//! The keeper creates the group and enters it before it starts anything. The next process that handles the spool kills
//! and removes the group. The group's path is stored beside the spool.

use std::fs;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::limits::CGROUP_LOOK_MS;
use crate::system::procfs;

/// Prefix of the names of muster's groups.
const NAME: &str = "muster-";

/// Reason why there is no control group.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoGroup {
    #[error("no cgroup v2 file system is mounted")]
    NotMounted,
    #[error("{path}: {source}")]
    Refused { path: PathBuf, source: io::Error },
}

fn file_of(spool: &Path) -> PathBuf {
    spool.with_extension("cgroup")
}

/// Returns the path in this file. It is empty if the keeper was killed, or the disk was full, before the group existed.
fn recorded(file: &Path) -> io::Result<Option<PathBuf>> {
    let path = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        path => path?,
    };
    Ok((!path.is_empty()).then(|| PathBuf::from(std::ffi::OsString::from_vec(path))))
}

/// The kernel answers `ENODEV` if the group is removed during the call, or after its file was opened.
fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(libc::ENODEV)
}

/// Creates a group below this process's own group and moves this process into it.
pub(crate) fn enter(spool: &Path, cookie: u64) -> Result<(), NoGroup> {
    let mountinfo = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let parent = own_group(&mountinfo, &own).ok_or(NoGroup::NotMounted)?;
    let group = parent.join(format!("{NAME}{cookie:016x}"));
    let refused = |path: &Path| {
        let path = path.to_owned();
        move |source| NoGroup::Refused { path, source }
    };
    sweep(&parent);
    // The path is written first, because a group without a recorded path would never be removed.
    let file = file_of(spool);
    fs::write(&file, group.as_os_str().as_bytes()).map_err(refused(&file))?;
    let made = fs::create_dir(&group).map_err(refused(&group)).and_then(|()| {
        // The pressure of this group is never read, and recording it makes every process start slower.
        let _ = fs::write(group.join("cgroup.pressure"), "0");
        // This file needs Linux 5.14. Without it the group cannot be killed as a whole.
        let kill = group.join("cgroup.kill");
        fs::metadata(&kill).map_err(refused(&kill))?;
        let members = group.join("cgroup.procs");
        fs::write(&members, std::process::id().to_string()).map_err(refused(&members))
    });
    if made.is_err() {
        // These calls fail if the group or the file was not created, which is fine.
        let _ = fs::remove_dir(&group);
        let _ = fs::remove_file(&file);
    }
    made
}

/// Moves this process, the last one in its group, back to the parent group. If the group cannot be removed yet, the
/// next process that handles the spool removes it.
pub(crate) fn leave(spool: &Path) -> io::Result<()> {
    let file = file_of(spool);
    let Some(group) = recorded(&file)? else { return Ok(()) };
    let members = group.with_file_name("cgroup.procs");
    fs::write(&members, std::process::id().to_string())?;
    if fs::remove_dir(&group).is_ok() { fs::remove_file(&file) } else { Ok(()) }
}

/// Removes empty groups of killed keepers whose data directory no longer exists. Groups with processes cannot be
/// removed. A keeper that has just created its group but not entered it may lose it, and then runs without a group.
fn sweep(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().filter_map(Result::ok);
    for entry in entries.filter(|entry| entry.file_name().as_bytes().starts_with(NAME.as_bytes())) {
        let _ = fs::remove_dir(entry.path());
    }
}

/// Returns the directory of a process's control group; `None` without cgroup version 2.
///
/// # Errors
/// Fails if `/proc` does not show the process.
pub fn cgroup_of(pid: u32) -> io::Result<Option<PathBuf>> {
    Ok(own_group(&fs::read_to_string("/proc/self/mountinfo")?, &fs::read_to_string(format!("/proc/{pid}/cgroup"))?))
}

/// Returns the directory of the calling process's group; `None` without version 2.
fn own_group(mountinfo: &str, own: &str) -> Option<PathBuf> {
    let inside = own.lines().find_map(|line| line.strip_prefix("0::"))?;
    mountinfo.lines().find_map(|line| {
        let (before, after) = line.split_once(" - ")?;
        let mut fields = before.split(' ').skip(3);
        let (root, point) = (fields.next()?, fields.next()?);
        let is_unified = after.split(' ').next() == Some("cgroup2");
        // A mount may show only a part of the tree.
        let below = Path::new(inside).strip_prefix(root).ok().filter(|_| is_unified)?;
        Some(Path::new(point).join(below))
    })
}

/// Kills all remaining processes in the group of a dead keeper, waits until they have exited, and removes the group.
/// Returns the number of these processes, without the keeper, which may still be exiting. Returns 0 if there is no
/// group.
///
/// # Errors
/// The group exists and cannot be emptied or removed.
pub(crate) fn kill(spool: &Path, cookie: u64, keeper: Option<u32>, wait: Duration) -> io::Result<u32> {
    let file = file_of(spool);
    let Some(group) = recorded(&file)? else { return Ok(0) };
    let is_ours = group.file_name().is_some_and(|name| name.as_bytes() == format!("{NAME}{cookie:016x}").as_bytes());
    if !is_ours {
        return Err(io::Error::other(format!(
            "{} names {}, which is not the control group of its keeper",
            file.display(),
            group.display()
        )));
    }
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", group.display()));
    let members = members(&group, keeper).map_err(named)?;
    if members > 0 {
        match fs::write(group.join("cgroup.kill"), "1") {
            Err(error) if is_gone(&error) => {}
            written => written.map_err(named)?,
        }
    }
    let deadline = Instant::now() + wait;
    loop {
        match fs::remove_dir(&group) {
            Ok(()) => break,
            Err(error) if is_gone(&error) => break,
            Err(error) if error.raw_os_error() == Some(libc::EBUSY) && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(CGROUP_LOOK_MS));
            }
            Err(error) => return Err(named(error)),
        }
    }
    fs::remove_file(&file)?;
    Ok(members)
}

/// Returns the number of running processes in the group itself, without the keeper.
fn members(group: &Path, keeper: Option<u32>) -> io::Result<u32> {
    let text = match fs::read_to_string(group.join("cgroup.procs")) {
        Err(error) if is_gone(&error) => return Ok(0),
        text => text?,
    };
    let keeper = keeper.and_then(|pid| i32::try_from(pid).ok());
    let runs =
        |pid: &i32| Some(*pid) != keeper && procfs::stat(*pid).ok().flatten().is_some_and(|stat| !stat.is_over());
    Ok(u32::try_from(text.lines().filter_map(|pid| pid.parse().ok()).filter(runs).count()).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
25 1 0:20 / /proc rw,nosuid - proc proc rw
30 25 0:26 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu
31 25 0:27 / /sys/fs/cgroup/unified rw,relatime shared:9 - cgroup2 cgroup2 rw
";

    #[test]
    fn own_cgroup_is_found_under_mount() {
        let found = own_group(MOUNTS, "9:name=systemd:/x\n0::/user.slice/a.scope\n");
        assert_eq!(found, Some(PathBuf::from("/sys/fs/cgroup/unified/user.slice/a.scope")));
        assert_eq!(own_group(MOUNTS, "9:name=systemd:/\n"), None, "version 1 only");
        assert_eq!(own_group("", "0::/\n"), None, "not mounted");
    }

    #[test]
    fn partial_mount_shows_its_subtree() {
        let part = "31 25 0:27 /docker/abc /sys/fs/cgroup rw - cgroup2 cgroup rw\n";
        assert_eq!(own_group(part, "0::/docker/abc/x\n"), Some(PathBuf::from("/sys/fs/cgroup/x")));
        assert_eq!(own_group(part, "0::/other\n"), None);
    }

    #[test]
    fn foreign_cgroup_path_is_not_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let spool = dir.path().join("1.spool");
        let victim = dir.path().join("victim");
        fs::create_dir(&victim).expect("made");
        fs::write(file_of(&spool), victim.as_os_str().as_bytes()).expect("written");
        kill(&spool, 7, None, Duration::ZERO).expect_err("not ours");
        assert!(victim.exists());
    }

    #[test]
    fn keeper_killed_while_it_notes_its_group() {
        let dir = tempfile::tempdir().expect("a directory");
        let spool = dir.path().join("1.spool");
        fs::write(file_of(&spool), "").expect("written");
        assert_eq!(kill(&spool, 7, None, Duration::ZERO).expect("there is no group yet"), 0);
    }

    /// Every keeper on the machine removes empty groups when it starts, at any moment.
    #[test]
    fn group_may_vanish_while_it_is_killed() {
        let dir = tempfile::tempdir().expect("a directory");
        let spool = dir.path().join("1.spool");
        let own = cgroup_of(std::process::id()).expect("this process");
        let Some(parent) = own.and_then(|own| tempfile::tempdir_in(own).ok()) else {
            eprintln!("SKIPPED: this system lets muster make no control group (version 2)");
            return;
        };
        let group = parent.path().join(format!("{NAME}{:016x}", 7));
        let turn = std::sync::Barrier::new(2);
        let rounds = 2_000;
        let errors: Vec<io::Error> = std::thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..rounds {
                    turn.wait();
                    sweep(parent.path());
                    turn.wait();
                }
            });
            let round = |_| {
                let made =
                    fs::create_dir(&group).and_then(|()| fs::write(file_of(&spool), group.as_os_str().as_bytes()));
                turn.wait();
                let killed = kill(&spool, 7, None, Duration::ZERO);
                turn.wait();
                made.and(killed).err()
            };
            (0..rounds).filter_map(round).collect()
        });
        fs::remove_dir(parent.keep()).expect("no group is left");
        assert!(errors.is_empty(), "{} errors, such as {:?}", errors.len(), errors.first());
    }
}
