//! The service that clients call. The file of each method in [`crate::api`] does the work.

use std::sync::Arc;

use muster_proto::v1::{
    AddTasks, AddTasksReply, CancelRun, CancelRunReply, DrainReply, DrainRequest, GetRunRequest, ListRunsReply,
    ListRunsRequest, ListTasksReply, ListTasksRequest, ListTenantsReply, ListTenantsRequest, ListWorkersReply,
    ListWorkersRequest, OpenRun, OpenRunReply, OutputRequest, QuarantineReply, QuarantineRequest, RunSummary, SealRun,
    SealRunReply, SetEndReply, SetJoinedEnd, SetTenantReply, SetTenantRequest, StatusReply, StatusRequest,
    WatchRequest, WhyReply, WhyRequest,
};
use muster_proto::{APPLIED, READ, READ_STALE};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Request, Response, Status, Streaming};

use crate::api;
use crate::auth::tenant::{Sight, Tenant};
use crate::net::retryable;
use crate::output::OutputStream;
use crate::shared::Shared;
use crate::stubs::runs_server::Runs;
use crate::watch::WatchStream;

/// See the module's documentation.
pub(crate) struct RunsService {
    shared: Arc<Shared>,
}

impl RunsService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// Makes sure that a read sees everything that was acknowledged, unless the caller accepts a stale answer.
    async fn fresh<Q>(&self, request: Request<Q>) -> Result<(Q, Freshness, Option<Tenant>), Status> {
        let freshness = match self.stale(request.metadata()).await? {
            Some(stale) => stale,
            None => {
                self.shared.fresh().await?;
                Freshness::Promised
            }
        };
        let tenant = request.extensions().get::<Tenant>().cloned();
        Ok((request.into_inner(), freshness, tenant))
    }

    /// Returns the message of the request if its caller may see this run. Only a leader knows for certain to whom a run
    /// belongs.
    fn seen<Q>(&self, request: Request<Q>, run_id: fn(&Q) -> &str) -> Result<Q, Status> {
        self.shared.check_leads()?;
        let sight = Sight(request.extensions().get::<Tenant>());
        self.shared.read(|state| sight.check(state, run_id(request.get_ref())))?;
        Ok(request.into_inner())
    }

    /// Handles a caller that accepts a stale answer: waits until this node has applied everything that the caller has
    /// seen. Returns `None` if the caller needs a fresh answer.
    async fn stale(&self, asked: &MetadataMap) -> Result<Option<Freshness>, Status> {
        let Some(how) = asked.get(READ) else { return Ok(None) };
        if how != READ_STALE {
            return Err(Status::invalid_argument(format!("{READ} must be {READ_STALE} or absent")));
        }
        let seen = match asked.get(APPLIED) {
            None => 0,
            Some(seen) => {
                let seen = seen.to_str().ok().and_then(|seen| seen.parse::<u64>().ok());
                seen.ok_or_else(|| Status::invalid_argument(format!("{APPLIED} must be the index of a log entry")))?
            }
        };
        self.shared.check_open()?;
        let consensus = &self.shared.consensus;
        let behind = |why: String| {
            let (node, applied) = (&self.shared.node, consensus.applied());
            let text = format!("{node} has applied entry {applied}, but its caller has seen entry {seen}: {why}");
            retryable(Status::unavailable(text))
        };
        consensus.until_applied(seen).await.map_err(behind)?;
        Ok(Some(Freshness::Stale { applied: consensus.applied() }))
    }
}

/// Freshness of an answer.
#[derive(Clone, Copy)]
enum Freshness {
    /// As fresh as the method promises.
    Promised,
    /// Contains at least everything up to this entry.
    Stale { applied: u64 },
}

