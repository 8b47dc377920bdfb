//! Reads data from any available source. If a process hosts, it answers. If none hosts, the data is read directly.

use muster_client::{Backoff, Client, ClientError, RetryPolicy};
use muster_proto::v1::{
    DrainReply, ListRunsReply, ListRunsRequest, ListTasksReply, ListTasksRequest, OutputRequest, QuarantineReply,
    RunSummary, StatusReply, TaskRow, TaskSpec, TenantRow, WhyReply, WorkerRow,
};
use serde::Serialize;

use super::find;
use super::offline::Offline;
use super::place::ProjectDir;
use crate::exit_code::Failure;
use crate::limits::{HOST_POLL, READ_PAUSE_MAX, READ_TRIES_MAX};
use crate::out;
use crate::report::json::ReadJson;

/// Source of answers. The reader looks for a new source when the hosting process exits.
pub(crate) struct Reader {
    place: ProjectDir,
    source: Source,
    /// True if a possibly outdated answer from any coordinator is enough.
    stale: bool,
    /// Log index up to which all answers are complete. Set if one of them was stale.
    stale_as_of: Option<u64>,
}

enum Source {
    Hosted(Box<Client>),
    Offline(Box<Offline>),
}

impl Reader {
    /// Finds the source of the data.
    ///
    /// # Errors
    /// When the data cannot be read, or the process that hosts does not answer.
    pub(crate) async fn open(place: &ProjectDir) -> Result<Self, Failure> {
        Self::open_as(place, false).await
    }

    /// Same as [`Reader::open`]. If `stale` is true, answers may be outdated, need no leader, and are marked.
    ///
    /// # Errors
    /// Same as for [`Reader::open`].
    pub(crate) async fn open_as(place: &ProjectDir, stale: bool) -> Result<Self, Failure> {
        Ok(Self { place: place.clone(), source: Source::open(place, stale).await?, stale, stale_as_of: None })
    }

    /// Writes one JSON object with data from this reader.
    ///
    /// # Errors
    /// Same as for [`out::put_json`].
    pub(crate) fn put_json(&self, kind: &str, body: impl Serialize) -> Result<(), Failure> {
        out::put_json(kind, ReadJson { body, stale_as_of: self.stale_as_of })
    }

    /// Returns a line for the user about the age of the answers. It is empty if they are current.
    pub(crate) fn age(&self) -> String {
        age(self.stale_as_of)
    }

    fn note_age(&mut self, as_of: Option<u64>) {
        self.stale_as_of = [self.stale_as_of, as_of].into_iter().flatten().min();
    }

    /// Returns true if a process hosts the project.
    pub(crate) fn is_hosted(&self) -> bool {
        matches!(self.source, Source::Hosted(_))
    }

    async fn ask<T>(
        &mut self,
        hosted: impl AsyncFn(Client) -> Result<T, ClientError>,
        offline: impl Fn(&Offline) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut backoff = Backoff::new(policy());
        loop {
            let client = match &self.source {
                Source::Offline(data) => {
                    let (answer, as_of) = (offline(data), data.applied());
                    self.note_age(self.stale.then_some(as_of));
                    return answer;
                }
                Source::Hosted(client) => client.as_ref().clone(),
            };
            match hosted(client.clone()).await {
                Ok(answer) => {
                    self.note_age(client.stale_as_of());
                    return Ok(answer);
                }
                Err(error) => self.again(&mut backoff, error).await?,
            }
        }
    }

    /// Returns the summary of a run.
    ///
    /// # Errors
    /// A usage error when there is no such run.
    pub(crate) async fn get(&mut self, run_id: &str) -> Result<RunSummary, Failure> {
        self.ask(async |client| client.get(run_id).await, |data| data.get(run_id)).await
    }

    /// Same as [`Reader::get`], for callers that need the run's environment.
    ///
    /// # Errors
    /// Also when that is lost.
    pub(crate) async fn get_with_environment(&mut self, run_id: &str) -> Result<RunSummary, Failure> {
        let run = self.get(run_id).await?;
        if run.environment_lost.is_empty() { Ok(run) } else { Err(Failure::incomplete(run.environment_lost)) }
    }

