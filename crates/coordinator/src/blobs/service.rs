//! gRPC service for blobs.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use muster_proto::blob::BlobDigest;
use muster_proto::limits::{BLOB_UNUSED_MS_MIN, BLOBS_ASKED_MAX};
use muster_proto::v1::{
    BlobChunk, CollectBlobs, CollectBlobsReply, GetBlob, MissingBlobs, MissingBlobsReply, PutBlobsReply,
};
use tonic::{Request, Response, Status, Streaming};

use super::maintenance::{collect, row};
use super::stream::{Claim, outgoing, receive};
use crate::auth::audit::AuditedCall;
use crate::auth::tenant::{Sight, Tenant};
use crate::limits::{BLOB_DOWNLOADS_MAX, BLOB_UPLOADS_MAX};
use crate::net::places::Places;
use crate::net::turns::Turns;
use crate::shared::Shared;
use crate::stubs::blobs_server;

/// See the module's documentation.
pub(crate) struct BlobsService {
    shared: Arc<Shared>,
    uploads: Arc<Places>,
    /// Copies from other nodes have their own places. Otherwise two nodes could wait for each other without limit.
    copies: Arc<Places>,
    downloads: Turns,
}

impl BlobsService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let (uploads, copies) = (Places::new(BLOB_UPLOADS_MAX), Places::new(BLOB_UPLOADS_MAX));
        Self { shared, uploads, copies, downloads: Turns::new(BLOB_DOWNLOADS_MAX) }
    }
}

fn digest(field: &[u8]) -> Result<BlobDigest, Status> {
    let wrong = || Status::invalid_argument(format!("a digest has 32 bytes, not {}", field.len()));
    BlobDigest::from_field(field).ok_or_else(wrong)
}

#[tonic::async_trait]
impl blobs_server::Blobs for BlobsService {
    type GetStream = Pin<Box<dyn Stream<Item = Result<BlobChunk, Status>> + Send>>;

    async fn missing(&self, request: Request<MissingBlobs>) -> Result<Response<MissingBlobsReply>, Status> {
        self.shared.check_open()?;
        let MissingBlobs { digests, here } = request.into_inner();
        if digests.len() > BLOBS_ASKED_MAX {
            let count = digests.len();
            return Err(Status::invalid_argument(format!("{count} blobs in one request; {BLOBS_ASKED_MAX} at most")));
        }
        let digests: Vec<_> = digests.iter().map(|field| digest(field)).collect::<Result<_, _>>()?;
        let blobs = &self.shared.blobs;
        let missing = if here { blobs.missing_here(digests).await? } else { blobs.missing(digests).await? };
        let digests = missing.into_iter().map(BlobDigest::to_field).collect();
        Ok(Response::new(MissingBlobsReply { digests }))
    }

    async fn put(&self, request: Request<Streaming<BlobChunk>>) -> Result<Response<PutBlobsReply>, Status> {
        self.shared.check_open()?;
        let (mut permit, call) = (None, AuditedCall::of_stream("/muster.v1.Blobs/Put", &request));
        // A node that calls on its own behalf has no tenant.
        let tenant = request.extensions().get::<Tenant>().map(|tenant| tenant.name.clone());
        let may_begin = |first: &BlobChunk| {
            let is_copy = first.here && tenant.is_none();
            let places = if is_copy { &self.copies } else { &self.uploads };
            let full = || self.shared.admission.full(format_args!("{BLOB_UPLOADS_MAX} uploads are under way"));
            permit = Some(Arc::new(places.take(tenant.as_deref()).ok_or_else(full)?));
            let acknowledged = is_copy && !first.upload;
            let uploader = if is_copy { Some(first.tenant.as_str()) } else { tenant.as_deref() };
            let uploader = uploader.filter(|name| !name.is_empty()).map(Arc::from);
            Ok(if acknowledged { Claim::Acknowledged } else { Claim::Upload(Arc::clone(&self.shared), uploader) })
        };
        let received = receive(&self.shared.blobs.store, request.into_inner(), may_begin).await?;
        if let Some(audit) = self.shared.config.audit.as_ref().filter(|_| tenant.is_some() || !received.here) {
            audit.once(&call, "project files".to_owned(), None);
        }
        let copies = match received.here || received.digests.is_empty() {
            true => 1,
            false => self.shared.blobs.spread(&received.digests, permit, tenant).await?,
        };
        let blobs = u32::try_from(received.digests.len()).unwrap_or(u32::MAX);
        Ok(Response::new(PutBlobsReply { blobs, copies }))
    }

    async fn get(&self, request: Request<GetBlob>) -> Result<Response<Self::GetStream>, Status> {
        self.shared.check_open()?;
        let (_, caller, GetBlob { digest: field, here }) = request.into_parts();
        let digest = digest(&field)?;
        let turn = self.downloads.wait(Sight(caller.get()).name()).await;
        if !here {
            self.shared.blobs.obtain(digest).await?;
        }
        let chunks = outgoing(&self.shared.blobs.store, vec![digest], BlobChunk::default());
        let chunks = chunks.map(move |chunk| {
            let _held = &turn;
            chunk
        });
        Ok(Response::new(chunks.boxed()))
    }

    async fn collect(&self, request: Request<CollectBlobs>) -> Result<Response<CollectBlobsReply>, Status> {
        self.shared.check_open()?;
        let CollectBlobs { unused_ms, here } = request.into_inner();
        if unused_ms < BLOB_UNUSED_MS_MIN {
            let (asked, least) = (unused_ms / 1_000, BLOB_UNUSED_MS_MIN / 1_000);
            return Err(Status::invalid_argument(format!(
                "blobs used {asked} s ago may still be needed: use at least {least} s"
            )));
        }
        let removed = collect(&self.shared, Duration::from_millis(unused_ms)).await;
        let mut nodes = vec![row(&self.shared.node, removed)];
        if !here {
            nodes.extend(self.shared.blobs.collect_elsewhere(unused_ms).await);
            nodes.sort_by(|one, other| one.node.cmp(&other.node));
        }
        Ok(Response::new(CollectBlobsReply { nodes }))
    }
}
