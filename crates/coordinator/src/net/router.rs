//! Takes a request through the guard and the admission control, to its service or to the leader.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use muster_proto::APPLIED;
use muster_proto::limits::MESSAGE_BYTES_MAX;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::NamedService;
use tonic::{Code, Status};

use crate::api::cluster_service::ClusterService;
use crate::api::methods::{self, Method, Route, Weight};
use crate::api::restarts_service::RestartsService;
use crate::api::service::RunsService;
use crate::auth::audit::{self, AuditedCall};
use crate::auth::gate;
use crate::auth::tenant::{Sight, Tenant};
use crate::backups::service::BackupsService;
use crate::blobs::service::BlobsService;
use crate::leader::worker_service::WorkersService;
use crate::limits::{CALLS_MAX, FORWARD_PAUSE_MS, FORWARD_WAIT_MS_MAX, REQUEST_MS_MAX};
use crate::net::admission::Entry;
use crate::net::budget::Budget;
use crate::net::forward::{self, Answerer, FRAME_HEADER_BYTES, Repeatable};
use crate::net::http::HttpService;
use crate::shared::Shared;
use crate::stubs::backups_server::BackupsServer;
use crate::stubs::blobs_server::BlobsServer;
use crate::stubs::cluster_server::ClusterServer;
use crate::stubs::restarts_server::RestartsServer;
use crate::stubs::runs_server::RunsServer;
use crate::stubs::workers_server::WorkersServer;

/// All services, selected by the request path. Each coordinator has one instance, because the services count and number
/// connections.
struct Services {
    shared: Arc<Shared>,
    budget: Budget,
    http: Arc<HttpService>,
    runs: RunsServer<RunsService>,
    cluster: ClusterServer<ClusterService>,
    backups: BackupsServer<BackupsService>,
    restarts: RestartsServer<RestartsService>,
    blobs: BlobsServer<BlobsService>,
    workers: WorkersServer<WorkersService>,
}

