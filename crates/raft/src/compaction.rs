//! Keeps the log short: takes snapshots when they are due, and purges the entries that they cover.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;

use crate::limits::PURGE_PAUSE_MS;
use crate::state_machine::{Raft, Shared};
use crate::type_config::TypeConfig;

/// Takes a snapshot when enough bytes were applied. The library itself counts only the entries.
pub(crate) async fn take_due_snapshots(raft: Raft, shared: Arc<Shared>) {
    loop {
        shared.snapshot_due.notified().await;
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}

/// Purges the log in parts, so that a write to the log waits for a few files at a time and not for all.
async fn purge_in_parts(raft: &Raft, upto: u64, parts: u64) -> Result<(), Fatal<TypeConfig>> {
    let purged = raft.metrics().borrow_watched().purged.map_or(0, |id| id.index());
    let part = upto.saturating_sub(purged).div_ceil(parts).max(1);
    let mut next = purged;
    while next < upto {
        next = (next + part).min(upto);
        raft.trigger().purge_log(next).await?;
        tokio::time::sleep(Duration::from_millis(PURGE_PAUSE_MS)).await;
    }
    Ok(())
}

/// Purges the entries that two snapshots cover, at the start and after each new snapshot.
pub(crate) async fn purge_after_snapshots(raft: Raft, shared: Arc<Shared>, parts: u64) {
    let mut progress = raft.watch_snapshot_progress();
    let mut seen = shared.snapshots.current().and_then(|snapshot| snapshot.meta.last_log_id);
    loop {
        if let Some(upto) = shared.snapshots.purge_upto()
            && purge_in_parts(&raft, upto, parts).await.is_err()
        {
            return;
        }
        match progress.wait_until(|done| *done > seen).await {
            Ok(done) => seen = done,
            Err(_) => return,
        }
    }
}
