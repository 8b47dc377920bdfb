//! Detects if a file has changed since it was read, with a single query to the file system.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::limits::SETTLED_MS;

/// Identity and change time of a file when it was read.
#[derive(Clone, Debug)]
pub(crate) struct Stamp {
    identity: (u64, u64, u64),
    changed: (i64, i64),
    /// True if the file was old enough when it was read that a later change gets a later timestamp.
    settled: bool,
}

impl Stamp {
    fn of(metadata: &Metadata) -> Self {
        let changed = (metadata.ctime(), metadata.ctime_nsec());
        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(changed.0).unwrap_or(0));
        let settled = SystemTime::now().duration_since(at).is_ok_and(|age| age > Duration::from_millis(2 * SETTLED_MS));
        Self { identity: (metadata.dev(), metadata.ino(), metadata.size()), changed, settled }
    }

    /// Returns true if the file at `path` is certainly the one that was read.
    pub(crate) fn still_holds(&self, path: &Path) -> bool {
        let now = std::fs::metadata(path).map(|metadata| Self::of(&metadata));
        self.settled && now.is_ok_and(|now| now.identity == self.identity && now.changed == self.changed)
    }
}

/// Reads a file with its stamp.
pub(crate) fn read(path: &Path, bytes_max: u64) -> io::Result<(Vec<u8>, Metadata, Stamp)> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("it has more than {bytes_max} bytes")));
    }
    let stamp = Stamp::of(&metadata);
    Ok((bytes, metadata, stamp))
}

/// Returns true if only the owner can use the file, or if root lets this user read it through a group or an ACL.
/// systemd and Kubernetes pass secrets to a service in that way.
pub fn is_private(metadata: &Metadata) -> bool {
    is_private_for(rustix::process::geteuid().as_raw(), metadata.uid(), metadata.mode())
}

fn is_private_for(user: u32, owner: u32, mode: u32) -> bool {
    let forbidden = if owner == 0 && user != 0 { 0o037 } else { 0o077 };
    mode & forbidden == 0
}

/// Fails unless the file [is private](is_private).
pub(crate) fn check_private(path: &Path, metadata: &Metadata) -> io::Result<()> {
    if is_private(metadata) {
        return Ok(());
    }
    let why = format!("other users can read or write it: run chmod 600 {}", path.display());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_may_share_a_secret_with_a_group() {
        assert!(is_private_for(7, 7, 0o600) && is_private_for(7, 0, 0o640) && is_private_for(7, 0, 0o440));
        for (user, owner, mode) in [(7, 7, 0o640), (7, 8, 0o640), (0, 0, 0o640), (7, 0, 0o660), (7, 0, 0o644)] {
            assert!(!is_private_for(user, owner, mode), "{user} {owner} {mode:o}");
        }
    }
}
