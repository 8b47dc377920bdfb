//! Manages the snapshot files: which files exist, which one is used, and when one is removed.
//!
//! Snapshots are stored as `snapshot/<index>-<term>.snapshot`. The newest two are kept, and the one before them is
//! reused as the file for the next one. A file appears complete or not at all (see [`write_atomically`]). Leftovers of
//! an interrupted write are removed at start. A damaged file is renamed to `*.damaged` and the older one is used, if
//! the log still holds everything since then. Otherwise the node does not start.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use crate::disk::{Disk, DiskEntry, TEMPORARY_SUFFIX, write_atomically, write_in_background};
use crate::error::ReadError;
use crate::limits::SNAPSHOTS_KEPT;
use crate::machine::Replica;
use crate::membership::{MembershipRecord, PositionRecord};
use crate::snapshot_file::{self, SnapshotHead};
use crate::type_config::{CommittedLeaderId, LogId, Membership, SnapshotMeta, StoredMembership};

/// A stored snapshot, as the Raft library sees it.
pub(crate) type Snapshot = openraft::Snapshot<CommittedLeaderId, Membership, SnapshotRef>;

const SUFFIX: &str = ".snapshot";
const DAMAGED_SUFFIX: &str = ".damaged";
/// The last snapshot that was no longer needed. The next one overwrites it. At start it is removed like other
/// leftovers.
const SPARE: &str = "spare.tmp";
/// Suffix of a snapshot that is arriving from another node.
const PART_SUFFIX: &str = ".part";

/// A snapshot file on a disk.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotRef {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) path: PathBuf,
    /// Counts references to the file, because a reader may still use it.
    #[expect(dead_code, reason = "only counted")]
    users: Arc<()>,
}

impl SnapshotRef {
    pub(crate) fn new(disk: Arc<dyn Disk>, path: PathBuf) -> Self {
        Self { disk, path, users: Arc::default() }
    }

    /// Size of the file.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        let dir = self.path.parent().unwrap_or_else(|| Path::new("/"));
        let found = self.disk.list(dir)?.into_iter().find(|file| Some(file.name.as_os_str()) == self.path.file_name());
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("{} is gone", self.path.display()));
        found.map(|file| file.bytes).ok_or_else(missing)
    }
}

/// Snapshot data found at start.
#[derive(Debug, Default)]
pub(crate) struct Loaded {
    /// The state, empty if there is no snapshot and the log is complete.
    pub(crate) machine: Replica,
    /// The file that the state was read from.
    pub(crate) path: Option<PathBuf>,
    /// Newer files that are damaged.
    pub(crate) damaged: Vec<PathBuf>,
}

/// Reads the newest intact snapshot that the log continues. Changes nothing. `purged`: the last entry that is no longer
/// in the log.
pub(crate) fn load_newest(disk: &dyn Disk, dir: &Path, purged: Option<u64>) -> Result<Loaded, ReadError> {
    let mut damaged = Vec::new();
    let mut reasons = Vec::new();
    for (_, path) in snapshots_of(disk, dir)?.into_iter().rev() {
        let (head, state) = match snapshot_file::load(disk, &path) {
            Ok(loaded) => loaded,
            Err(error @ ReadError::SnapshotDamaged { .. }) => {
                tracing::warn!("{error}; looking for an older one");
                reasons.push(error.to_string());
                damaged.push(path);
                continue;
            }
            Err(error) => return Err(error),
        };
        if let Some(purged) = purged.filter(|purged| *purged > head.last.index) {
            let snapshot = format!("snapshot {} ends with entry {}", path.display(), head.last.index);
            return Err(ReadError::NotCovered { snapshot, purged, damaged: reasons });
        }
        let membership = head.membership.stored_membership();
        let membership = membership.map_err(|reason| ReadError::SnapshotDamaged { path: path.clone(), reason })?;
        let machine = Replica { state, applied: Some(LogId::from(&head.last)), membership };
        return Ok(Loaded { machine, path: Some(path), damaged });
    }
    match purged {
        None => Ok(Loaded { damaged, ..Loaded::default() }),
        Some(purged) => {
            let snapshot = format!("there is no readable snapshot in {}", dir.display());
            Err(ReadError::NotCovered { snapshot, purged, damaged: reasons })
        }
    }
}

