//! Converts blobs between files and streams of messages.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use muster_proto::Bytes;
use muster_proto::blob::BlobDigest;
use muster_proto::limits::{BLOB_BYTES_MAX, BLOB_CHUNK_BYTES_MAX, BLOBS_ASKED_MAX};
use muster_proto::v1::BlobChunk;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::store::{BlobError, BlobStore, Reservation};
use crate::limits::{BLOB_BATCH_BYTES, BLOB_BATCH_MAX, BLOB_CHUNKS_MAX, BLOB_STALL_MS_MAX};
use crate::shared::Shared;

/// Purpose for which disk space is claimed for incoming blobs.
#[derive(Clone)]
pub(super) enum Claim {
    /// Acknowledged data needs the blob. It may use the reserved disk space.
    Acknowledged,
    /// A client uploads the blob, to this node or to another one. It has a tenant if callers are authenticated.
    Upload(Arc<Shared>, Option<Arc<str>>),
}

impl Claim {
    /// Reserves this many bytes for the blobs. Blocks.
    fn room(&self, store: &Arc<BlobStore>, digests: Vec<BlobDigest>, bytes: u64) -> Result<Reservation, Status> {
        let mut room = store.reserve(bytes).map_err(|error| refused(&error))?;
        if let Self::Upload(shared, tenant) = self {
            if let Some(tenant) = tenant {
                room.charge(tenant, digests).map_err(|error| refused(&error))?;
            }
            let promised = store.promised().map_err(|error| refused(&error))?;
            shared.admission.admit_upload(shared.config.gauges.disk(), promised)?;
        }
        Ok(room)
    }
}

/// Sends blobs of this node as messages, one after another. The stream ends with an error at the first unreadable blob.
/// `head` holds the other fields of the first message.
pub(super) fn outgoing(
    store: &Arc<BlobStore>,
    digests: Vec<BlobDigest>,
    head: BlobChunk,
) -> ReceiverStream<Result<BlobChunk, Status>> {
    let (sender, chunks) = mpsc::channel(BLOB_CHUNKS_MAX);
    let store = Arc::clone(store);
    tokio::task::spawn_blocking(move || {
        let mut head = Some(head);
        for digest in &digests {
            if let Err(error) = send_one(&store, digest, head.take().unwrap_or_default(), &sender) {
                // This fails if the receiver is gone or accepts nothing. Then there is nothing to report.
                let _ = sender.try_send(Err(status_of(&error)));
                return;
            }
        }
    });
    ReceiverStream::new(chunks)
}

fn send_one(
    store: &BlobStore,
    digest: &BlobDigest,
    head: BlobChunk,
    sender: &mpsc::Sender<Result<BlobChunk, Status>>,
) -> Result<(), BlobError> {
    let runtime = tokio::runtime::Handle::current();
    let send = |chunk| {
        let sent = tokio::time::timeout(Duration::from_millis(BLOB_STALL_MS_MAX), sender.send(Ok(chunk)));
        match runtime.block_on(sent) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::from(io::ErrorKind::BrokenPipe)),
            Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut)),
        }
    };
    let mut head = Some(BlobChunk { digest: digest.to_field(), ..head });
    store.read(digest, |bytes, data| {
        let data = Bytes::copy_from_slice(data);
        send(match head.take() {
            Some(head) => BlobChunk { bytes, data, ..head },
            None => BlobChunk { data, ..BlobChunk::default() },
        })
    })?;
    if let Some(empty) = head {
        send(empty)?;
    }
    Ok(())
}

/// Returns the status for a caller whose requested blob this node cannot provide.
pub(super) fn status_of(error: &BlobError) -> Status {
    match error {
        BlobError::Absent(_) => Status::not_found(error.to_string()),
        BlobError::Damaged { .. } => Status::data_loss(error.to_string()),
        BlobError::Unreadable(_) => Status::internal(error.to_string()),
    }
}

/// Blobs received over a stream.
#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) digests: Vec<BlobDigest>,
    /// The blobs are only for this node and are not copied to others.
    pub(super) here: bool,
}

/// Stores all blobs from a stream durably, after checking each against its name. `may_begin` decides by the first
/// message, which says whether another node sends the blobs, and for what purpose.
///
/// # Errors
/// Errors of the stream, or the reason why the blobs were refused.
pub(super) async fn receive(
    store: &Arc<BlobStore>,
    mut chunks: impl Stream<Item = Result<BlobChunk, Status>> + Unpin,
    may_begin: impl FnOnce(&BlobChunk) -> Result<Claim, Status>,
) -> Result<Received, Status> {
    let mut received = Received::default();
    let Some(mut first) = next(&mut chunks).await? else { return Ok(received) };
    let claim = may_begin(&first)?;
    received.here = first.here;
    let mut batch = Batch::default();
    loop {
        if received.digests.len() >= BLOBS_ASKED_MAX {
            return Err(Status::invalid_argument(format!("more than {BLOBS_ASKED_MAX} blobs in one request")));
        }
        let digest = BlobDigest::from_field(&first.digest);
        let digest =
            digest.ok_or_else(|| Status::invalid_argument("the first chunk of a blob must contain its digest"))?;
        received.digests.push(digest);
        if first.bytes == first.data.len() as u64 {
            batch.add(store, &claim, digest, first.data).await?;
        } else {
            receive_one(store, &claim, digest, first, &mut chunks).await?;
        }
        match next(&mut chunks).await? {
            Some(following) => first = following,
            None => break,
        }
    }
    batch.keep(store, &claim).await?;
    Ok(received)
}

