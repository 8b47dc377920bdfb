//! Walks through a directory, and notes enough about each file to see later whether it was written.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::cache::named;

/// Values that show if a file was written, by path: inode number, size, change time.
pub(super) type FileStamps = BTreeMap<PathBuf, (u64, u64, i64, i64)>;

pub(super) fn look(dir: &Path) -> io::Result<FileStamps> {
    let mut seen = FileStamps::new();
    walk(
        dir,
        |_| true,
        |below, meta| {
            seen.insert(below.to_owned(), stamp(meta));
            Ok(())
        },
    )?;
    Ok(seen)
}

pub(super) fn stamp(meta: &fs::Metadata) -> (u64, u64, i64, i64) {
    (meta.ino(), meta.size(), meta.ctime(), meta.ctime_nsec())
}

/// Calls `each` for every file, link and directory below `dir`, with its relative path. `enters` gets the full path of a
/// directory, and decides whether its entries are visited.
pub(super) fn walk(
    dir: &Path,
    enters: fn(&Path) -> bool,
    mut each: impl FnMut(&Path, &fs::Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let mut waiting = vec![PathBuf::new()];
    while let Some(parent) = waiting.pop() {
        let at = dir.join(&parent);
        for entry in fs::read_dir(&at).map_err(|error| named(&at, error))? {
            let entry = entry.map_err(|error| named(&at, error))?;
            let below = parent.join(entry.file_name());
            let meta = entry.metadata().map_err(|error| named(&entry.path(), error))?;
            each(&below, &meta)?;
            if meta.is_dir() && enters(&entry.path()) {
                waiting.push(below);
            }
        }
    }
    Ok(())
}
