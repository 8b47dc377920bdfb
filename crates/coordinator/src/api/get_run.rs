//! Returns the summary of one run with its options. Only callers with permission see the environment.

use muster_core::view;
use muster_proto::v1::{GetRunRequest, RunSummary};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::query::{self, QueryError};
use crate::shared::Shared;

pub(crate) fn call(shared: &Shared, request: &GetRunRequest, sight: Sight<'_>) -> Result<RunSummary, Status> {
    let mut summary = shared.read(|state| {
        let run = sight.run(state, &request.run_id)?;
        let summary = view::run_summary(run);
        Ok::<_, QueryError>(if sight.sees_environment(run) { summary } else { query::brief(summary) })
    })?;
    shared.encryption().decrypt_run(&request.run_id, summary.options.as_mut())?;
    Ok(summary)
}
