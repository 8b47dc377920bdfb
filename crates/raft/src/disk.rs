//! File operations for snapshots, the identity and archives, behind a trait. It is implemented by [`RealDisk`], and by
//! [`crate::MemDisk`], which can lose data that was not synced.
//!
//! A file's bytes are durable after [`DiskFile::fsync`], and its name after [`Disk::fsync_dir`] of its directory. This
//! crate creates files only with [`write_atomically`]. The Raft log does its own file IO.

use std::ffi::OsString;
use std::fmt::Debug;
use std::fs;
use std::io::{self, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::with_path;
use crate::limits::{BACKGROUND_PAUSE, CUT_PAUSE, CUT_STEP_BYTES, SNAPSHOT_BUFFER_BYTES, UNSYNCED_BYTES_MAX};

/// Storage for files. Every error names the file.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Creates an empty file, and replaces an existing one.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file for writing at its end, and creates it if it does not exist.
    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file that is no longer needed, to overwrite it from its beginning. This avoids freeing and allocating
    /// its space, during which a file system blocks every fsync. [`DiskFile::cut`] sets its new end.
    fn reuse(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.create(path)
    }
    /// Opens a file for reading.
    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>>;
    /// Reads a whole file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Renames a file, also to another directory, and replaces an existing one.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Returns the files of a directory, sorted by name.
    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>>;
    /// Creates a directory and its parents.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn fsync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns the number of bytes that an ordinary user can still write.
    fn free_space_bytes(&self, dir: &Path) -> io::Result<u64>;
}

