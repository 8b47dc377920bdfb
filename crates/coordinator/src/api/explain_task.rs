//! Explains why a task is in its current state.

use muster_proto::v1::{WhyReply, WhyRequest};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::query;
use crate::shared::Shared;

pub(crate) async fn call(shared: &Shared, request: &WhyRequest, sight: Sight<'_>) -> Result<WhyReply, Status> {
    let answer = shared.read(|state| {
        sight.check(state, &request.run_id)?;
        query::why_task(state, request).map_err(Status::from)
    })?;
    shared.resolve(answer).await
}
