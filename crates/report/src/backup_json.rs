//! The schedule of backups and the last backup, as JSON.

use muster_proto::v1::BackupState;
use serde::Serialize;
use utoipa::ToSchema;

/// Backups of a cluster.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Backups)]
pub struct BackupsJson {
    /// Time between scheduled backups, in seconds; null without a schedule.
    every_s: Option<u64>,
    /// Number of scheduled backups that are kept.
    keep: Option<u32>,
    /// The newest verified backup.
    last: Option<LastBackupJson>,
    /// Error of the last scheduled attempt, if it failed.
    failure: Option<String>,
}

/// A verified backup.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = LastBackup)]
struct LastBackupJson {
    /// Path or `s3://` address.
    location: String,
    /// Coordinator whose state it holds.
    node: String,
    /// Last log entry in it.
    index: u64,
    /// Unix time in milliseconds.
    created_ms: u64,
    /// Its size.
    bytes: u64,
    /// Number of archives and project files that were lost before it.
    missing_files: u64,
}

impl BackupsJson {
    /// Converts the message.
    pub fn new(state: &BackupState) -> Self {
        Self {
            every_s: state.schedule.map(|schedule| schedule.every_s),
            keep: state.schedule.map(|schedule| schedule.keep),
            last: state.last.clone().map(|last| LastBackupJson {
                location: last.location,
                node: last.node,
                index: last.index,
                created_ms: last.created_ms,
                bytes: last.bytes,
                missing_files: last.missing_files,
            }),
            failure: Some(state.failure.clone()).filter(|failure| !failure.is_empty()),
        }
    }
}