    /// Returns the summary of a run, or `None` if there is no such run.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn find(&mut self, run_id: &str) -> Result<Option<RunSummary>, Failure> {
        match self.get(run_id).await {
            Ok(run) => Ok(Some(run)),
            Err(failure) if failure.code == crate::exit_code::USAGE => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Returns summaries of runs, newest first.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn list(&mut self, request: ListRunsRequest) -> Result<Vec<RunSummary>, Failure> {
        Ok(self.page_of_runs(request).await?.runs)
    }

    /// Returns summaries of runs, and whether there are more.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn page_of_runs(&mut self, request: ListRunsRequest) -> Result<ListRunsReply, Failure> {
        self.ask(async |client| client.list(request).await, |data| Ok(data.list(&request))).await
    }

    /// Returns one page of tasks.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn tasks(&mut self, request: &ListTasksRequest) -> Result<ListTasksReply, Failure> {
        self.ask(async |client| client.tasks(request.clone()).await, |data| data.tasks(request)).await
    }

    /// Passes every task that `request` selects to `each`, page by page. If requested, `each` also gets the task's
    /// specification.
    ///
    /// # Errors
    /// When there is no answer, or `each` fails.
    pub(crate) async fn each_task(
        &mut self,
        mut request: ListTasksRequest,
        mut each: impl FnMut(TaskRow, Option<TaskSpec>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        loop {
            let page = self.tasks(&request).await?;
            let mut specs = page.specs.into_iter();
            for row in page.rows {
                each(row, specs.next())?;
            }
            if page.next_index == 0 {
                return Ok(());
            }
            request.from_index = page.next_index;
        }
    }

    /// Returns the reason for the current state of a task.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn why(&mut self, run_id: &str, index: u32) -> Result<WhyReply, Failure> {
        self.ask(async |client| client.why(run_id, index).await, |data| data.why(run_id, index)).await
    }

    /// Returns the workers that are connected, or that were connected when a process last hosted the data.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn workers(&mut self) -> Result<Vec<WorkerRow>, Failure> {
        self.ask(async |client| client.workers().await, |data| Ok(data.workers())).await
    }

    /// Stops giving new leases to a worker, or allows them again.
    ///
    /// # Errors
    /// When there is no such worker, or there is no answer.
    pub(crate) async fn drain(&mut self, worker: &str, draining: bool) -> Result<DrainReply, Failure> {
        let nobody = |_: &Offline| Err(Failure::usage("no workers: no process hosts this project now"));
        self.ask(async |client| client.drain(worker, draining).await, nobody).await
    }

    /// Marks a worker as not trusted, or as trusted again.
    ///
    /// # Errors
    /// When there is no such worker, or there is no answer.
    pub(crate) async fn quarantine(
        &mut self,
        worker: &str,
        quarantined: bool,
        reason: &str,
    ) -> Result<QuarantineReply, Failure> {
        let nobody = |_: &Offline| Err(Failure::usage("no workers: no process hosts this project now"));
        self.ask(async |client| client.quarantine(worker, quarantined, reason).await, nobody).await
    }

    /// Releases a worker, and lets workers without a certificate use its name.
    ///
    /// # Errors
    /// When the worker is connected with its certificate, or there is no answer.
    pub(crate) async fn free_worker_name(&mut self, worker: &str) -> Result<QuarantineReply, Failure> {
        let nobody = |_: &Offline| Err(Failure::usage("no workers: no process hosts this project now"));
        self.ask(async |client| client.free_worker_name(worker).await, nobody).await
    }

    /// Returns the tenants that share the workers, and their shares.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn tenants(&mut self) -> Result<Vec<TenantRow>, Failure> {
        self.ask(async |client| client.tenants().await, |_: &Offline| Ok(Vec::new())).await
    }

    /// Sets a tenant's weight, which is its share of the workers relative to other tenants.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn set_tenant(&mut self, tenant: &str, weight: u32) -> Result<bool, Failure> {
        let nobody = |_: &Offline| Err(Failure::usage("no tenants: no process hosts this project now"));
        self.ask(async |client| client.set_tenant(tenant, weight).await, nobody).await
    }

    /// Returns the status of the coordinator.
    ///
    /// # Errors
    /// When there is no answer.
    pub(crate) async fn status(&mut self) -> Result<StatusReply, Failure> {
        self.ask(async |client| client.status().await, |data| Ok(data.status())).await
    }

    /// Passes the output of an attempt to `sink`, starting at the request's offset. If another process becomes the
    /// host, continues at the same position.
    ///
    /// # Errors
    /// When there is no such attempt, a part of its output is lost, or `sink` fails.
    pub(crate) async fn output(
        &mut self,
        mut request: OutputRequest,
        sink: &mut dyn FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut backoff = Backoff::new(policy());
        loop {
            let client = match &self.source {
                Source::Offline(data) => return data.output(&request, sink),
                Source::Hosted(client) => client.as_ref().clone(),
            };
            let error = match client.output(request.clone()).await {
                Ok(mut stream) => loop {
                    match stream.next().await {
                        Ok(None) => return Ok(()),
                        Ok(Some(bytes)) => {
                            sink(&bytes)?;
                            request.offset = stream.offset();
                            backoff.progressed();
                        }
                        Err(error) => break error,
                    }
                },
                Err(error) => error,
            };
            self.again(&mut backoff, error).await?;
        }
    }

    /// Returns the whole output of an attempt, without a second try.
    ///
    /// # Errors
    /// Same as for [`Reader::output`], and when the source does not answer.
    pub(crate) async fn output_once(&self, request: OutputRequest) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        match &self.source {
            Source::Offline(data) => data.output(&request, &mut |more| {
                bytes.extend_from_slice(more);
                Ok(())
            })?,
            Source::Hosted(client) => {
                let read = async { client.output(request).await?.read_to_end(&mut bytes).await };
                read.await.map_err(|error| find::client_failure(&error))?;
            }
        }
        Ok(bytes)
    }

    /// Waits after a temporary failure. Then looks for another source, unless the current one is only overloaded.
    async fn again(&mut self, backoff: &mut Backoff, error: ClientError) -> Result<(), Failure> {
        let (error, wait) = backoff.wait_after(error).map_err(|error| match error {
            // The number of attempts is not useful to the user.
            ClientError::GaveUp { last, .. } => find::client_failure(&last),
            error => find::client_failure(&error),
        })?;
        tokio::time::sleep(wait).await;
        let elsewhere = match &self.place.cluster {
            Some(endpoints) => endpoints.refused(&error),
            None => !error.is_overload(),
        };
        if elsewhere {
            self.source = Source::open(&self.place, self.stale).await?;
        }
        Ok(())
    }
}

