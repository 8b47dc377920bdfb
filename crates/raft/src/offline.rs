//! Reads the data directory of a stopped node. It never writes, truncates or locks, so it works on a read-only file
//! system and changes no byte. The caller makes sure that no node uses the directory meanwhile.

use std::path::Path;

use muster_core::{LogPosition, State};

use crate::disk::Disk;
use crate::error::{ReadError, StartError};
use crate::identity::Identity;
use crate::layout::Layout;
use crate::machine::{Replica, commands};
use crate::snapshot_store;
use crate::type_config::{Entry, Payload, position};
use crate::wal_scan::{self, ScannedLog};

/// Returns the state in `raft_dir`: the newest intact snapshot and every intact entry after it, with the position of
/// the last one. Ignores an interrupted write at the end of the log.
///
/// With one voter every intact entry counts, because it is in the log of a majority. With several voters, only the
/// entries count that the log records as committed.
pub fn read_state(raft_dir: &Path, disk: &dyn Disk) -> Result<(State, LogPosition), ReadError> {
    let layout = Layout::new(raft_dir);
    if let Err(error) = disk.list(raft_dir) {
        let missing = error.kind() == std::io::ErrorKind::NotFound;
        return Err(if missing { ReadError::Missing(raft_dir.into()) } else { error.into() });
    }
    let log = wal_scan::scan(disk, &layout.log())?;
    let purged = log.pointers.purged.map(|id| id.index());
    let loaded = snapshot_store::load_newest(disk, &layout.snapshots(), purged)?;
    let mut machine = loaded.machine;
    replay(&mut machine, &log)?;
    Ok((machine.state, machine.applied.as_ref().map(position).unwrap_or_default()))
}

/// Returns the name of the node in `raft_dir`, and the id of its cluster if it has one.
pub fn read_names(raft_dir: &Path, disk: &dyn Disk) -> Result<(String, Option<u128>), StartError> {
    Identity::read(disk, &Layout::new(raft_dir).identity()).map(|identity| (identity.node, identity.cluster))
}

/// Like [`read_state`], but includes every entry in the log, committed or not.
pub(crate) fn read_all(raft_dir: &Path, disk: &dyn Disk) -> Result<Replica, ReadError> {
    let layout = Layout::new(raft_dir);
    let log = wal_scan::scan(disk, &layout.log())?;
    let purged = log.pointers.purged.map(|id| id.index());
    let mut machine = snapshot_store::load_newest(disk, &layout.snapshots(), purged)?.machine;
    apply_to(&mut machine, &log, log.pointers.last.map(|id| id.index()))?;
    Ok(machine)
}

/// Returns the leader's Unix time in the last entry that has one, in milliseconds.
pub(crate) fn last_written_ms(raft_dir: &Path, disk: &dyn Disk) -> Result<Option<u64>, ReadError> {
    let log = wal_scan::scan(disk, &Layout::new(raft_dir).log())?;
    let last = log.entries.values().rev().find_map(|entry| commands(entry).transpose()).transpose()?;
    Ok(last.map(|entry| entry.wall_ms))
}

fn replay(machine: &mut Replica, log: &ScannedLog) -> Result<(), ReadError> {
    let first = machine.applied.map_or(0, |id| id.index() + 1);
    let last = last_certain(machine, log, first);
    apply_to(machine, log, last)
}

fn apply_to(machine: &mut Replica, log: &ScannedLog, last: Option<u64>) -> Result<(), ReadError> {
    let first = machine.applied.map_or(0, |id| id.index() + 1);
    for (_, entry) in log.entries.range(first..).take_while(|(index, _)| Some(**index) <= last) {
        machine.apply(entry)?;
    }
    Ok(())
}

/// Returns the index of the last entry that is certainly committed.
fn last_certain(machine: &Replica, log: &ScannedLog, first: u64) -> Option<u64> {
    let voters_of = |entry: &Entry| match &entry.payload {
        Payload::Membership(membership) => Some(membership.voter_ids().count()),
        _ => None,
    };
    let voters_in_log = log.entries.range(first..).filter_map(|(_, entry)| voters_of(entry));
    let voters_max = voters_in_log.chain([machine.membership.voter_ids().count()]).max();
    let certain = if voters_max > Some(1) { log.pointers.committed } else { log.pointers.last };
    certain.map(|id| id.index())
}
