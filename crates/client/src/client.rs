//! One typed connection to a coordinator, with one method for each call. No retries here.

use std::path::Path;
use std::sync::Arc;

use futures::Stream;
use muster_proto::run_size;
use muster_proto::v1::{
    AddTasks, AddTasksReply, CancelRun, CancelRunReply, ChecksumReply, ChecksumRequest, ClusterChange, DrainReply,
    DrainRequest, GetRunRequest, ListRunsReply, ListRunsRequest, ListTasksReply, ListTasksRequest, ListTenantsRequest,
    ListTokensRequest, ListWorkersRequest, NodesReply, NodesRequest, OpenRun, OpenRunReply, QuarantineReply,
    QuarantineRequest, RunSummary, SealRun, SealRunReply, SetJoinedEnd, SetTenantRequest, SetTokenRequest, StatusReply,
    StatusRequest, TenantRow, Token, WatchEvent, WatchRequest, WhyReply, WhyRequest, WorkerRow,
};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};

use crate::access::{Access, Authorize};
use crate::connect::{connect_tcp, connect_unix};
use crate::error::ClientError;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::seen::Reading;
use crate::stubs::cluster_client::ClusterClient;
use crate::stubs::runs_client::RunsClient;

pub(crate) type Link = InterceptedService<Channel, Authorize>;

/// A connected client. Clones share the connection.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) stub: RunsClient<Link>,
    /// The stub is created when it is needed, because clients are cloned often.
    link: Link,
    endpoint: Arc<str>,
    reading: Reading,
}

impl Client {
    /// Creates a client over a channel. Errors name the coordinator as `endpoint`.
    pub fn new(channel: Channel, endpoint: impl Into<Arc<str>>) -> Self {
        Self::with_access(channel, endpoint, &Access::default())
    }

    /// Creates a client over a channel, with a token in each call if there is one.
    pub fn with_access(channel: Channel, endpoint: impl Into<Arc<str>>, access: &Access) -> Self {
        let link = InterceptedService::new(channel, access.authorize.clone());
        let stub = RunsClient::new(link.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        Self { stub, link, endpoint: endpoint.into(), reading: Reading::new(access.seen.clone()) }
    }

    /// Connects over a unix socket.
    ///
    /// # Errors
    /// [`ClientError::Connect`] names the socket.
    pub async fn connect_unix(socket: impl AsRef<Path>) -> Result<Self, ClientError> {
        let name = socket.as_ref().display().to_string();
        Ok(Self::new(connect_unix(socket).await?, name))
    }

    /// Connects over TCP to `host:port`, plain or over TLS.
    ///
    /// # Errors
    /// [`ClientError::Connect`] names the address.
    pub async fn connect_tcp(address: &str, access: &Access) -> Result<Self, ClientError> {
        Ok(Self::with_access(connect_tcp(address, access).await?, address, access))
    }

    /// Returns a client for stale reads over the same connection. Any node answers them from the entries that it has
    /// applied, even without a leader. Answers include at least everything that clients with the same [`Access`] have
    /// seen, so also this client's own changes. [`Client::stale_as_of`] returns how old the answers are.
    #[must_use]
    pub fn stale(&self) -> Self {
        Self { reading: self.reading.stale(), ..self.clone() }
    }

    /// Returns the index of the last log entry that all stale answers of this client include; `None` if no answer was
    /// stale.
    pub fn stale_as_of(&self) -> Option<u64> {
        self.reading.stale_as_of()
    }

    /// Returns the coordinator's address as error messages show it.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Opens a run, or returns the existing run if it is the same.
    ///
    /// # Errors
    /// `AlreadyExists` if the id belongs to a run with another body, `InvalidArgument` if the options are too large.
    pub async fn open(&self, run: OpenRun) -> Result<OpenRunReply, ClientError> {
        let asked = format!("open run {}", run.run_id);
        run_size::check(&run).map_err(|why| self.call_error(&asked, Status::invalid_argument(why)))?;
        self.done(self.stub.clone().open(run).await, &asked)
    }

    /// Adds one chunk of tasks.
    ///
    /// # Errors
    /// `FailedPrecondition` if a chunk before it is missing or the run is sealed.
    pub async fn add(&self, chunk: AddTasks) -> Result<AddTasksReply, ClientError> {
        let asked = format!("add chunk {} to run {}", chunk.seq, chunk.run_id);
        self.done(self.stub.clone().add(chunk).await, &asked)
    }

    /// Adds chunks without waiting for each answer. The answers arrive in order, and the stream ends after the first
    /// refusal.
    ///
    /// # Errors
    /// Fails in the same cases as [`Client::add`]. Errors of later chunks come from the stream.
    pub async fn add_stream(
        &self,
        run_id: &str,
        chunks: impl Stream<Item = AddTasks> + Send + 'static,
    ) -> Result<Streaming<AddTasksReply>, ClientError> {
        let asked = format!("add tasks to run {run_id}");
        self.done(self.stub.clone().add_stream(chunks).await, &asked)
    }

    /// Declares that the run has all its tasks.
    ///
    /// # Errors
    /// `FailedPrecondition` if the coordinator holds a different number of tasks.
    pub async fn seal(&self, seal: SealRun) -> Result<SealRunReply, ClientError> {
        let asked = format!("seal run {}", seal.run_id);
        self.done(self.stub.clone().seal(seal).await, &asked)
    }

    /// Stores how pytest ended with the reports of all workers.
    ///
    /// # Errors
    /// `FailedPrecondition` if the run has not ended. Older coordinators refuse it, too.
    pub async fn set_end(&self, end: SetJoinedEnd) -> Result<(), ClientError> {
        let asked = format!("store the end of run {}", end.run_id);
        self.done(self.stub.clone().set_end(end).await, &asked).map(drop)
    }

    /// Stops a run early.
    ///
    /// # Errors
    /// `NotFound` if there is no such run.
    pub async fn cancel(&self, cancel: CancelRun) -> Result<CancelRunReply, ClientError> {
        let asked = format!("cancel run {}", cancel.run_id);
        self.done(self.stub.clone().cancel(cancel).await, &asked)
    }

    /// Returns the summary of one run, with its options and their environment.
    ///
    /// # Errors
    /// `NotFound` if there is no such run.
    pub async fn get(&self, run_id: &str) -> Result<RunSummary, ClientError> {
        let asked = format!("get run {run_id}");
        self.done(
            self.stub.clone().get(self.reading.request(GetRunRequest { run_id: run_id.to_owned() })).await,
            &asked,
        )
    }

    /// Returns summaries of runs, newest first.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn list(&self, request: ListRunsRequest) -> Result<ListRunsReply, ClientError> {
        self.done(self.stub.clone().list(self.reading.request(request)).await, "list runs")
    }

