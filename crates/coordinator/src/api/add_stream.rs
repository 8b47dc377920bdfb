//! Adds chunks of tasks over one stream. Each chunk gets a reply in order, while the next ones are already on their
//! way.

use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use muster_proto::v1::AddTasksReply;
use tonic::{Request, Status, Streaming};

use super::add_tasks;
use crate::auth::audit::AuditedCall;
use crate::auth::tenant::{Sight, Tenant};
use crate::limits::{ADD_STREAMS_MAX, ADDS_IN_FLIGHT_MAX};
use crate::shared::Shared;
use muster_proto::v1::AddTasks;

/// Stream of replies that a client receives.
pub(crate) type AddedStream = BoxStream<'static, Result<AddTasksReply, Status>>;

pub(crate) fn call(shared: &Arc<Shared>, request: Request<Streaming<AddTasks>>) -> Result<AddedStream, Status> {
    shared.check_leads()?;
    let full = || shared.admission.full(format_args!("{ADD_STREAMS_MAX} clients are already adding tasks"));
    let tenant = request.extensions().get::<Tenant>().cloned();
    let place = shared.add_streams.take(Sight(tenant.as_ref()).name()).ok_or_else(full)?;
    let call = AuditedCall::of_stream("/muster.v1.Runs/AddStream", &request);
    let auditing = Arc::clone(shared);
    let (submitting, answering) = (Arc::clone(shared), Arc::clone(shared));
    // Submitted one after another, because concurrently polled futures may overtake each other when the runtime
    // interrupts them.
    let submitted = request.into_inner().then(move |chunk: Result<AddTasks, Status>| {
        let shared = Arc::clone(&submitting);
        let run_id = chunk.as_ref().ok().map(|chunk| chunk.run_id.clone());
        let chunk = chunk
            .and_then(|chunk| shared.read(|state| Sight(tenant.as_ref()).check(state, &chunk.run_id)).map(|()| chunk));
        async move { add_tasks::submit(&shared, chunk?).await }.map(|submitted| (run_id, submitted))
    });
    let answers = submitted.map(move |(run_id, submitted)| {
        let shared = Arc::clone(&answering);
        async move { add_tasks::answered(&shared, submitted?).await }.map(|answer| (run_id, answer))
    });
    let answers = answers.buffered(ADDS_IN_FLIGHT_MAX).map(move |(run_id, answer)| {
        if let Some((audit, run_id)) = auditing.config.audit.as_ref().zip(run_id) {
            audit.once(&call, run_id, answer.as_ref().err());
        }
        answer
    });
    let shared = Arc::clone(shared);
    let begun = Some((answers.boxed(), place));
    let until_refused = stream::unfold(begun, move |state| {
        let shared = Arc::clone(&shared);
        async move {
            let (mut answers, place) = state?;
            let answer = tokio::select! {
                biased;
                answer = answers.next() => answer?,
                status = shared.stopped_serving() => Err(status),
            };
            // Chunks after a refused one cannot be added either.
            let goes_on = answer.is_ok();
            Some((answer, goes_on.then_some((answers, place))))
        }
    });
    Ok(until_refused.boxed())
}
