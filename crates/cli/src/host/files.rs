//! The two small files of a data directory that every command reads: `format` and `host.json`.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use muster_proto::version::DATA_DIR_FORMAT;
use serde::{Deserialize, Serialize};

use super::place::ProjectDir;
use crate::exit_code::Failure;
use crate::limits::SMALL_FILE_BYTES_MAX;

/// Identifies the process that hosts. Valid only while that process holds the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostFile {
    /// The process.
    pub(crate) pid: u32,
    /// Socket on which the process listens.
    pub(crate) socket: PathBuf,
    /// Version of muster that the process runs.
    pub(crate) version: String,
    /// Number of tasks that the process runs at once.
    pub(crate) slots: u32,
    /// True if the process can decrypt environments. That of the first release cannot.
    #[serde(default)]
    pub(crate) decrypts: bool,
}

impl HostFile {
    /// Reads the file of the process that hosts. Returns `None` if there is no file yet, or if it is incomplete.
    pub(crate) fn read(place: &ProjectDir) -> Option<Self> {
        let text = read_small(&place.data.host()).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Replaces the file.
    ///
    /// # Errors
    /// When the data directory cannot be written.
    pub(crate) fn write(&self, place: &ProjectDir) -> Result<(), Failure> {
        let mut text = serde_json::to_vec(self).map_err(|error| place.unusable(&error.into()))?;
        text.push(b'\n');
        replace(&place.data.host(), &text, Durable::No).map_err(|error| place.unusable(&error))
    }

    /// Removes the file, if it exists.
    pub(crate) fn remove(place: &ProjectDir) {
        if let Err(error) = std::fs::remove_file(place.data.host())
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot remove host.json; it is ignored while no process holds the lock");
        }
    }
}

/// Checks that this version of muster can read the data, without changing anything. A directory without data is valid.
///
/// # Errors
/// An error that names both versions and says what to do.
pub(crate) fn check_format(place: &ProjectDir) -> Result<(), Failure> {
    let path = place.data.format();
    let text = match read_small(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound && !place.data.raft().exists() => return Ok(()),
        Err(error) => return Err(place.unusable(&io::Error::new(error.kind(), format!("{}: {error}", path.display())))),
    };
    let text = String::from_utf8_lossy(&text);
    match text.trim().parse::<u32>() {
        Ok(DATA_DIR_FORMAT) => Ok(()),
        Ok(format) if format > DATA_DIR_FORMAT => Err(Failure::cluster(format!(
            "the data directory {} has format {format}, and this muster {} knows formats up to {DATA_DIR_FORMAT}\n\
             use the newer muster that wrote it, or choose another place with --data-dir DIR",
            place.data.root().display(),
            env!("CARGO_PKG_VERSION"),
        ))),
        _ => Err(Failure::cluster(format!(
            "{} holds {:?} instead of a format number: this is not a muster data directory, or it is \
             damaged\nchoose another place with --data-dir DIR",
            path.display(),
            text.trim().chars().take(40).collect::<String>(),
        ))),
    }
}

/// Same as [`check_format`], but writes the file if there is no data yet. Only the holder of the exclusive lock may
/// call this.
///
/// # Errors
/// Same as for [`check_format`], or if the data directory cannot be written.
pub(crate) fn ensure_format(place: &ProjectDir) -> Result<(), Failure> {
    check_format(place)?;
    if !place.data.format().exists() {
        let text = format!("{DATA_DIR_FORMAT}\n");
        replace(&place.data.format(), text.as_bytes(), Durable::Yes).map_err(|error| place.unusable(&error))?;
    }
    keep_private(place).map_err(|error| place.unusable(&error))
}

/// Makes muster's own files private if the directory existed before and other users may enter it.
fn keep_private(place: &ProjectDir) -> io::Result<()> {
    const OTHERS: u32 = 0o077;
    let is_open = |path: &Path| std::fs::metadata(path).map(|now| now.permissions().mode() & OTHERS != 0);
    if !is_open(place.data.root())? {
        return Ok(());
    }
    for dir in place.data.private() {
        match DirBuilder::new().mode(0o700).create(&dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => made?,
        }
        if is_open(&dir)? {
            std::fs::set_permissions(&dir, Permissions::from_mode(0o700))?;
        }
    }
    Ok(())
}