    /// Returns a page of a run's tasks. Continue from `next_index` until it is 0.
    ///
    /// # Errors
    /// `NotFound` if there is no such run.
    pub async fn tasks(&self, request: ListTasksRequest) -> Result<ListTasksReply, ClientError> {
        let asked = format!("list tasks of run {}", request.run_id);
        self.done(self.stub.clone().tasks(self.reading.request(request)).await, &asked)
    }

    /// Returns the events of a run over one connection. See [`crate::watch_run`] for a stream that resumes.
    ///
    /// # Errors
    /// `NotFound` if there is no such run.
    pub async fn watch(&self, request: WatchRequest) -> Result<Streaming<WatchEvent>, ClientError> {
        let asked = watching(&request.run_id);
        self.done(self.stub.clone().watch(request).await, &asked)
    }

    /// Returns the reason for the current state of a task.
    ///
    /// # Errors
    /// `NotFound` if there is no such task.
    pub async fn why(&self, run_id: &str, index: u32) -> Result<WhyReply, ClientError> {
        let asked = format!("explain task {index} of run {run_id}");
        let request = self.reading.request(WhyRequest { run_id: run_id.to_owned(), index });
        self.done(self.stub.clone().why(request).await, &asked)
    }

    /// Returns the workers that are connected or expected back.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn workers(&self) -> Result<Vec<WorkerRow>, ClientError> {
        let reply =
            self.done(self.stub.clone().workers(self.reading.request(ListWorkersRequest {})).await, "list workers")?;
        Ok(reply.workers)
    }

    /// Stops giving a worker new leases, or starts again.
    ///
    /// # Errors
    /// `NotFound` if there is no such worker.
    pub async fn drain(&self, worker: &str, draining: bool) -> Result<DrainReply, ClientError> {
        let asked = format!("{} worker {worker}", if draining { "drain" } else { "undrain" });
        let request = DrainRequest { worker: worker.to_owned(), draining };
        self.done(self.stub.clone().drain(request).await, &asked)
    }

    /// Quarantines a worker, or ends its quarantine.
    ///
    /// # Errors
    /// `NotFound` if there is no such worker.
    pub async fn quarantine(
        &self,
        worker: &str,
        quarantined: bool,
        reason: &str,
    ) -> Result<QuarantineReply, ClientError> {
        let asked = format!("{} worker {worker}", if quarantined { "quarantine" } else { "release" });
        let request =
            QuarantineRequest { worker: worker.to_owned(), quarantined, reason: reason.to_owned(), free_name: false };
        self.done(self.stub.clone().quarantine(request).await, &asked)
    }

    /// Ends a worker's quarantine, and lets workers without a certificate use its name.
    ///
    /// # Errors
    /// When the worker is connected with its certificate.
    pub async fn free_worker_name(&self, worker: &str) -> Result<QuarantineReply, ClientError> {
        let request = QuarantineRequest { worker: worker.to_owned(), free_name: true, ..Default::default() };
        self.done(self.stub.clone().quarantine(request).await, &format!("free the name {worker}"))
    }

    /// Returns the tenants that share the workers, with their shares.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn tenants(&self) -> Result<Vec<TenantRow>, ClientError> {
        let reply = self
            .done(self.stub.clone().tenants(self.reading.request(ListTenantsRequest {})).await, "list the tenants")?;
        Ok(reply.tenants)
    }

    /// Sets a tenant's share of the workers, relative to other tenants. Returns `true` if this changed the share.
    ///
    /// # Errors
    /// When the weight is invalid.
    pub async fn set_tenant(&self, tenant: &str, weight: u32) -> Result<bool, ClientError> {
        let request = SetTenantRequest { tenant: tenant.to_owned(), weight };
        let reply = self.done(self.stub.clone().set_tenant(request).await, &format!("weigh tenant {tenant}"))?;
        Ok(reply.changed)
    }

    /// Returns the status of the coordinator.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn status(&self) -> Result<StatusReply, ClientError> {
        self.done(self.stub.clone().status(self.reading.request(StatusRequest {})).await, "read its status")
    }

    /// Returns the coordinators, as the node that answers knows them.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn nodes(&self) -> Result<NodesReply, ClientError> {
        self.done(self.cluster().nodes(NodesRequest {}).await, "list the nodes")
    }

    /// Changes the cluster. Returns a description of what was done, for users.
    ///
    /// # Errors
    /// `FailedPrecondition` if the change makes no sense or would cost the cluster its majority.
    pub async fn change_cluster(&self, change: ClusterChange) -> Result<String, ClientError> {
        let reply = self.done(self.cluster().change(change).await, "change the cluster")?;
        Ok(reply.done)
    }

    /// Returns the checksum of the answering node's state, with the index of the last log entry in that state.
    ///
    /// # Errors
    /// When the coordinator cannot be reached.
    pub async fn checksum(&self) -> Result<ChecksumReply, ClientError> {
        self.done(self.cluster().checksum(ChecksumRequest::default()).await, "make a checksum of its state")
    }

    /// Returns the tokens that all coordinators know, without their hashes.
    ///
    /// # Errors
    /// When the caller is not an administrator.
    pub async fn tokens(&self) -> Result<Vec<Token>, ClientError> {
        Ok(self.done(self.cluster().tokens(ListTokensRequest {}).await, "list the tokens")?.tokens)
    }

    /// Makes a token known to all coordinators. Without a token, revokes the one with this name.
    ///
    /// # Errors
    /// When the name of a new token is already used, or no token to revoke has this name.
    pub async fn set_token(&self, name: &str, token: Option<Token>) -> Result<(), ClientError> {
        let asked = format!("{} token {name}", if token.is_some() { "create" } else { "revoke" });
        let request = SetTokenRequest { name: name.to_owned(), token };
        self.done(self.cluster().set_token(request).await, &asked).map(drop)
    }

    fn cluster(&self) -> ClusterClient<Link> {
        ClusterClient::new(self.link.clone())
    }

    pub(crate) fn link(&self) -> Link {
        self.link.clone()
    }

    pub(crate) fn done<T>(&self, reply: Result<Response<T>, Status>, asked: &str) -> Result<T, ClientError> {
        let reply = reply.map_err(|status| self.call_error(asked, status))?;
        self.reading.answered(reply.metadata());
        Ok(reply.into_inner())
    }

    pub(crate) fn call_error(&self, asked: &str, status: Status) -> ClientError {
        ClientError::Call { endpoint: self.endpoint.to_string(), asked: asked.to_owned(), status: Box::new(status) }
    }

    pub(crate) fn ended_early(&self, asked: &str) -> ClientError {
        ClientError::EndedEarly { endpoint: self.endpoint.to_string(), asked: asked.to_owned() }
    }

    pub(crate) fn protocol_error(&self, asked: &str, what: impl Into<String>) -> ClientError {
        ClientError::Protocol { endpoint: self.endpoint.to_string(), asked: asked.to_owned(), what: what.into() }
    }
}

pub(crate) fn watching(run_id: &str) -> String {
    format!("watch run {run_id}")
}
