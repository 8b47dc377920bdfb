//! Damaged files that a start could do without. They stay as evidence until a person moves them away.

use std::io;
use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::layout::Layout;

pub(crate) const EXTENSION: &str = "damaged";

/// Files that were put aside.
#[derive(Clone, Debug, Default)]
pub struct DamagedFiles {
    /// Copies of the vote file.
    pub votes: Vec<PathBuf>,
    /// Snapshots.
    pub snapshots: Vec<PathBuf>,
}

impl DamagedFiles {
    /// Lists the files of a node that has started.
    pub fn list(raft_dir: &Path, disk: &dyn Disk) -> io::Result<Self> {
        let list = |dir: &Path| -> io::Result<Vec<PathBuf>> {
            let paths = disk.list(dir)?.into_iter().map(|file| dir.join(file.name));
            Ok(paths.filter(|path| path.extension().is_some_and(|end| end == EXTENSION)).collect())
        };
        Ok(Self { votes: list(raft_dir)?, snapshots: list(&Layout::new(raft_dir).snapshots())? })
    }
}
