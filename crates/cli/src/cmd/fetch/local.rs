//! Compares a worker's version of a file with the one in the project, and puts it there.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, SystemTime};

use muster_proto::v1::WorkspaceFile;

use crate::workspace::{digest_of, shown};

/// Directories of git and of muster, in which nothing is written.
const PROTECTED: [&str; 2] = [".git", ".muster"];
/// Extensions of files that Python executes.
const CODE: [&str; 4] = ["pth", "py", "pyc", "so"];

/// Returns true if the project has this version. `None` stands for a deleted file; directories are never deleted.
pub(super) fn has(path: &Path, version: Option<&WorkspaceFile>) -> bool {
    match (path.symlink_metadata(), version) {
        (Ok(meta), Some(file)) if meta.is_file() && meta.len() == file.bytes => {
            digest_of(path).is_ok_and(|(digest, _)| digest.bytes() == &file.digest[..])
        }
        (Ok(_), Some(_)) => false,
        (Ok(meta), None) => meta.is_dir(),
        (Err(_), version) => version.is_none(),
    }
}

/// Returns true if the file got its content after this time. Empty files do not count: listing the tests creates some.
pub(super) fn is_newer(path: &Path, than: SystemTime) -> bool {
    path.symlink_metadata().is_ok_and(|meta| meta.len() > 0 && changed_at(&meta) > than)
}

/// Returns true if pytest wrote this file while it listed the tests here. Such a report is still without results.
pub(super) fn is_early_report(path: &Path, listing: &Range<SystemTime>) -> bool {
    !path.extension().is_some_and(|end| CODE.iter().any(|code| end == *code))
        && path.symlink_metadata().is_ok_and(|meta| listing.contains(&changed_at(&meta)))
}

fn changed_at(meta: &Metadata) -> SystemTime {
    let (seconds, nanos) = (meta.ctime().try_into().unwrap_or(0), meta.ctime_nsec().try_into().unwrap_or(0));
    SystemTime::UNIX_EPOCH + Duration::new(seconds, nanos)
}

/// Writes a file atomically, with the content that `fill` gives it.
pub(super) fn write(
    root: &Path,
    below: &Path,
    executable: bool,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    refuse_detours(root, below)?;
    let path = root.join(below);
    let dir = path.parent().unwrap_or(root);
    fs::create_dir_all(dir)?;
    // The umask applies to this mode.
    let mode = Permissions::from_mode(if executable { 0o777 } else { 0o666 });
    let mut new = tempfile::Builder::new().prefix(".muster-").permissions(mode).tempfile_in(dir)?;
    if let Ok(old) = path.metadata() {
        new.as_file().set_permissions(old.permissions())?;
    }
    fill(new.as_file_mut())?;
    new.persist(path).map(drop).map_err(|failed| failed.error)
}

pub(super) fn delete(root: &Path, below: &Path) -> io::Result<()> {
    refuse_detours(root, below)?;
    fs::remove_file(root.join(below))
}

/// The path comes from another machine, and must not lead out of the project's own files.
fn refuse_detours(root: &Path, below: &Path) -> io::Result<()> {
    if below.iter().any(|part| PROTECTED.iter().any(|name| part.eq_ignore_ascii_case(name))) {
        return Err(io::Error::other("muster does not write there"));
    }
    match below.ancestors().find(|part| !part.as_os_str().is_empty() && root.join(part).is_symlink()) {
        Some(link) => Err(io::Error::other(format!("{} is a symbolic link", shown(link)))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn put(root: &Path, below: &str) -> io::Result<()> {
        write(root, Path::new(below), true, |file| file.write_all(b"new"))
    }

    #[test]
    fn failed_write_leaves_the_old_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        fs::write(&path, "old").and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o600))).expect("ours");
        assert!(write(dir.path(), Path::new("a"), false, |_| Err(io::Error::other("full"))).is_err());
        assert_eq!(fs::read(&path).expect("it is there"), b"old");
        put(dir.path(), "a").expect("writable");
        assert_eq!(fs::read(&path).expect("it is there"), b"new");
        assert_eq!(path.metadata().expect("it is there").mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 1);
    }

    #[test]
    fn nothing_is_written_through_links_or_in_git() {
        let [dir, outside] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        fs::write(outside.path().join("kept"), "").expect("writable");
        std::os::unix::fs::symlink(outside.path(), dir.path().join("link")).expect("writable");
        for below in ["link", "link/a", "link/a/b", ".git/config", "sub/.GIT/config"] {
            assert!(put(dir.path(), below).is_err(), "{below}");
        }
        assert!(delete(dir.path(), Path::new("link/kept")).is_err());
        assert_eq!(fs::read_dir(outside.path()).expect("readable").count(), 1);
    }
}