/// Removes files in a directory that exited processes have left behind. `owner` returns the process id in a file name.
pub(crate) fn remove_of_the_gone(dir: &Path, owner: impl Fn(&str) -> Option<u32>) {
    // A directory that does not exist yet contains no files.
    let Ok(entries) = std::fs::read_dir(dir) else { return };
    for entry in entries.filter_map(Result::ok) {
        let pid = entry.file_name().to_str().and_then(&owner);
        if pid.is_some_and(|pid| !Path::new("/proc").join(pid.to_string()).exists())
            && let Err(error) = std::fs::remove_file(entry.path())
        {
            tracing::debug!(%error, path = %entry.path().display(), "cannot remove a file of a process that has exited");
        }
    }
}

fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    File::open(path)?.take(SMALL_FILE_BYTES_MAX).read_to_end(&mut text)?;
    Ok(text)
}

#[derive(PartialEq, Eq)]
enum Durable {
    Yes,
    No,
}

/// Writes a new file and renames it, so that a reader sees either the old file or the new one.
fn replace(path: &Path, text: &[u8], durable: Durable) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = File::create(&temporary)?;
    file.write_all(text)?;
    if durable == Durable::Yes {
        file.sync_all()?;
    }
    std::fs::rename(&temporary, path)?;
    if durable == Durable::Yes
        && let Some(dir) = path.parent()
    {
        File::open(dir)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> (tempfile::TempDir, ProjectDir) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = ProjectDir::find(Some(dir.path())).expect("there is a working directory");
        (dir, place)
    }

    #[test]
    fn only_ensure_format_writes_format() {
        let (dir, place) = place();
        check_format(&place).expect("nothing there is fine");
        assert_eq!(std::fs::read_dir(dir.path()).expect("readable").count(), 0);
        ensure_format(&place).expect("writable");
        ensure_format(&place).expect("the same again");
        assert_eq!(std::fs::read_to_string(place.data.format()).expect("it is there"), "1\n");
    }

    #[test]
    fn data_in_existing_dir_is_private() {
        let (dir, place) = place();
        std::fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("our own");
        std::fs::create_dir(place.data.outputs()).expect("writable");
        ensure_format(&place).expect("writable");
        for dir in place.data.private() {
            assert_eq!(std::fs::metadata(&dir).expect("it is there").permissions().mode() & 0o777, 0o700, "{dir:?}");
        }
        assert_eq!(std::fs::metadata(dir.path()).expect("it is there").permissions().mode() & 0o777, 0o755);
    }

    #[test]
    fn newer_format_error_names_versions() {
        let (_dir, place) = place();
        std::fs::write(place.data.format(), "7\n").expect("writable");
        let failure = ensure_format(&place).expect_err("newer");
        assert!(failure.message.contains("format 7") && failure.message.contains("up to 1"), "{failure}");
        assert_eq!(std::fs::read_to_string(place.data.format()).expect("it is there"), "7\n", "nothing was changed");
    }

    #[test]
    fn damaged_data_directory_is_reported() {
        let (_dir, place) = place();
        std::fs::write(place.data.format(), "\x1b[2J").expect("writable");
        assert!(check_format(&place).expect_err("no number").message.contains("not a muster data directory"));
        std::fs::remove_file(place.data.format()).expect("it is there");
        std::fs::create_dir(place.data.raft()).expect("writable");
        assert!(ensure_format(&place).is_err(), "data without a format is damaged");
    }

    #[test]
    fn files_of_live_processes_are_kept() {
        let (dir, _place) = place();
        let (own, gone) = (std::process::id(), u32::MAX);
        for name in [format!("x.{own}"), format!("x.{gone}"), "other".to_owned()] {
            std::fs::write(dir.path().join(name), "").expect("writable");
        }
        remove_of_the_gone(dir.path(), |name| name.strip_prefix("x.")?.parse().ok());
        let left = |name: String| dir.path().join(name).exists();
        assert!(left(format!("x.{own}")) && left("other".into()) && !left(format!("x.{gone}")));
        remove_of_the_gone(&dir.path().join("none"), |_| Some(gone));
    }

    #[test]
    fn partial_host_file_is_ignored() {
        let (_dir, place) = place();
        assert_eq!(HostFile::read(&place), None);
        let host = HostFile { pid: 7, socket: "/x/s".into(), version: "0.1.0".into(), slots: 2, decrypts: true };
        host.write(&place).expect("writable");
        assert_eq!(HostFile::read(&place), Some(host));
        std::fs::write(place.data.host(), "{\"pid\":").expect("writable");
        assert_eq!(HostFile::read(&place), None);
        HostFile::remove(&place);
        HostFile::remove(&place);
        assert!(!place.data.host().exists());
    }
}
