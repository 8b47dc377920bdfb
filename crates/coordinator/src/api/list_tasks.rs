//! Returns a page of a run's tasks, from the state or from its archive.

use muster_proto::v1::{ListTasksReply, ListTasksRequest};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::query;
use crate::shared::Shared;

pub(crate) async fn call(
    shared: &Shared,
    request: &ListTasksRequest,
    sight: Sight<'_>,
) -> Result<ListTasksReply, Status> {
    let (answer, with_env) = shared.read(|state| {
        let with_env = sight.run(state, &request.run_id).is_ok_and(|run| sight.sees_environment(run));
        sight.check(state, &request.run_id)?;
        query::list_tasks(state, request).map(|answer| (answer, with_env)).map_err(Status::from)
    })?;
    let mut reply = shared.resolve(answer).await?;
    if !with_env {
        let commands = reply.specs.iter_mut().filter_map(|spec| spec.command.as_mut());
        commands.for_each(|command| command.env.clear());
    }
    shared.encryption().decrypt_tasks(&request.run_id, &mut reply.specs)?;
    Ok(reply)
}