/// A snapshot file with the (index, term) from its name.
type Listed = ((u64, u64), PathBuf);

/// Returns the snapshot files of a directory, oldest first.
fn snapshots_of(disk: &dyn Disk, dir: &Path) -> Result<Vec<Listed>, ReadError> {
    let files = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed?,
    };
    let position = |file: &DiskEntry| {
        let (index, term) = file.name.to_str()?.strip_suffix(SUFFIX)?.split_once('-')?;
        Some(((index.parse().ok()?, term.parse().ok()?), dir.join(&file.name)))
    };
    let mut snapshots: Vec<_> = files.iter().filter_map(position).collect();
    snapshots.sort();
    Ok(snapshots)
}

/// The snapshots of a running node.
#[derive(Debug)]
pub(crate) struct SnapshotStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Kept snapshots, oldest first.
    kept: Mutex<Vec<Inventory>>,
    /// True if nothing may be written any more.
    ended: AtomicBool,
    /// Lock that all writers share.
    writing: RwLock<()>,
}

#[derive(Debug)]
struct Inventory {
    meta: SnapshotMeta,
    path: PathBuf,
    users: Arc<()>,
}

impl Inventory {
    fn new(meta: SnapshotMeta, path: PathBuf) -> Self {
        Self { meta, path, users: Arc::default() }
    }

    /// Returns true if the file has no reader, and none can appear except through this value.
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.users) == 1
    }
}

