//! Returns the summary of one run with its options. Only callers with permission see the environment.

use muster_core::view;
use muster_proto::v1::{GetRunRequest, RunSummary};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::query::{self, Answer};
use crate::shared::Shared;

pub(crate) async fn call(shared: &Shared, request: &GetRunRequest, sight: Sight<'_>) -> Result<RunSummary, Status> {
    let answer = shared.read(|state| {
        let run = sight.run(state, &request.run_id)?;
        if sight.sees_environment(run) {
            query::get_run(state, &request.run_id)
        } else {
            Ok(Answer::Ready(query::brief(view::run_summary(run))))
        }
    })?;
    let mut summary = shared.resolve(answer).await?;
    shared.encryption().decrypt_run(&request.run_id, summary.options.as_mut())?;
    Ok(summary)
}
