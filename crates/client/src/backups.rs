//! Calls for backups.

use muster_proto::Bytes;
use muster_proto::v1::{
    BackupChunk, BackupHeader, BackupRecord, BackupSchedule, BackupState, ExportBackupRequest, GetBackupsRequest,
    SetBackupSchedule,
};
use tonic::Streaming;

use crate::client::Client;
use crate::error::ClientError;
use crate::stubs::backups_client::BackupsClient;

const EXPORT: &str = "send a backup";

/// A backup that a coordinator is sending.
#[derive(Debug)]
pub struct BackupReader {
    /// Origin and time of the backup.
    pub header: BackupHeader,
    chunks: Streaming<BackupChunk>,
    client: Client,
}

impl BackupReader {
    /// Returns the next bytes of the file; `None` at its end.
    ///
    /// # Errors
    /// When the coordinator or the connection fails.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let chunk = self.chunks.message().await.map_err(|status| self.client.call_error(EXPORT, status))?;
        Ok(chunk.map(|chunk| chunk.data))
    }
}

impl Client {
    /// Begins a backup from the answering node. It holds everything that was acknowledged before the call.
    ///
    /// # Errors
    /// When the caller is not an administrator, or there is no leader.
    pub async fn export_backup(&self) -> Result<BackupReader, ClientError> {
        let mut chunks = self.done(BackupsClient::new(self.link()).export(ExportBackupRequest {}).await, EXPORT)?;
        let first = chunks.message().await.map_err(|status| self.call_error(EXPORT, status))?;
        let header = first.and_then(|chunk| chunk.header).ok_or_else(|| self.ended_early(EXPORT))?;
        Ok(BackupReader { header, chunks, client: self.clone() })
    }

    /// Returns the schedule and the last backup.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn backups(&self) -> Result<BackupState, ClientError> {
        self.done(BackupsClient::new(self.link()).get(GetBackupsRequest {}).await, "read the schedule of backups")
    }

    /// Sets or removes the schedule. With a schedule, a backup is due at once.
    ///
    /// # Errors
    /// When the schedule is invalid, or a coordinator is too old for it.
    pub async fn schedule_backups(&self, schedule: Option<BackupSchedule>) -> Result<BackupState, ClientError> {
        self.done(BackupsClient::new(self.link()).schedule(SetBackupSchedule { schedule }).await, "schedule backups")
    }

    /// Reports a backup that the caller has stored and verified.
    ///
    /// # Errors
    /// When there is no leader, or a coordinator is too old for it.
    pub async fn record_backup(&self, backup: BackupRecord) -> Result<BackupState, ClientError> {
        self.done(BackupsClient::new(self.link()).record(backup).await, "record the backup")
    }
}