impl SnapshotStore {
    /// Renames damaged files, removes leftovers and returns the state from which the node continues.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: &Path, purged: Option<u64>) -> Result<(Self, Replica), ReadError> {
        let loaded = load_newest(disk.as_ref(), dir, purged)?;
        for file in disk.list(dir)? {
            let name = file.name.to_string_lossy();
            if name.ends_with(TEMPORARY_SUFFIX) || (name.ends_with(DAMAGED_SUFFIX) && !loaded.damaged.is_empty()) {
                disk.remove(&dir.join(&file.name))?;
            }
        }
        for path in &loaded.damaged {
            let aside = with_suffix(path, DAMAGED_SUFFIX);
            tracing::warn!("damaged snapshot put aside as {}", aside.display());
            disk.rename(path, &aside)?;
        }
        let mut kept = Vec::new();
        for ((index, term), path) in snapshots_of(disk.as_ref(), dir)? {
            let membership = loaded.machine.membership.clone();
            let last_log_id = Some(LogId::new_term_index(term, index));
            kept.push(Inventory::new(SnapshotMeta { last_log_id, last_membership: membership }, path));
        }
        debug_assert_eq!(kept.last().map(|kept| &kept.path), loaded.path.as_ref());
        let (ended, writing) = (AtomicBool::new(false), RwLock::default());
        Ok((Self { disk, dir: dir.into(), kept: Mutex::new(kept), ended, writing }, loaded.machine))
    }

    /// Aborts the current write and waits until it has stopped, so that the next start can use the directory.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::Release);
        drop(self.writing.write());
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    fn check_not_ended(&self) -> io::Result<()> {
        if self.has_ended() { Err(io::Error::other("the node has stopped")) } else { Ok(()) }
    }

    /// Writes a snapshot and removes those that are no longer needed. Blocks until the disk has finished.
    pub(crate) fn write(
        &self,
        last: &LogId,
        membership: &StoredMembership,
        format: u32,
        records: impl Iterator<Item = Bytes>,
    ) -> io::Result<Snapshot> {
        let _writing = self.writing.read();
        self.check_not_ended()?;
        let head = SnapshotHead {
            last: PositionRecord::from(last),
            membership: MembershipRecord::from(membership),
            written_by: env!("CARGO_PKG_VERSION").into(),
        };
        let path = self.path_of(last);
        fail::fail_point!("raft-before-snapshot");
        write_in_background(self.disk.as_ref(), &self.dir.join(SPARE), &path, |out| {
            snapshot_file::write(&mut UntilEnd { out, store: self }, format, &head, records)
        })?;
        self.keep(SnapshotMeta { last_log_id: Some(*last), last_membership: membership.clone() }, path)
    }

    /// Adds a snapshot that another node made, after checking all of it.
    pub(crate) fn import(&self, from: &SnapshotRef) -> Result<(Snapshot, Replica), ReadError> {
        let _writing = self.writing.read();
        self.check_not_ended()?;
        let (head, state) = snapshot_file::load(from.disk.as_ref(), &from.path)?;
        let damaged = |reason| ReadError::SnapshotDamaged { path: from.path.clone(), reason };
        let membership = head.membership.stored_membership().map_err(damaged)?;
        let last = LogId::from(&head.last);
        let path = self.path_of(&last);
        if from.path.parent() == Some(&self.dir) && from.path != path {
            self.disk.rename(&from.path, &path)?;
            self.disk.fsync_dir(&self.dir)?;
        } else if path != from.path {
            let mut input = from.disk.open(&from.path)?;
            write_atomically(self.disk.as_ref(), &path, |out| io::copy(&mut input, out).map(drop))?;
        }
        let snapshot =
            self.keep(SnapshotMeta { last_log_id: Some(last), last_membership: membership.clone() }, path)?;
        Ok((snapshot, Replica { state, applied: Some(last), membership }))
    }

    /// Returns the file that receives the snapshot of this name, and the number of bytes that it already has. There is
    /// only one such file at a time.
    pub(crate) fn part(&self, name: &str) -> io::Result<(PathBuf, u64)> {
        let file_name = format!("{name}{PART_SUFFIX}");
        let mut found = 0;
        for file in self.disk.list(&self.dir)? {
            let Some(other) = file.name.to_str().filter(|name| name.ends_with(PART_SUFFIX)) else { continue };
            if other == file_name {
                found = file.bytes;
            } else {
                self.disk.remove(&self.dir.join(other))?;
            }
        }
        Ok((self.dir.join(file_name), found))
    }

    pub(crate) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Returns the snapshot of the state before the first entry, which needs no file.
    pub(crate) fn empty(&self) -> Snapshot {
        self.snapshot(&Inventory::new(SnapshotMeta::default(), self.dir.join("empty")))
    }

    /// Returns the newest snapshot.
    pub(crate) fn current(&self) -> Option<Snapshot> {
        self.kept.lock().last().map(|kept| self.snapshot(kept))
    }

    /// Returns the index up to which the log may be purged. Even without the newest snapshot nothing is missing then.
    pub(crate) fn purge_upto(&self) -> Option<u64> {
        let kept = self.kept.lock();
        let oldest = kept.len().checked_sub(SNAPSHOTS_KEPT)?;
        kept.get(oldest)?.meta.last_log_id.map(|id| id.index())
    }

    fn path_of(&self, last: &LogId) -> PathBuf {
        self.dir.join(format!("{:020}-{:020}{SUFFIX}", last.index(), last.committed_leader_id().term))
    }

    fn snapshot(&self, kept: &Inventory) -> Snapshot {
        let snapshot = SnapshotRef { disk: self.disk.clone(), path: kept.path.clone(), users: kept.users.clone() };
        Snapshot { meta: kept.meta.clone(), snapshot }
    }

    fn keep(&self, meta: SnapshotMeta, path: PathBuf) -> io::Result<Snapshot> {
        let mut all = self.kept.lock();
        // A snapshot that replaces another one takes over its readers, because they may not have opened the file yet.
        let users = all.extract_if(.., |kept| kept.path == path).map(|kept| kept.users).next().unwrap_or_default();
        all.push(Inventory { meta, path, users });
        all.sort_by_key(|kept| kept.meta.last_log_id);
        let needless = all.len().saturating_sub(SNAPSHOTS_KEPT);
        let needless: Vec<_> = all.drain(..needless).collect();
        let newest = all.last().map(|kept| self.snapshot(kept));
        // Removing a large file takes long, and other tasks need the list of snapshots meanwhile.
        drop(all);
        for old in needless {
            // No new reader can begin now. A file that still has a reader must not be overwritten.
            if old.is_unused() {
                self.disk.rename(&old.path, &self.dir.join(SPARE))?;
                self.disk.fsync_dir(&self.dir)?;
            } else {
                self.disk.remove(&old.path)?;
            }
        }
        newest.ok_or_else(|| io::Error::other("no snapshot is kept"))
    }
}

/// Writer for a snapshot that fails once the node ends.
struct UntilEnd<'a> {
    out: &'a mut dyn Write,
    store: &'a SnapshotStore,
}

impl Write for UntilEnd<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.store.check_not_ended()?;
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}
