//! Adds a chunk of tasks to a run.

use muster_core::Reply;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AddTasks, AddTasksReply};
use tonic::Status;

use super::Decision;
use crate::api::methods::Weight;
use crate::secrets;
use crate::shared::{Shared, Submitted};

pub(crate) async fn call(shared: &Shared, request: AddTasks) -> Result<AddTasksReply, Status> {
    shared.admission.admit_tasks(shared.consensus.as_ref(), &request.run_id)?;
    decide(encrypted(shared, request)?).carry_out(shared, answer).await
}

/// Submits a chunk. [`answered`] then waits for the reply.
pub(crate) async fn submit(shared: &Shared, request: AddTasks) -> Result<Submitted, Status> {
    // The load level may have changed since the stream began.
    shared.admission.admit(Weight::Addition, true)?;
    shared.admission.admit_tasks(shared.consensus.as_ref(), &request.run_id)?;
    match decide(encrypted(shared, request)?) {
        Decision::Propose(kind) => shared.submit(kind).await,
        Decision::Refuse(status) => Err(status),
        Decision::Reply(_) => Err(Status::internal("a bug in muster: tasks are added by the log")),
    }
}

pub(crate) async fn answered(shared: &Shared, submitted: Submitted) -> Result<AddTasksReply, Status> {
    let reply = shared.outcome(submitted).await?;
    answer(reply).ok_or_else(|| Status::internal("a bug in muster: unexpected answer from the state"))
}

fn encrypted(shared: &Shared, mut request: AddTasks) -> Result<AddTasks, Status> {
    // Most tasks have no environment of their own, and need no look at the state.
    if secrets::environments(&mut request.tasks).next().is_some() {
        secrets::encrypt_tasks(shared.key_for(&request.run_id)?, &mut request)?;
    }
    Ok(request)
}

fn decide(request: AddTasks) -> Decision<AddTasksReply> {
    if request.tasks.is_empty() {
        let (seq, run_id) = (request.seq, &request.run_id);
        return Decision::Refuse(Status::invalid_argument(format!("chunk {seq} of run {run_id:?} holds no tasks")));
    }
    Decision::propose(Kind::AddTasks(request))
}

fn answer(reply: Reply) -> Option<AddTasksReply> {
    match reply {
        Reply::TasksAdded { tasks } => Some(AddTasksReply { tasks }),
        _ => None,
    }
}