/// Same as [`Reader::age`], for answers that are complete up to this log entry.
pub(crate) fn age(stale_as_of: Option<u64>) -> String {
    let line = |index| format!("stale: as of log entry {index}; there may be newer ones\n");
    stale_as_of.map(line).unwrap_or_default()
}

/// Returns a policy with short waits, because a user waits for the answer. The next process to host is either available
/// soon or not at all.
fn policy() -> RetryPolicy {
    let (backoff_min, backoff_max) = (HOST_POLL, READ_PAUSE_MAX);
    RetryPolicy { backoff_min, backoff_max, retries_max: READ_TRIES_MAX, ..RetryPolicy::default() }
}

impl Source {
    async fn open(place: &ProjectDir, stale: bool) -> Result<Self, Failure> {
        let hosted = |client: Client| Self::Hosted(Box::new(if stale { client.stale() } else { client }));
        if let Some(endpoints) = &place.cluster {
            return endpoints.connect().await.map(hosted).map_err(|error| find::client_failure(&error));
        }
        let mut search = find::Search::new(place);
        loop {
            if let Some(data) = Offline::open(place)? {
                return Ok(Self::Offline(Box::new(data)));
            }
            if let Some((client, _)) = find::join(place).await {
                return Ok(hosted(client));
            }
            search.wait(crate::out::complain).await?;
        }
    }
}