/// Blobs that each came in one message. They are collected until there are enough to write together.
#[derive(Default)]
struct Batch {
    blobs: Vec<(BlobDigest, Bytes)>,
    bytes: usize,
}

impl Batch {
    async fn add(
        &mut self,
        store: &Arc<BlobStore>,
        claim: &Claim,
        digest: BlobDigest,
        data: Bytes,
    ) -> Result<(), Status> {
        self.bytes += data.len();
        self.blobs.push((digest, data));
        if self.blobs.len() < BLOB_BATCH_MAX && self.bytes < BLOB_BATCH_BYTES {
            return Ok(());
        }
        self.keep(store, claim).await
    }

    async fn keep(&mut self, store: &Arc<BlobStore>, claim: &Claim) -> Result<(), Status> {
        let Self { blobs, bytes } = std::mem::take(self);
        if blobs.is_empty() {
            return Ok(());
        }
        let (store, claim) = (Arc::clone(store), claim.clone());
        let writing = tokio::task::spawn_blocking(move || {
            let _room = claim.room(&store, blobs.iter().map(|(digest, _)| *digest).collect(), bytes as u64)?;
            store.write_batch(&blobs).map_err(|error| refused(&error))
        });
        match writing.await {
            Ok(written) => written,
            Err(_) => Err(Status::internal("blobs were not written: this is a bug in muster")),
        }
    }
}

async fn next(
    chunks: &mut (impl Stream<Item = Result<BlobChunk, Status>> + Unpin),
) -> Result<Option<BlobChunk>, Status> {
    let chunk = tokio::time::timeout(Duration::from_millis(BLOB_STALL_MS_MAX), chunks.next()).await;
    let stalled = |_| Status::deadline_exceeded(format!("no more data of the blob arrived for {BLOB_STALL_MS_MAX} ms"));
    let chunk = chunk.map_err(stalled)?.transpose()?;
    if let Some(chunk) = chunk.as_ref().filter(|chunk| chunk.data.len() > BLOB_CHUNK_BYTES_MAX) {
        let bytes = chunk.data.len();
        return Err(Status::invalid_argument(format!("a chunk of {bytes} bytes; {BLOB_CHUNK_BYTES_MAX} at most")));
    }
    Ok(chunk)
}

async fn receive_one(
    store: &Arc<BlobStore>,
    claim: &Claim,
    digest: BlobDigest,
    first: BlobChunk,
    chunks: &mut (impl Stream<Item = Result<BlobChunk, Status>> + Unpin),
) -> Result<(), Status> {
    let bytes = first.bytes;
    if bytes > BLOB_BYTES_MAX {
        return Err(Status::invalid_argument(format!("blob {digest} has {bytes} bytes; {BLOB_BYTES_MAX} at most")));
    }
    let (sender, mut data) = mpsc::channel::<Bytes>(BLOB_CHUNKS_MAX);
    let (keep, claim) = (Arc::clone(store), claim.clone());
    let writing = tokio::task::spawn_blocking(move || {
        let _room = claim.room(&keep, vec![digest], bytes)?;
        let written = keep.write(Some(digest), |file| {
            let mut left = bytes;
            while left > 0 {
                let ended = || {
                    io::Error::new(
                        io::ErrorKind::UnexpectedEof,
                        format!("the transfer of blob {digest} was interrupted"),
                    )
                };
                let chunk = data.blocking_recv().ok_or_else(ended)?;
                file.write_all(&chunk)?;
                left = left.saturating_sub(chunk.len() as u64);
            }
            Ok(())
        });
        written.map_err(|error| refused(&error))
    });
    let mut left = bytes;
    let mut chunk = first.data;
    let fed = loop {
        let Some(rest) = left.checked_sub(chunk.len() as u64) else {
            break Err(Status::invalid_argument(format!("blob {digest} is longer than the announced {bytes} bytes")));
        };
        left = rest;
        // If the writer has ended, its own error is returned below.
        if sender.send(chunk).await.is_err() || left == 0 {
            break Ok(());
        }
        match next(chunks).await {
            Ok(Some(more)) if more.digest.is_empty() => chunk = more.data,
            Ok(_) => break Err(Status::invalid_argument(format!("blob {digest} ended {left} bytes early"))),
            Err(status) => break Err(status),
        }
    };
    drop(sender);
    let written = writing.await;
    fed?;
    match written {
        Ok(written) => written.map(drop),
        Err(_) => Err(Status::internal("a blob was not written: this is a bug in muster")),
    }
}

fn refused(error: &io::Error) -> Status {
    match error.kind() {
        io::ErrorKind::InvalidData => Status::invalid_argument(error.to_string()),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Status::resource_exhausted(error.to_string()),
        _ => Status::internal(error.to_string()),
    }
}
