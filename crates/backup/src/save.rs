//! Stores a new backup, verifies the stored copy, and removes old backups.

use std::io::{self, Write};

use muster_proto::v1::BackupRecord;

use crate::name::Name;
use crate::read::Contents;
use crate::restore::{Scratch, verify};
use crate::store::Store;

/// Stores what `fill` writes, reads it back from the store, and verifies it.
///
/// # Errors
/// Errors of `fill`, the store or the verification. The backup is then removed, so that retention never counts it.
pub fn save(
    store: &Store,
    name: &Name,
    scratch: Scratch<'_>,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<(BackupRecord, Contents)> {
    let name = name.to_string();
    let (bytes, location) = (store.put(&name, fill)?, store.address(&name));
    match store.get(&name).and_then(|mut input| verify(&mut input, scratch)) {
        Ok(contents) => Ok((contents.record(location, bytes), contents)),
        Err(error) => {
            let removal = store.remove(&name).map_or_else(|also| also.to_string(), |()| "it was removed".into());
            Err(io::Error::other(format!("cannot verify {location}: {error}; {removal}")))
        }
    }
}

/// Keeps the verified backup and the `keep - 1` before it. Removes older ones of the same cluster and origin, and returns
/// their names.
///
/// # Errors
/// Errors of the store.
pub fn prune(store: &Store, verified: &Name, keep: u32) -> io::Result<Vec<Name>> {
    let is_older = |name: &Name| name.cluster == verified.cluster && name.origin == verified.origin && name < verified;
    let mut older: Vec<Name> = store.list()?.into_iter().map(|entry| entry.name).filter(is_older).collect();
    older.truncate(older.len().saturating_sub(keep.saturating_sub(1) as usize));
    older.iter().try_for_each(|name| store.remove(&name.to_string()))?;
    Ok(older)
}
