//! Coverage: each process writes its own profile, which is added to the profile of the whole run, as `go test` does it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

/// Property with the coverage of a package, which the result of its last test has.
pub(super) const PROPERTY: &str = "coverage";

/// Adds the profile `own` of a process to that of the run, if it exists, and removes it. Skips its first line with the
/// mode, which is the same in both.
pub(super) fn add(own: &Path, all: &Path) -> io::Result<()> {
    let text = match fs::read(own) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read?,
    };
    fs::remove_file(own)?;
    let head = text.iter().position(|byte| *byte == b'\n').map_or(text.len(), |at| at + 1);
    let mut profile = File::options().append(true).open(all)?;
    // Other packages may end at the same time. Closing the file releases the lock.
    flock(&profile, FlockOperation::LockExclusive)?;
    profile.write_all(&text[head..])
}

/// Returns the path at which a process writes its own profile.
pub(super) fn own_in(dir: &Path, id: u64) -> PathBuf {
    dir.join(format!("coverage.{id}"))
}

/// Returns the percentage that a program prints at its end: `coverage: 66.7% of statements`.
pub(super) fn told_in(text: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(text);
    let told = text.lines().find_map(|line| line.strip_prefix("coverage: "))?;
    Some(muster_frameworks::printable(told.trim().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_merge_without_first_lines() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (own, all) = (own_in(dir.path(), 7), dir.path().join("all"));
        fs::write(&all, "mode: set\n").expect("writable");
        for line in ["m/a.go:1.2,3.4 1 1\n", "m/b.go:1.2,3.4 1 0\n"] {
            fs::write(&own, format!("mode: set\n{line}")).expect("writable");
            add(&own, &all).expect("added");
        }
        add(&own, &all).expect("a process that crashed has none");
        let text = fs::read_to_string(&all).expect("there");
        assert_eq!(text, "mode: set\nm/a.go:1.2,3.4 1 1\nm/b.go:1.2,3.4 1 0\n");
    }

    #[test]
    fn percentages_are_found() {
        assert_eq!(
            told_in(b"bye\ncoverage: 66.7% of statements in ./...\n").as_deref(),
            Some("66.7% of statements in ./...")
        );
        assert_eq!(told_in(b"my coverage: 1%\n"), None);
    }
}
