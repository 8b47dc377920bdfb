//! Directories and files that outlive the build of Go.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Creates a directory in `home` that only this process uses.
pub(super) fn room(home: &Path, name: &str) -> io::Result<PathBuf> {
    fs::create_dir_all(home)?;
    // Process ids are reused, so the directory may already exist.
    let mut dirs = (0..).map(|number: u32| home.join(format!("{name}.{}.{number}", std::process::id())));
    let made = dirs.find_map(|dir| match fs::create_dir(&dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => None,
        made => Some(made.map(|()| dir)),
    });
    made.ok_or_else(|| io::Error::other("no unused directory name is left"))?
}

/// Creates a hard link to a file, or a copy.
pub(super) fn second(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop))
}