impl Freshness {
    fn mark<T>(self, reply: T) -> Response<T> {
        let mut response = Response::new(reply);
        if let Self::Stale { applied } = self {
            let metadata = response.metadata_mut();
            metadata.insert(READ, MetadataValue::from_static(READ_STALE));
            metadata.insert(APPLIED, MetadataValue::from(applied));
        }
        response
    }
}

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Runs for RunsService {
    type AddStreamStream = api::add_stream::AddedStream;
    type WatchStream = WatchStream;
    type OutputStream = OutputStream;

    async fn open(&self, request: Request<OpenRun>) -> Reply<OpenRunReply> {
        let tenant = request.extensions().get::<Tenant>().cloned();
        api::open_run::call(&self.shared, request.into_inner(), tenant).await.map(Response::new)
    }

    async fn add(&self, request: Request<AddTasks>) -> Reply<AddTasksReply> {
        let request = self.seen(request, |request| &request.run_id)?;
        api::add_tasks::call(&self.shared, request).await.map(Response::new)
    }

    async fn add_stream(&self, request: Request<Streaming<AddTasks>>) -> Reply<Self::AddStreamStream> {
        api::add_stream::call(&self.shared, request).map(Response::new)
    }

    async fn seal(&self, request: Request<SealRun>) -> Reply<SealRunReply> {
        let request = self.seen(request, |request| &request.run_id)?;
        api::seal_run::call(&self.shared, request).await.map(Response::new)
    }

    async fn cancel(&self, request: Request<CancelRun>) -> Reply<CancelRunReply> {
        let request = self.seen(request, |request| &request.run_id)?;
        api::cancel_run::call(&self.shared, request).await.map(Response::new)
    }

    async fn set_end(&self, request: Request<SetJoinedEnd>) -> Reply<SetEndReply> {
        let request = self.seen(request, |request| &request.run_id)?;
        api::set_joined_end::call(&self.shared, request).await.map(Response::new)
    }

    async fn get(&self, request: Request<GetRunRequest>) -> Reply<RunSummary> {
        let (request, freshness, tenant) = self.fresh(request).await?;
        api::get_run::call(&self.shared, &request, Sight(tenant.as_ref())).await.map(|reply| freshness.mark(reply))
    }

    async fn list(&self, request: Request<ListRunsRequest>) -> Reply<ListRunsReply> {
        let (request, freshness, tenant) = self.fresh(request).await?;
        api::list_runs::call(&self.shared, &request, Sight(tenant.as_ref())).map(|reply| freshness.mark(reply))
    }

    async fn tasks(&self, request: Request<ListTasksRequest>) -> Reply<ListTasksReply> {
        let (request, freshness, tenant) = self.fresh(request).await?;
        api::list_tasks::call(&self.shared, &request, Sight(tenant.as_ref())).await.map(|reply| freshness.mark(reply))
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Reply<WatchStream> {
        let tenant = request.extensions().get::<Tenant>().cloned();
        api::watch_run::call(&self.shared, request.into_inner(), Sight(tenant.as_ref())).await.map(Response::new)
    }

    async fn output(&self, request: Request<OutputRequest>) -> Reply<OutputStream> {
        let tenant = request.extensions().get::<Tenant>().cloned();
        api::read_output::call(&self.shared, request.into_inner(), Sight(tenant.as_ref())).await.map(Response::new)
    }

    async fn why(&self, request: Request<WhyRequest>) -> Reply<WhyReply> {
        let (request, freshness, tenant) = self.fresh(request).await?;
        api::explain_task::call(&self.shared, &request, Sight(tenant.as_ref())).await.map(|reply| freshness.mark(reply))
    }

    async fn workers(&self, request: Request<ListWorkersRequest>) -> Reply<ListWorkersReply> {
        let (_, freshness, _) = self.fresh(request).await?;
        Ok(freshness.mark(api::list_workers::call(&self.shared)))
    }

    async fn quarantine(&self, request: Request<QuarantineRequest>) -> Reply<QuarantineReply> {
        api::quarantine_worker::call(&self.shared, request.into_inner()).await.map(Response::new)
    }

    async fn drain(&self, request: Request<DrainRequest>) -> Reply<DrainReply> {
        api::drain_worker::call(&self.shared, request.into_inner()).await.map(Response::new)
    }

    async fn tenants(&self, request: Request<ListTenantsRequest>) -> Reply<ListTenantsReply> {
        let (_, freshness, _) = self.fresh(request).await?;
        Ok(freshness.mark(api::list_tenants::call(&self.shared)))
    }

    async fn set_tenant(&self, request: Request<SetTenantRequest>) -> Reply<SetTenantReply> {
        api::set_tenant::call(&self.shared, request.into_inner()).await.map(Response::new)
    }

    async fn status(&self, request: Request<StatusRequest>) -> Reply<StatusReply> {
        // The answer always describes what this node knows. The caller can require that it includes everything that the
        // caller has seen.
        let freshness = self.stale(request.metadata()).await?.unwrap_or(Freshness::Promised);
        api::show_status::call(&self.shared).map(|reply| freshness.mark(reply))
    }
}