impl Services {
    fn new(shared: &Arc<Shared>) -> Self {
        let runs = RunsServer::new(RunsService::new(Arc::clone(shared)));
        let workers = WorkersServer::new(WorkersService::new(Arc::clone(shared)));
        let cluster = ClusterServer::new(ClusterService::new(Arc::clone(shared)));
        let backups = BackupsServer::new(BackupsService::new(Arc::clone(shared)));
        let restarts = RestartsServer::new(RestartsService::new(Arc::clone(shared)));
        let blobs = BlobsServer::new(BlobsService::new(Arc::clone(shared)));
        Self {
            shared: Arc::clone(shared),
            budget: Budget::new(),
            http: HttpService::new(shared),
            runs: runs.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX),
            workers: workers.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX),
            cluster: cluster.max_decoding_message_size(MESSAGE_BYTES_MAX),
            backups: backups.max_decoding_message_size(MESSAGE_BYTES_MAX),
            restarts: restarts.max_decoding_message_size(MESSAGE_BYTES_MAX),
            blobs: blobs.max_decoding_message_size(MESSAGE_BYTES_MAX),
        }
    }

    /// Answers the request on this node.
    async fn answer_here(&self, request: http::Request<Body>) -> http::Response<Body> {
        let path = request.uri().path();
        let service = path.strip_prefix('/').and_then(|path| path.split_once('/')).map_or("", |(service, _)| service);
        let answered = if service == RunsServer::<RunsService>::NAME {
            self.runs.clone().call(request).await
        } else if service == WorkersServer::<WorkersService>::NAME {
            self.workers.clone().call(request).await
        } else if service == ClusterServer::<ClusterService>::NAME {
            self.cluster.clone().call(request).await
        } else if service == BlobsServer::<BlobsService>::NAME {
            self.blobs.clone().call(request).await
        } else if service == BackupsServer::<BackupsService>::NAME {
            self.backups.clone().call(request).await
        } else if service == RestartsServer::<RestartsService>::NAME {
            self.restarts.clone().call(request).await
        } else {
            return tonic::Status::unimplemented(format!("muster has no service {service:?} here")).into_http();
        };
        match answered {
            Ok(mut response) => {
                // A later read on another node can ask for at least this log position.
                let mut applied = http::HeaderValue::from(self.shared.consensus.applied());
                // This value changes with each response. In the HTTP/2 header compression table, it would only displace
                // other headers.
                applied.set_sensitive(true);
                response.headers_mut().entry(&APPLIED_NAME).or_insert(applied);
                response
            }
            Err(never) => match never {},
        }
    }

    /// Answers the request on this node, or forwards it to the node that must answer.
    async fn answer(self: Arc<Self>, mut request: http::Request<Body>) -> http::Response<Body> {
        if HttpService::serves(&request) {
            return self.http.answer(request).boxed().await.map(Body::new);
        }
        let Some(method) = methods::find(request.uri().path()) else {
            return Status::unimplemented(format!("muster has no method {:?} here", request.uri().path())).into_http();
        };
        if let Err(refused) = gate::admit(&self.shared, &mut request, method.role) {
            return refused.into_http();
        }
        if let Err(refused) = self.shared.admission.admit(method.weight, self.shared.is_leading()) {
            return refused.into_http();
        }
        let Some(call) = self.budget.begin(&request) else {
            let full = format_args!("it has no room for more of this caller's calls ({CALLS_MAX} for all callers)");
            return self.shared.admission.full(full).into_http();
        };
        let request = request.map(|body| call.count_request(body, method.takes_stream()));
        self.route(request, method).await.map(|body| call.count_reply(body))
    }

    async fn route(&self, request: http::Request<Body>, method: &Method) -> http::Response<Body> {
        let weight = method.weight;
        match method.route {
            Route::Here => self.answer_locally(request).await,
            Route::Stream => {
                let shared = &self.shared;
                match forward::answerer(shared, forward::was_forwarded(&request)).await {
                    Ok(Answerer::Here) => self.answer_here(request).await,
                    Ok(Answerer::There(there)) => forward::pass_on(there, request, shared).await,
                    Err(status) => status.into_http(),
                }
            }
            route @ (Route::Read | Route::Streams | Route::Leader) => self.answer_again(request, route, weight).await,
        }
    }

    /// Answers a request that only concerns this node.
    async fn answer_locally(&self, request: http::Request<Body>) -> http::Response<Body> {
        let audited = self.shared.config.audit.as_ref().map(|audit| (audit, AuditedCall::of(&request, false)));
        let response = self.answer_here(request).await;
        if let Some((audit, asked)) = audited {
            audit.answered(&asked, &[], response.headers());
        }
        response
    }

    /// Reads the whole request. Refuses a submission if other submissions leave no room for it.
    async fn read(&self, request: http::Request<Body>, weight: Weight) -> Result<(Repeatable, Option<Entry>), Status> {
        let admission = &self.shared.admission;
        let tenant = request.extensions().get::<Tenant>().map(|tenant| tenant.name.as_str());
        let mut entry =
            matches!(weight, Weight::Submission | Weight::Addition).then(|| admission.enter(tenant)).transpose()?;
        let reading = Repeatable::read(request, MESSAGE_BYTES_MAX + FRAME_HEADER_BYTES);
        let late = |_| Status::deadline_exceeded(format!("the request did not arrive within {REQUEST_MS_MAX} ms"));
        let request = tokio::time::timeout(Duration::from_millis(REQUEST_MS_MAX), reading).await.map_err(late)??;
        if let Some(entry) = &mut entry {
            admission.weigh(entry, request.bytes())?;
        }
        Ok((request, entry))
    }

    /// Answers the request. Repeats it while a change of leaders is in progress.
    async fn answer_again(&self, request: http::Request<Body>, route: Route, weight: Weight) -> http::Response<Body> {
        let shared = &self.shared;
        let was_forwarded = forward::was_forwarded(&request);
        let audited = shared.config.audit.as_ref().map(|audit| (audit, AuditedCall::of(&request, was_forwarded)));
        let (request, _entry) = match self.read(request, weight).await {
            Ok(read) => read,
            Err(status) => return status.into_http(),
        };
        let response = self.ask_until_answered(&request, route, was_forwarded).await;
        if let Some((audit, asked)) = audited {
            match self.hidden_run(&request, &response) {
                Some(run_id) => audit.hidden(&asked, run_id),
                None => audit.answered(&asked, request.message(), response.headers()),
            }
        }
        response
    }

    /// Returns the id of the run that the caller did not find because it belongs to another tenant.
    fn hidden_run(&self, request: &Repeatable, response: &http::Response<Body>) -> Option<String> {
        let tenant = request.tenant()?;
        Status::from_header_map(response.headers()).filter(|status| status.code() == Code::NotFound)?;
        let run_id = audit::run_of(request.message())?;
        self.shared.read(|state| Sight(Some(tenant)).check(state, &run_id)).is_err().then_some(run_id)
    }

    async fn ask_until_answered(
        &self,
        request: &Repeatable,
        route: Route,
        was_forwarded: bool,
    ) -> http::Response<Body> {
        let shared = &self.shared;
        let until = Instant::now() + Duration::from_millis(FORWARD_WAIT_MS_MAX);
        loop {
            let answerer = match route {
                Route::Read | Route::Streams if request.reads_stale() => Ok(Answerer::Here),
                // The request is not forwarded, but a leader must confirm the read.
                Route::Read => forward::answerer(shared, false).await.map(|_| Answerer::Here),
                _ => forward::answerer(shared, was_forwarded).await,
            };
            let response = match answerer {
                Ok(Answerer::Here) => self.answer_here(request.request()).await,
                Ok(Answerer::There(there)) => forward::pass_on(there, request.request(), shared).await,
                Err(status) => status.into_http(),
            };
            if !forward::is_retryable(&response) || was_forwarded || Instant::now() >= until {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(FORWARD_PAUSE_MS)).await;
        }
    }
}

/// [`APPLIED`], in the type that the HTTP library compares.
static APPLIED_NAME: http::HeaderName = http::HeaderName::from_static(APPLIED);

/// Adapter for the gRPC library, which needs a service for each connection and each request.
#[derive(Clone)]
pub(crate) struct GrpcService(Arc<Services>);

impl GrpcService {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        Self(Arc::new(Services::new(shared)))
    }

    pub(crate) fn http(&self) -> Arc<HttpService> {
        Arc::clone(&self.0.http)
    }
}

impl Service<http::Request<Body>> for GrpcService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Arc::clone(&self.0).answer(request).map(Ok).boxed()
    }
}
