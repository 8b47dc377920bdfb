//! Ranges of an attempt's output. Only the leader can ask the worker for them.

use futures::StreamExt;
use futures::stream::BoxStream;
use muster_proto::v1::{OutputChunk, OutputRequest};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::limits::OUTPUT_BYTES_MAX;
use super::problem::{Problem, Reply};
use super::visitor::{Params, Segments, Visitor};
use crate::{api, query};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct OutputQuery {
    /// The default is the newest.
    attempt: Option<u32>,
    /// First byte.
    offset: Option<u64>,
    /// Number of bytes, from 4 to 1,048,576, which is the default.
    limit: Option<usize>,
}

/// A range of an output.
#[derive(Serialize, ToSchema)]
struct Output {
    attempt: u32,
    /// Bytes that are not UTF-8 are replaced.
    text: String,
    /// Offset of the next range, which begins with a whole character.
    next: u64,
    /// True if more bytes exist now.
    more: bool,
    /// True if the attempt still runs.
    live: bool,
}

/// Returns a range of an attempt's output.
#[utoipa::path(get, path = "/api/v1/runs/{run}/tasks/{index}/output",
    params(("run" = String, Path), ("index" = u32, Path), OutputQuery),
    responses((status = 200, description = "The range", body = Output)))]
pub(super) async fn output(visitor: Visitor, path: Segments<(String, u32)>, query: Params<OutputQuery>) -> Reply {
    let ((run_id, index), query, shared) = (path?.0, query?.0, &visitor.app.shared);
    let (offset, limit) = (query.offset.unwrap_or(0), query.limit.unwrap_or(OUTPUT_BYTES_MAX));
    if !(4..=OUTPUT_BYTES_MAX).contains(&limit) {
        return Err(Problem::invalid(format!("limit must be from 4 to {OUTPUT_BYTES_MAX}")));
    }
    visitor.run(&run_id)?;
    let request = OutputRequest { run_id, index, offset, attempt: query.attempt.unwrap_or(0), ..Default::default() };
    // The state is read first: an attempt that had ended by then can write no more.
    let file = shared.resolve(shared.read(|state| query::output_file(state, &shared.config.data, &request))?).await?;
    let request = OutputRequest { attempt: file.attempt, ..request };
    let mut chunks = chunks(&visitor, request).await?;
    let mut bytes = Vec::new();
    let more = loop {
        match chunks.next().await.unwrap_or_else(|| Err(tonic::Status::unavailable("the output broke off; try again")))
        {
            Ok(chunk) => {
                bytes.extend_from_slice(&chunk.data);
                if chunk.end || bytes.len() > limit {
                    break bytes.len() > limit;
                }
            }
            Err(status) if status.code() == tonic::Code::NotFound && file.live => break false,
            // The request for the next range gets the error.
            Err(_) if whole_characters(&bytes) > 0 => break true,
            Err(status) => return Err(status.into()),
        }
    };
    bytes.truncate(limit);
    if more || file.live {
        bytes.truncate(whole_characters(&bytes));
    }
    let (text, next) = (String::from_utf8_lossy(&bytes).into_owned(), offset + bytes.len() as u64);
    visitor.reply(Output { attempt: file.attempt, text, next, more, live: file.live })
}

pub(super) async fn chunks(
    visitor: &Visitor,
    request: OutputRequest,
) -> Result<BoxStream<'static, tonic::Result<OutputChunk>>, Problem> {
    Ok(match visitor.leader()? {
        None => api::read_output::call(&visitor.app.shared, request, visitor.sight()).await?.boxed(),
        Some(mut leader) => leader.output(visitor.request(request)).await?.into_inner().boxed(),
    })
}

/// Returns the length without a character that is cut off at the end.
fn whole_characters(bytes: &[u8]) -> usize {
    bytes.len() - bytes.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len())
}
