//! This node's state at one log entry, ready to be written as a backup.

use std::io::{self, Write};
use std::sync::Arc;

use muster_core::state::Stored;
use muster_proto::v1::BackupHeader;
use tonic::{Code, Status};

use crate::shared::Shared;

pub(super) struct Source {
    pub(super) header: BackupHeader,
    stored: Stored,
    shared: Arc<Shared>,
}

impl Source {
    /// Returns a state with everything that was acknowledged before the call.
    pub(super) async fn now(shared: &Arc<Shared>) -> Result<Self, Status> {
        let created_ms = shared.config.clock.wall_ms();
        shared.fresh().await?;
        let (index, stored) = shared.consensus.stored();
        let status = shared.consensus.status();
        let header = BackupHeader {
            cluster: status.cluster,
            node: status.node,
            term: status.term.max(status.last_log_term),
            index,
            created_ms,
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        Ok(Self { header, stored, shared: Arc::clone(shared) })
    }

    /// Writes the backup. Gets the files that this node lacks from other nodes. Blocks.
    pub(super) fn write(self, out: &mut dyn Write) -> io::Result<()> {
        let Self { header, stored, shared } = self;
        let runtime = tokio::runtime::Handle::current();
        muster_backup::write(out, &header, stored, &shared.config.data, |blob| {
            match shared.check_open().and_then(|()| runtime.block_on(shared.blobs.obtain(blob))) {
                Ok(()) => Ok(true),
                Err(status) if matches!(status.code(), Code::NotFound | Code::DataLoss) => {
                    tracing::error!(%blob, why = status.message(), "a lost file is left out of the backup");
                    Ok(false)
                }
                Err(status) => Err(io::Error::other(status.message().to_owned())),
            }
        })
    }
}
