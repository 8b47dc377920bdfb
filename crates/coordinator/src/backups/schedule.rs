//! The leader starts a backup when one is due, and records the outcome in the log. A new leader continues from there.

use std::sync::Arc;
use std::time::Duration;

use muster_proto::limits::BACKUP_TEXT_BYTES_MAX;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{BackupState, RecordBackup, TakeBackupReply, TakeBackupRequest};
use muster_raft::NodeAddress;
use tonic::Status;

use super::take::take;
use crate::limits::{BACKUP_CHECK_MS, BACKUP_MS_MAX, BACKUP_RETRY_MS};
use crate::shared::Shared;
use crate::stubs::backups_client::BackupsClient;

/// Follows the schedule until the coordinator ends.
pub(crate) async fn follow(shared: Arc<Shared>) {
    let rounds = async {
        loop {
            tokio::time::sleep(Duration::from_millis(BACKUP_CHECK_MS)).await;
            let now_ms = shared.config.clock.wall_ms();
            let due = || shared.read(|state| state.backups().is_some_and(|backups| is_due(backups, now_ms)));
            // A new leader may not have applied the record of the last backup yet.
            if shared.is_leading() && due() && shared.fresh_leader().await.is_ok() && due() {
                record(&shared, attempt(&shared).await, now_ms).await;
            }
        }
    };
    tokio::select! {
        _ = shared.ended() => {}
        () = rounds => {}
    }
}

fn is_due(backups: &BackupState, now_ms: u64) -> bool {
    let Some(schedule) = backups.schedule else { return false };
    let every_ms = schedule.every_s * 1_000;
    // If only retention failed, early retries would fill the store.
    let has_backup = backups.last.as_ref().is_some_and(|last| last.created_ms.abs_diff(now_ms) < every_ms);
    let wait_ms = if backups.failure.is_empty() || has_backup { every_ms } else { every_ms.min(BACKUP_RETRY_MS) };
    // A time far in the future comes from a wrong clock, and must not suspend backups.
    backups.attempt_ms == 0 || now_ms.abs_diff(backups.attempt_ms) >= wait_ms
}

/// Asks one node after another until one has made a backup. The leader comes last, because it has the most work.
async fn attempt(shared: &Arc<Shared>) -> TakeBackupReply {
    let mut nodes: Vec<_> = shared.consensus.members().into_iter().map(|member| member.node).collect();
    nodes.sort_by_key(|node| node.name == shared.node);
    let mut failures = Vec::new();
    for node in nodes {
        let why = match tokio::time::timeout(Duration::from_millis(BACKUP_MS_MAX), ask(shared, &node)).await {
            Ok(Ok(reply)) => return reply,
            Ok(Err(status)) => status.message().to_owned(),
            Err(_) => format!("it took more than {} s", BACKUP_MS_MAX / 1_000),
        };
        tracing::warn!(node = node.name, why, "a node did not make the scheduled backup");
        failures.push(format!("{}: {why}", node.name));
    }
    TakeBackupReply { backup: None, failure: failures.join("; ") }
}

async fn ask(shared: &Arc<Shared>, node: &NodeAddress) -> Result<TakeBackupReply, Status> {
    if node.name == shared.node {
        return take(shared).await;
    }
    let channel = shared.pool.channel(shared.config.channels.as_ref(), &node.address)?;
    Ok(BackupsClient::new(channel).take(TakeBackupRequest {}).await?.into_inner())
}

async fn record(shared: &Shared, TakeBackupReply { backup, mut failure }: TakeBackupReply, attempt_ms: u64) {
    if let Some(backup) = &backup {
        tracing::info!(node = backup.node, location = backup.location, "stored and verified a backup");
    }
    if !failure.is_empty() {
        tracing::error!(why = failure, "the scheduled backup failed");
    }
    while failure.len() > BACKUP_TEXT_BYTES_MAX {
        failure.pop();
    }
    let command = Box::new(RecordBackup { backup, attempt_ms, failure });
    // Without the record, backup after backup would follow, and retention would remove all older ones.
    while let Err(status) = shared.propose(Kind::RecordBackup(command.clone())).await {
        tracing::warn!(why = status.message(), "cannot record the outcome of a backup");
        tokio::time::sleep(Duration::from_millis(BACKUP_CHECK_MS)).await;
        if !shared.is_leading() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{BackupRecord, BackupSchedule};

    use super::*;

    #[test]
    fn due_after_interval_failure_or_clock_jump() {
        const HOUR: u64 = 3_600_000;
        let schedule = Some(BackupSchedule { every_s: 3_600, keep: 1 });
        let done = BackupState { schedule, attempt_ms: 9 * HOUR, ..BackupState::default() };
        let times = [HOUR, 9 * HOUR - 1, 9 * HOUR + BACKUP_RETRY_MS, 10 * HOUR];
        let due = |backups: &BackupState| times.map(|now| is_due(backups, now));
        assert_eq!(due(&BackupState::default()), [false; 4]);
        assert_eq!(due(&done), [true, false, false, true]);
        let failed = BackupState { failure: "full".into(), ..done };
        assert_eq!(due(&failed), [true, false, true, true]);
        let last = Some(BackupRecord { created_ms: 9 * HOUR, ..BackupRecord::default() });
        assert_eq!(due(&BackupState { last, ..failed }), [true, false, false, true]);
    }
}
