//! Makes a scheduled backup on this node. The backup fails before it can take the memory or the disk from the log.

use std::fs;
use std::io::{self, Write};
use std::sync::Arc;

use muster_backup::{Location, Name, Origin, Scratch, Store, prune, save};
use muster_proto::v1::TakeBackupReply;
use tonic::Status;

use super::source::Source;
use crate::limits::BACKUP_DISK_MARGIN_BYTES;
use crate::shared::Shared;

pub(super) async fn take(shared: &Arc<Shared>) -> Result<TakeBackupReply, Status> {
    let no_store = || Status::failed_precondition("it has no store for backups: start it with --backup-store");
    let location = shared.config.backup_store.clone().ok_or_else(no_store)?;
    // A backup for an earlier leader may still be in progress.
    let turn = Arc::clone(&shared.backup_turn).try_lock_owned();
    let turn = turn.map_err(|_| Status::resource_exhausted("it is still making an earlier backup"))?;
    if let Some(memory) = shared.config.gauges.memory().filter(|memory| memory.bytes > memory.limit_bytes / 2) {
        let (used, limit) = (memory.bytes >> 20, memory.limit_bytes >> 20);
        return Err(Status::resource_exhausted(format!(
            "it uses {used} of {limit} MiB, and verification needs a second copy of the state: raise --memory-limit"
        )));
    }
    let source = Source::now(shared).await?;
    let schedule = shared.read(|state| state.backups()?.schedule);
    let keep = schedule.ok_or_else(|| Status::failed_precondition("no backups are scheduled"))?.keep;
    let shared = Arc::clone(shared);
    let stored = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        store(&shared, &location, source, keep)
    });
    stored.await.unwrap_or_else(|panic| Err(panic.into())).map_err(|error| Status::aborted(error.to_string()))
}

fn store(shared: &Shared, location: &Location, source: Source, keep: u32) -> io::Result<TakeBackupReply> {
    let dir = shared.config.data.backup_trial();
    // A killed process can have left a trial restore.
    let emptied = if dir.exists() { fs::remove_dir_all(&dir) } else { Ok(()) };
    let created = emptied.and_then(|()| fs::create_dir_all(&dir));
    created.map_err(|error| io::Error::other(format!("cannot create {}: {error}", dir.display())))?;
    let reserve_bytes = shared.config.gauges.disk().map_or(0, |disk| disk.limit_bytes + BACKUP_DISK_MARGIN_BYTES);
    let (store, name) = (Store::open(location)?, Name::new(&source.header, Origin::Scheduled));
    let fill = |out: &mut dyn Write| source.write(&mut Guarded { out, shared, reserve_bytes });
    let (backup, _) = save(&store, &name, Scratch { dir: &dir, reserve_bytes }, fill)?;
    let failure = match backup.missing_files {
        0 => prune(&store, &name, keep).err().map(|error| format!("old backups are not removed: {error}")),
        lost => Some(format!("it lacks {lost} of its files; old backups may have them, and are not removed")),
    };
    Ok(TakeBackupReply { backup: Some(backup), failure: failure.unwrap_or_default() })
}

/// Stops a backup near the reserve of the data directory, because the store can be on the same disk.
struct Guarded<'a> {
    out: &'a mut dyn Write,
    shared: &'a Shared,
    reserve_bytes: u64,
}

impl Write for Guarded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.shared.config.gauges.disk().is_some_and(|disk| disk.bytes < self.reserve_bytes) {
            let text = format!("the disk of {} is nearly full", self.shared.config.data.root().display());
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
