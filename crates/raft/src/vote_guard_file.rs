//! `restraint.json`: keeps across restarts whether this node withholds its votes (see [`crate::peer::vote_guard`]).
//!
//! Opening the log cuts off the end that an interrupted write left, and the process may be killed right after that. So
//! a node of a cluster records that it withholds its votes *before* it opens its log. It removes that record if nothing
//! was cut off, or when it has caught up. A node that has always run alone has no such file, because no other node
//! relies on its vote.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::disk::{Disk, write_atomically};

/// Version of `restraint.json`. Change log: 1, first.
const RESTRAINT_FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    holds_back: bool,
}

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(crate) struct VoteGuardFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Value in the file before this start; `None` if there is no file and none is needed.
    before: Option<bool>,
}

impl VoteGuardFile {
    /// Must be called before the log is opened. If there is a log, the node withholds its votes from now on.
    /// `is_member`: true if there are other nodes, or will be.
    pub(crate) fn before_opening(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        is_member: bool,
        has_log: bool,
    ) -> io::Result<Self> {
        let before = match disk.read(&path) {
            Ok(bytes) => Some(parse(&path, &bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => is_member.then_some(false),
            Err(error) => return Err(error),
        };
        let file = Self { disk, path, before };
        if has_log && before == Some(false) {
            file.store(true)?;
        }
        Ok(file)
    }

    /// Must be called when the log is open. `was_cut`: whether something was cut off the log. Returns whether the node
    /// withholds its votes.
    pub(crate) fn after_opening(&self, was_cut: bool) -> io::Result<bool> {
        let holds_back = was_cut || self.before == Some(true);
        if !holds_back {
            self.end()?;
        }
        Ok(holds_back)
    }

    /// Records that the node has caught up: it votes again, also after the next start.
    pub(crate) fn end(&self) -> io::Result<()> {
        if self.before.is_some() { self.store(false) } else { Ok(()) }
    }

    fn store(&self, holds_back: bool) -> io::Result<()> {
        let text = serde_json::to_string(&Stored { format: RESTRAINT_FORMAT, holds_back }).map_err(io::Error::from)?;
        write_atomically(self.disk.as_ref(), &self.path, |out| writeln!(out, "{text}")).map(drop)
    }
}

/// Reads the content of the file. A damaged file counts as `true`, because it may have said that the node holds back.
fn parse(path: &Path, bytes: &[u8]) -> io::Result<bool> {
    match serde_json::from_slice::<Stored>(bytes) {
        Ok(stored) if stored.format > RESTRAINT_FORMAT => {
            let (file, found) = (path.display(), stored.format);
            let text = format!(
                "{file} has format {found}, this muster reads up to {RESTRAINT_FORMAT}: use the newer muster that wrote it"
            );
            Err(io::Error::new(io::ErrorKind::InvalidData, text))
        }
        Ok(stored) => Ok(stored.holds_back),
        Err(error) => {
            tracing::warn!("{} is damaged ({error}): this node does not vote until it has caught up", path.display());
            Ok(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemDisk;

    const PATH: &str = "/raft/restraint.json";

    fn disk() -> MemDisk {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/raft")).unwrap();
        disk
    }

    /// Simulates one start. Returns whether the node withholds its votes then.
    fn start(disk: &MemDisk, is_member: bool, was_cut: bool) -> bool {
        let file = VoteGuardFile::before_opening(Arc::new(disk.clone()), PATH.into(), is_member, true).unwrap();
        file.after_opening(was_cut).unwrap()
    }

    #[test]
    fn restraint_lasts_until_caught_up() {
        let disk = disk();
        assert!(!start(&disk, true, false));
        assert!(start(&disk, true, true));
        for is_member in [true, false] {
            disk.crash();
            assert!(start(&disk, is_member, false), "it has not caught up yet");
        }
        let file = VoteGuardFile::before_opening(Arc::new(disk.clone()), PATH.into(), true, true).unwrap();
        file.end().unwrap();
        disk.crash();
        assert!(!start(&disk, true, false));
    }

    #[test]
    fn kill_during_open_keeps_restraint() {
        let disk = disk();
        VoteGuardFile::before_opening(Arc::new(disk.clone()), PATH.into(), true, true).unwrap();
        disk.crash();
        assert!(start(&disk, true, false), "the log may have been cut without anybody having seen it");
    }

    #[test]
    fn lone_node_writes_no_restraint_file() {
        let disk = disk();
        assert!(start(&disk, false, true));
        assert!(!start(&disk, false, false));
        assert!(disk.list(Path::new("/raft")).unwrap().is_empty());
    }

    #[test]
    fn damaged_file_restrains_the_node() {
        let disk = disk();
        start(&disk, true, false);
        disk.corrupt(Path::new(PATH), |bytes| bytes.truncate(5)).unwrap();
        assert!(start(&disk, true, false));
        disk.corrupt(Path::new(PATH), |bytes| *bytes = br#"{"format":2,"holds_back":false,"new":1}"#.to_vec()).unwrap();
        let refused = VoteGuardFile::before_opening(Arc::new(disk.clone()), PATH.into(), true, true).unwrap_err();
        assert!(refused.to_string().contains("format 2, this muster reads up to 1"), "{refused}");
    }
}