/// A file being written.
pub trait DiskFile: Write + Send {
    /// Makes the written data durable. After an error, the state of the file is unknown: never try again.
    fn fsync(&mut self) -> io::Result<()>;
    /// Ends the file after the written data. A reused file may have been longer.
    fn cut(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A file in a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiskEntry {
    /// Its name.
    pub name: OsString,
    /// Its size.
    pub bytes: u64,
}

/// Writes a file atomically: after a crash it has either the new content or the old one. It writes a temporary file
/// beside it, and then calls fsync, rename, and fsync of the directory. Returns the size of the file.
pub fn write_atomically(
    disk: &dyn Disk,
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<u64> {
    let temporary = temporary_of(path);
    let paced = disk.create(&temporary).map(|file| Paced { file, unsynced: 0, pause: Duration::ZERO });
    write_and_rename(disk, paced, &temporary, path, fill)
}

/// Works like [`write_atomically`], for a large file that is not urgent. Pauses leave processors and disk to other
/// work. If the file `spare` exists, it is no longer needed, so it is overwritten and then no longer exists.
pub(crate) fn write_in_background(
    disk: &dyn Disk,
    spare: &Path,
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<u64> {
    let temporary = temporary_of(path);
    let file = match disk.rename(spare, &temporary) {
        Ok(()) => disk.reuse(&temporary),
        Err(error) if error.kind() == io::ErrorKind::NotFound => disk.create(&temporary),
        Err(error) => Err(error),
    };
    let paced = file.map(|file| Paced { file, unsynced: 0, pause: BACKGROUND_PAUSE });
    write_and_rename(disk, paced, &temporary, path, fill)
}

/// File whose data is synced in small parts. Otherwise the kernel would collect a large file and write it at once, and
/// every fsync of the log would wait for that.
struct Paced {
    file: Box<dyn DiskFile>,
    unsynced: usize,
    /// Pause after each part that was synced.
    pause: Duration,
}

impl Write for Paced {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.unsynced += written;
        if self.unsynced >= UNSYNCED_BYTES_MAX {
            self.file.fsync()?;
            self.unsynced = 0;
            std::thread::sleep(self.pause);
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Suffix of an incomplete file.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";

fn temporary_of(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(TEMPORARY_SUFFIX);
    PathBuf::from(name)
}

fn write_and_rename(
    disk: &dyn Disk,
    file: io::Result<Paced>,
    temporary: &Path,
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<u64> {
    let written = file.and_then(|file| {
        let mut out = Counted { inner: BufWriter::with_capacity(SNAPSHOT_BUFFER_BYTES, file), bytes: 0 };
        fill(&mut out)?;
        let Paced { mut file, .. } = out.inner.into_inner().map_err(io::IntoInnerError::into_error)?;
        file.cut()?;
        file.fsync()?;
        fail::fail_point!("raft-file-before-rename");
        disk.rename(temporary, path)?;
        fail::fail_point!("raft-file-after-rename");
        disk.fsync_dir(path.parent().unwrap_or_else(|| Path::new("/")))?;
        Ok(out.bytes)
    });
    if written.is_err() {
        // The caller needs the error above. If the file cannot be removed, the next start removes it.
        let _ = disk.remove(temporary);
    }
    written
}

struct Counted {
    inner: BufWriter<Paced>,
    bytes: u64,
}

impl Write for Counted {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(buf)?;
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

struct RealFile {
    file: fs::File,
    path: PathBuf,
}

impl Write for RealFile {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.file.write(buf).map_err(|e| with_path("write", &self.path, &e))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for RealFile {
    fn fsync(&mut self) -> io::Result<()> {
        // The timestamps of a file are not important enough to wait for.
        self.file.sync_data().map_err(|e| with_path("fsync", &self.path, &e))
    }

    /// Shortens the file in steps. Freeing the space of a large file at once would block every fsync.
    fn cut(&mut self) -> io::Result<()> {
        let mut cut = || {
            let end = self.file.stream_position()?;
            let mut bytes = self.file.metadata()?.len();
            while bytes > end {
                bytes = end.max(bytes.saturating_sub(CUT_STEP_BYTES));
                self.file.set_len(bytes)?;
                std::thread::sleep(CUT_PAUSE);
            }
            Ok(())
        };
        cut().map_err(|e: io::Error| with_path("shorten", &self.path, &e))
    }
}

impl Disk for RealDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = fs::File::create(path).map_err(|e| with_path("create", path, &e))?;
        Ok(Box::new(RealFile { file, path: path.into() }))
    }

    fn append(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = fs::OpenOptions::new().append(true).create(true).open(path);
        let file = file.map_err(|e| with_path("open", path, &e))?;
        Ok(Box::new(RealFile { file, path: path.into() }))
    }

    fn reuse(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = fs::OpenOptions::new().write(true).open(path).map_err(|e| with_path("open", path, &e))?;
        Ok(Box::new(RealFile { file, path: path.into() }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>> {
        let file = fs::File::open(path).map_err(|e| with_path("open", path, &e))?;
        Ok(Box::new(file))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path).map_err(|e| with_path("read", path, &e))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to).map_err(|e| with_path("rename", from, &e))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path).map_err(|e| with_path("remove", path, &e))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        let failed = |e: io::Error| with_path("list", dir, &e);
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let metadata = match entry.metadata() {
                // Another thread has renamed or removed the file since its name was read.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => metadata.map_err(failed)?,
            };
            if metadata.is_file() {
                entries.push(DiskEntry { name: entry.file_name(), bytes: metadata.len() });
            }
        }
        entries.sort();
        Ok(entries)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir).map_err(|e| with_path("create", dir, &e))
    }

    fn fsync_dir(&self, dir: &Path) -> io::Result<()> {
        let synced = fs::File::open(dir).and_then(|handle| handle.sync_all());
        synced.map_err(|e| with_path("fsync", dir, &e))
    }

    fn free_space_bytes(&self, dir: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(dir).map_err(|e| with_path("stat", dir, &e.into()))?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_survives_renames_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let (temporary, vote) = (dir.path().join("vote.tmp"), dir.path().join("vote"));
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                for _ in 0..5_000 {
                    fs::write(&temporary, "").unwrap();
                    fs::rename(&temporary, &vote).unwrap();
                }
            });
            while !writer.is_finished() {
                RealDisk.list(dir.path()).unwrap();
            }
        });
        assert_eq!(RealDisk.list(dir.path()).unwrap(), [DiskEntry { name: "vote".into(), bytes: 0 }]);
    }
}
