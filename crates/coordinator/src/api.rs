//! API methods for clients, one file each. A method that changes something makes a [`Decision`] from its request and
//! the state: reply at once, put a command into the log, or refuse. Early refusals are only a convenience. The state
//! decides when the command is applied.

pub(crate) mod add_stream;
pub(crate) mod add_tasks;
pub(crate) mod cancel_run;
pub(crate) mod cluster_service;
pub(crate) mod drain_worker;
pub(crate) mod explain_task;
pub(crate) mod get_run;
pub(crate) mod list_runs;
pub(crate) mod list_tasks;
pub(crate) mod list_tenants;
pub(crate) mod list_workers;
pub(crate) mod methods;
pub(crate) mod open_run;
pub(crate) mod quarantine_worker;
pub(crate) mod read_output;
pub(crate) mod refusal;
pub(crate) mod restarts_service;
pub(crate) mod seal_run;
pub(crate) mod service;
pub(crate) mod set_joined_end;
pub(crate) mod set_tenant;
pub(crate) mod show_status;
pub(crate) mod watch_run;

use muster_core::Reply;
use muster_proto::v1::command::Kind;
use tonic::Status;

use crate::shared::Shared;

/// Decision of an API method about a request.
#[derive(Debug)]
pub(crate) enum Decision<R> {
    /// Reply without using the log.
    Reply(R),
    /// Put this command into the log.
    Propose(Kind),
    /// No.
    Refuse(Status),
}

impl<R> Decision<R> {
    fn propose(kind: Kind) -> Self {
        Self::Propose(kind)
    }

    /// Carries out the decision. `answer` converts the state's reply to the client's reply.
    pub(crate) async fn carry_out(self, shared: &Shared, answer: fn(Reply) -> Option<R>) -> Result<R, Status> {
        match self {
            Self::Reply(reply) => shared.check_open().map(|()| reply),
            Self::Refuse(status) => Err(status),
            Self::Propose(kind) => {
                let reply = shared.propose(kind).await?;
                answer(reply).ok_or_else(|| Status::internal("a bug in muster: unexpected answer from the state"))
            }
        }
    }
}
