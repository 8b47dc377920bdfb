//! Limits the log of a process that `muster cluster` or `muster recover` has started. The process does this itself,
//! because it outlives its starter. The file is copied and emptied, since child processes hold it open, too.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::limits::{LOG_FILE_BYTES_MAX, LOG_FILE_POLL};

/// Set by the starter: the absolute path of the file that standard error appends to.
pub(crate) const VARIABLE: &str = "MUSTER_ROTATED_LOG";

/// Starts the thread that rotates the log, if the starter has asked for it.
pub(crate) fn begin() -> io::Result<()> {
    let Some(path) = std::env::var_os(VARIABLE).map(PathBuf::from) else { return Ok(()) };
    let log = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let own = log.metadata()?;
    // A start script may have sent the output elsewhere.
    if !fs::metadata(&path).is_ok_and(|named| (named.dev(), named.ino()) == (own.dev(), own.ino())) {
        return Ok(());
    }
    std::thread::Builder::new().name("log-rotation".into()).spawn(move || watch(&log, &path)).map(drop)
}

fn watch(log: &File, path: &Path) {
    let mut was_logged = false;
    loop {
        std::thread::sleep(LOG_FILE_POLL);
        let rotated = rotate_if_full(log, path);
        if let (Err(error), false) = (&rotated, was_logged) {
            tracing::warn!("cannot rotate {}: {error}", path.display());
        }
        was_logged = rotated.is_err();
    }
}

fn rotate_if_full(log: &File, path: &Path) -> io::Result<()> {
    if log.metadata()?.len() < LOG_FILE_BYTES_MAX {
        return Ok(());
    }
    // Lines written between the two steps would be lost.
    let _locks = (io::stdout().lock(), io::stderr().lock());
    fs::copy(path, path.with_extension("log.old"))?;
    log.set_len(0)
}
