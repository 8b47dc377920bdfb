//! Reads the spool of a dead worker that ran in another process on this machine and had declared its location. A
//! worker's declaration is not trusted. The spool must belong to that session, and no other user may have been able to
//! write it. Only then is it read, and are its processes killed.

use std::ffi::OsStr;
use std::fs::{self, Metadata, OpenOptions};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Component, Path, PathBuf};

use muster_proto::layout::DataDir;
use muster_proto::v1::ProcessIdentity;
use rustix::process::geteuid;

use crate::recovery::spool_reader::{SpoolRecovery, recover_spool};
use crate::spool::{HEADER_BYTES, header};

/// Mode bits that let the group or everybody write.
const MODE_OTHERS_WRITE: u32 = 0o022;
/// Mode bit of a directory in which users cannot rename files of other users.
const MODE_STICKY: u32 = 0o1000;

/// Returns the path under which a worker declares its data directory. No spool is read behind `..` or a link.
pub(crate) fn declared_root(root: &Path) -> std::io::Result<PathBuf> {
    fs::create_dir_all(root)?;
    root.canonicalize()
}

/// Same as [`recover_spool`], for a worker that declared `process`, which contains its data directory.
///
/// # Errors
/// Returns a readable reason if the declaration is not trusted or the spool cannot be read.
pub fn recover_neighbour(process: &ProcessIdentity, session: u64) -> Result<SpoolRecovery, String> {
    let root = Path::new(OsStr::from_bytes(&process.data_dir));
    let plain = |part: Component<'_>| matches!(part, Component::RootDir | Component::Normal(_));
    if !root.is_absolute() || !root.components().all(plain) {
        return Err("its worker did not report a valid data directory".into());
    }
    let data = DataDir::new(root);
    for directory in data.spools().ancestors() {
        let shown = directory.display();
        match fs::symlink_metadata(directory) {
            Ok(found) if may_lead_to_ours(&found, directory.starts_with(root)) => {}
            // Without this directory there is no spool either, so no attempt of the session has ended.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(SpoolRecovery::default()),
            Ok(_) => return Err(format!("other users could have changed {shown}: it is not read")),
            Err(error) => return Err(format!("{shown}: {error}")),
        }
    }
    if !is_of_session(&data.spool(session), process.spool_mark)? {
        return Ok(SpoolRecovery::default());
    }
    recover_spool(&data, session).map_err(|error| error.to_string())
}

/// Returns true for a directory in which only this user or root can replace this user's files.
fn may_lead_to_ours(found: &Metadata, own: bool) -> bool {
    let user = geteuid().as_raw();
    let owner = found.uid() == user || (found.uid() == 0 && !own);
    let closed = found.mode() & MODE_OTHERS_WRITE == 0 || (found.mode() & MODE_STICKY != 0 && !own);
    found.is_dir() && owner && closed
}

/// Returns true if the file at `path` begins as the spool of the session with this mark. Returns false if there is no
/// file.
fn is_of_session(path: &Path, mark: u64) -> Result<bool, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let file = match OpenOptions::new().read(true).custom_flags(flags).open(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        file => file.map_err(failed)?,
    };
    let found = file.metadata().map_err(failed)?;
    if !found.is_file() || found.uid() != geteuid().as_raw() {
        return Err(format!("{} is not a file of this user", path.display()));
    }
    let mut bytes = Vec::new();
    file.take(HEADER_BYTES as u64).read_to_end(&mut bytes).map_err(failed)?;
    match header(&bytes) {
        // The keeper died before it had written a header.
        None if bytes.len() < HEADER_BYTES => Ok(true),
        Some(header) if header.cookie == mark => Ok(true),
        _ => Err(format!("{} is not the spool of that session", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_root_is_trusted() {
        let dir = tempfile::tempdir().expect("a directory");
        std::os::unix::fs::symlink(".", dir.path().join("link")).expect("a link");
        for typed in ["project/../data", "link/data"] {
            let root = declared_root(&dir.path().join(typed)).expect("created");
            let process =
                ProcessIdentity { data_dir: root.as_os_str().as_bytes().to_vec().into(), ..Default::default() };
            assert_eq!(recover_neighbour(&process, 1).err(), None, "{typed}");
        }
    }
}
