//! Calls that restart coordinators and workers with the program that is installed on their machines.

use muster_proto::v1::{HaltRequest, RestartAnswer, RestartNodeRequest, RestartWorkerRequest};

use crate::client::Client;
use crate::error::ClientError;
use crate::stubs::restarts_client::RestartsClient;

impl Client {
    /// Lets the answering node try its installed program, and restart unless `check_only` is set.
    ///
    /// # Errors
    /// When another node answers, or the caller is not an administrator.
    pub async fn restart_node(&self, node: &str, check_only: bool) -> Result<RestartAnswer, ClientError> {
        let (mut stub, request) = (RestartsClient::new(self.link()), RestartNodeRequest { node: node.to_owned() });
        let reply = if check_only { stub.check(request).await } else { stub.node(request).await };
        self.done(reply, &format!("restart {node}"))
    }

    /// Does the same for one session of a worker. The worker first finishes its running tasks.
    ///
    /// # Errors
    /// `Aborted` if the session is not connected; `DeadlineExceeded` if the worker does not answer.
    pub async fn restart_worker(&self, request: RestartWorkerRequest) -> Result<RestartAnswer, ClientError> {
        let asked = format!("restart worker {}", request.worker);
        self.done(RestartsClient::new(self.link()).worker(request).await, &asked)
    }

    /// Ends the answering node because two leaders were seen in one term. Only a person can let it start again.
    ///
    /// # Errors
    /// When the node belongs to another cluster, or the caller is not an administrator.
    pub async fn halt_node(&self, request: HaltRequest) -> Result<(), ClientError> {
        self.done(RestartsClient::new(self.link()).halt(request).await, "halt the coordinator").map(drop)
    }
}
