//! Lists the summaries of runs, newest first.

use muster_proto::v1::{ListRunsReply, ListRunsRequest};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::query;
use crate::shared::Shared;

pub(crate) fn call(shared: &Shared, request: &ListRunsRequest, sight: Sight<'_>) -> Result<ListRunsReply, Status> {
    Ok(shared.read(|state| query::list_runs(state, request, |run| sight.sees(run))))
}
