//! gRPC service for backups.

use std::sync::Arc;

use muster_proto::v1::command::Kind;
use muster_proto::v1::{
    BackupRecord, BackupState, ExportBackupRequest, GetBackupsRequest, RecordBackup, SetBackupSchedule,
    TakeBackupReply, TakeBackupRequest,
};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use super::export::{Chunks, export};
use super::take::take;
use crate::limits::BACKUP_EXPORTS_MAX;
use crate::shared::Shared;
use crate::stubs::backups_server::Backups;

pub(crate) struct BackupsService {
    shared: Arc<Shared>,
    exports: Arc<Semaphore>,
}

impl BackupsService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, exports: Arc::new(Semaphore::new(BACKUP_EXPORTS_MAX)) }
    }

    fn state(&self) -> Response<BackupState> {
        Response::new(self.shared.read(|state| state.backups().cloned()).unwrap_or_default())
    }

    async fn change(&self, command: Kind) -> Result<Response<BackupState>, Status> {
        self.shared.check_leads()?;
        self.shared.propose(command).await?;
        Ok(self.state())
    }
}

#[tonic::async_trait]
impl Backups for BackupsService {
    type ExportStream = Chunks;

    async fn get(&self, _request: Request<GetBackupsRequest>) -> Result<Response<BackupState>, Status> {
        self.shared.fresh().await?;
        Ok(self.state())
    }

    async fn export(&self, _request: Request<ExportBackupRequest>) -> Result<Response<Chunks>, Status> {
        export(&self.shared, &self.exports).await.map(Response::new)
    }

    async fn take(&self, _request: Request<TakeBackupRequest>) -> Result<Response<TakeBackupReply>, Status> {
        take(&self.shared).await.map(Response::new)
    }

    async fn schedule(&self, request: Request<SetBackupSchedule>) -> Result<Response<BackupState>, Status> {
        self.change(Kind::SetBackupSchedule(request.into_inner())).await
    }

    async fn record(&self, request: Request<BackupRecord>) -> Result<Response<BackupState>, Status> {
        let backup = Some(request.into_inner());
        self.change(Kind::RecordBackup(Box::new(RecordBackup { backup, ..RecordBackup::default() }))).await
    }
}
