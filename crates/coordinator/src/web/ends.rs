//! How pytest ended on the workers of a run.

use std::time::{Duration, UNIX_EPOCH};

use futures::StreamExt;
use muster_proto::v1::RunSummary;
use muster_report::ends::{BadEnd, can_be_joined, doubt_unjoined, matter_for, request};
use serde::Serialize;
use utoipa::ToSchema;

use super::limits::{ENDS_AT_ONCE_MAX, JOIN_WAIT_MAX, NODE_WAIT_MAX, OUTPUT_BYTES_MAX, STREAM_POLL};
use super::problem::{Problem, Reply};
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
    let ((key, run), mut ends) = (after_join(&visitor, &id).await?, Vec::new());
    if let Some(joined) = &run.joined_end {
        ends.extend(BadEnd::of_joined(joined));
    } else if matter_for(&run) {
        let timeline = runs::timeline_of(&visitor, key, run.clone()).await?;
        for workers in timeline.workers.chunks(ENDS_AT_ONCE_MAX) {
            let asking: Vec<_> = workers.iter().map(|worker| end_on(&visitor, &id, worker)).collect();
            ends.extend(futures::future::join_all(asking).await.into_iter().flatten());
        }
        doubt_unjoined(&run, timeline.workers.len(), &mut ends);
    }
    visitor.reply(Ends { ends })
}

/// Returns the run. If it has just ended, waits for its submitter to join the reports: an open page asks only once.
async fn after_join(visitor: &Visitor, id: &str) -> Result<(u64, RunSummary), Problem> {
    loop {
        let (key, run) = visitor.run(id)?;
        let since_end = (UNIX_EPOCH + Duration::from_millis(run.ended_wall_ms)).elapsed();
        let is_recent = since_end.is_ok_and(|since| since < JOIN_WAIT_MAX);
        if !(is_recent && matter_for(&run) && can_be_joined(&run) && run.joined_end.is_none()) {
            return Ok((key, run));
        }
        tokio::time::sleep(STREAM_POLL).await;
    }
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
