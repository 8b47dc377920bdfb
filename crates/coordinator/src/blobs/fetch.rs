//! Sends the blobs of a workspace to a worker, one after another.

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use muster_proto::blob::BlobDigest;
use muster_proto::limits::BLOBS_FETCHED_MAX;
use muster_proto::v1::{BlobChunk, FetchBlobs};
use tonic::Status;

use super::stream::outgoing;
use crate::net::turns::Turns;
use crate::shared::Shared;

/// Stream of the requested blobs, in the order of the request.
pub(crate) type Fetched = Pin<Box<dyn Stream<Item = Result<BlobChunk, Status>> + Send>>;

/// Fetches the blobs that this node lacks from other nodes, then sends all requested blobs.
///
/// # Errors
/// Same as [`obtain`](super::copies::Blobs::obtain). If a copy turns out to be damaged, the stream ends. The blob then
/// counts as missing in the next request.
pub(crate) async fn fetch(
    shared: &Arc<Shared>,
    turns: &Turns,
    tenant: Option<&str>,
    request: FetchBlobs,
) -> Result<Fetched, Status> {
    let FetchBlobs { digests } = request;
    if digests.len() > BLOBS_FETCHED_MAX {
        let count = digests.len();
        return Err(Status::invalid_argument(format!("{count} blobs in one request; {BLOBS_FETCHED_MAX} at most")));
    }
    let wrong = |field: &[u8]| Status::invalid_argument(format!("a digest has 32 bytes, not {}", field.len()));
    let digest = |field| BlobDigest::from_field(field).ok_or_else(|| wrong(field));
    let digests: Vec<_> = digests.iter().map(|field| digest(field)).collect::<Result<_, _>>()?;
    let turn = turns.wait(tenant).await;
    shared.blobs.obtain_absent(digests.clone()).await?;
    let chunks = outgoing(&shared.blobs.store, digests, BlobChunk::default()).map(move |chunk| {
        let _held = &turn;
        chunk
    });
    Ok(chunks.boxed())
}
