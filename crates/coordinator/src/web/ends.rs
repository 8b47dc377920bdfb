//! How pytest ended on the workers of a run.

use futures::StreamExt;
use muster_report::ends::{BadEnd, matter_for, request};
use serde::Serialize;
use utoipa::ToSchema;

use super::limits::{ENDS_AT_ONCE_MAX, NODE_WAIT_MAX, OUTPUT_BYTES_MAX};
use super::problem::Reply;
use super::visitor::{Segments, Visitor};
use super::{output, runs};

/// The ends that failed or are unknown.
#[derive(Serialize, ToSchema)]
struct Ends {
    ends: Vec<BadEnd>,
}

/// Tells whether pytest failed after its last test, as at a coverage limit. The run's `verdict` does not include that.
#[utoipa::path(get, path = "/api/v1/runs/{run}/ends", params(("run" = String, Path)),
    responses((status = 200, description = "The bad ends", body = Ends)))]
pub(super) async fn ends(visitor: Visitor, id: Segments<String>) -> Reply {
    let id = id?.0;
    let ((key, run), mut ends) = (visitor.run(&id)?, Vec::new());
    if let Some(joined) = &run.joined_end {
        ends.extend(BadEnd::of_joined(joined));
    } else if matter_for(&run) {
        for workers in runs::timeline_of(&visitor, key, run).await?.workers.chunks(ENDS_AT_ONCE_MAX) {
            let asking: Vec<_> = workers.iter().map(|worker| end_on(&visitor, &id, worker)).collect();
            ends.extend(futures::future::join_all(asking).await.into_iter().flatten());
        }
    }
    visitor.reply(Ends { ends })
}

async fn end_on(visitor: &Visitor, run_id: &str, worker: &str) -> Option<BadEnd> {
    let reading = async {
        let (mut chunks, mut bytes) = (output::chunks(visitor, request(run_id, worker)).await.ok()?, Vec::new());
        while let Some(chunk) = chunks.next().await {
            bytes.extend_from_slice(&chunk.ok()?.data);
            bytes.drain(..bytes.len().saturating_sub(OUTPUT_BYTES_MAX));
        }
        Some(bytes)
    };
    BadEnd::of(worker, tokio::time::timeout(NODE_WAIT_MAX, reading).await.ok().flatten().as_deref())
}
