//! The file of a report. It is written beside its destination and then renamed, so it appears complete or not at all.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::limits::LINKS_MAX;

/// A file that is not written yet.
pub(crate) struct ReportFile {
    path: PathBuf,
    /// `None` if the destination is a device or a pipe.
    temporary: Option<Temporary>,
}

impl ReportFile {
    /// Creates the temporary file and its directory.
    pub(crate) fn create(path: &Path, run_id: &str) -> io::Result<Self> {
        let is_special = is_special(path);
        let path = &if is_special { path.to_owned() } else { behind_links(path) };
        let name = path.file_name().filter(|_| !path.is_dir());
        let name =
            name.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "it names a directory, not a file"))?;
        let mut temporary_name = std::ffi::OsString::from(".");
        temporary_name.push(name);
        temporary_name.push(format!(".{run_id}.{}.tmp", std::process::id()));
        let temporary = match is_special {
            true => None,
            false => Some(Temporary::create(path.with_file_name(temporary_name))?),
        };
        Ok(Self { path: path.to_owned(), temporary })
    }

    /// Writes the file and moves it to its place. After an error, an older file is unchanged.
    pub(crate) fn finish(self, content: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        let write = |file: &File| {
            let mut out = BufWriter::new(file);
            content(&mut out)?;
            out.flush()
        };
        let Some(temporary) = &self.temporary else {
            return write(&open_special(&self.path)?);
        };
        write(&temporary.file)?;
        temporary.file.sync_all()?;
        std::fs::rename(&temporary.path, &self.path)
    }
}

/// Returns true if the path is written to directly: a device, a pipe, or the target of a descriptor of this process.
fn is_special(path: &Path) -> bool {
    path.metadata().is_ok_and(|there| !there.is_file())
        || ["/dev/fd", "/dev/stdout", "/dev/stderr", "/proc"].iter().any(|dir| path.starts_with(dir))
}

/// Opens such a path without overwriting anything. Standard output shares its position with later lines.
fn open_special(path: &Path) -> io::Result<File> {
    match path.to_str() {
        Some("/dev/stdout" | "/dev/fd/1" | "/proc/self/fd/1") => Ok(rustix::io::dup(io::stdout())?.into()),
        Some("/dev/stderr" | "/dev/fd/2" | "/proc/self/fd/2") => Ok(rustix::io::dup(io::stderr())?.into()),
        _ => File::options().append(true).open(path),
    }
}

/// Returns the file to which a link points. This file is written, and the link remains.
fn behind_links(path: &Path) -> PathBuf {
    let mut at = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(next) = std::fs::read_link(&at) else { return at };
        at = at.parent().unwrap_or_else(|| Path::new("")).join(next);
    }
    path.to_owned()
}

/// Temporary file that is used until the report is complete.
struct Temporary {
    path: PathBuf,
    file: File,
}

impl Temporary {
    fn create(path: PathBuf) -> io::Result<Self> {
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        Ok(Self { file: File::create(&path)?, path })
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // After the rename, the file no longer exists. Otherwise its content is not needed.
        let _ = std::fs::remove_file(&self.path);
    }
}
