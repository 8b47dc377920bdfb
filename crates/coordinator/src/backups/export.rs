//! Sends a backup to a client.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use muster_proto::Bytes;
use muster_proto::limits::BLOB_CHUNK_BYTES_MAX;
use muster_proto::v1::BackupChunk;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::source::Source;
use crate::limits::{BACKUP_EXPORTS_MAX, BACKUP_STALL_MS_MAX, BLOB_CHUNKS_MAX};
use crate::shared::Shared;

pub(super) type Chunks = BoxStream<'static, Result<BackupChunk, Status>>;

pub(super) async fn export(shared: &Arc<Shared>, places: &Arc<Semaphore>) -> Result<Chunks, Status> {
    let busy =
        |_| Status::resource_exhausted(format!("it is sending {BACKUP_EXPORTS_MAX} backups already; retry later"));
    let place = Arc::clone(places).try_acquire_owned().map_err(busy)?;
    let source = Source::now(shared).await?;
    let first = BackupChunk { header: Some(source.header.clone()), data: Bytes::new() };
    let (sender, chunks) = mpsc::channel(BLOB_CHUNKS_MAX);
    let writing = tokio::task::spawn_blocking(move || {
        let _place = place;
        source.write(&mut ToClient(sender))
    });
    let failure = stream::once(writing).filter_map(|written| {
        let error = written.unwrap_or_else(|panic| Err(panic.into())).err();
        std::future::ready(error.map(|error| Err(Status::aborted(error.to_string()))))
    });
    Ok(stream::iter([first]).chain(ReceiverStream::new(chunks)).map(Ok).chain(failure).boxed())
}

struct ToClient(mpsc::Sender<BackupChunk>);

impl Write for ToClient {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(BLOB_CHUNK_BYTES_MAX);
        let chunk = BackupChunk { header: None, data: Bytes::copy_from_slice(&bytes[..taken]) };
        let sent = self.0.send_timeout(chunk, Duration::from_millis(BACKUP_STALL_MS_MAX));
        tokio::runtime::Handle::current().block_on(sent).map_err(|_| io::Error::other("the client stopped reading"))?;
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
