//! Reads bytes of an attempt's output.

use std::sync::Arc;

use muster_proto::v1::OutputRequest;
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::output::{self, OutputStream};
use crate::query;
use crate::shared::Shared;

pub(crate) async fn call(
    shared: &Arc<Shared>,
    request: OutputRequest,
    sight: Sight<'_>,
) -> Result<OutputStream, Status> {
    shared.fresh_leader().await?;
    let answer = shared.read(|state| {
        sight.check(state, &request.run_id)?;
        query::output_file(state, &shared.config.data, &request).map_err(Status::from)
    })?;
    let file = shared.resolve(answer).await?;
    output::begin(shared, request, file, sight)
}
