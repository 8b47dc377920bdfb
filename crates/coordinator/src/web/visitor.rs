//! The admitted caller of a request. Handlers reach data only through it, so none can forget the check.

use std::sync::Arc;

use axum::Json;
use axum::extract::FromRequestParts;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use axum::response::IntoResponse;
use muster_core::view;
use muster_identity::Role;
use muster_proto::v1::RunSummary;
use muster_report::json::ReadJson;
use serde::Serialize;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::app::App;
use super::limits::{FRESH_WAIT_MAX, PAGE_ITEMS, PAGE_ITEMS_MAX};
use super::problem::{Problem, Reply};
use crate::auth::audit::AuditedCall;
use crate::auth::caller::Caller;
use crate::auth::tenant::{Sight, Tenant};
use crate::auth::{gate, guard};
use crate::stubs::runs_client::RunsClient;

/// Name of the session's cookie. The prefix makes browsers refuse it from other hosts and without TLS.
pub(super) const COOKIE: &str = "__Host-muster";

/// The query of a request; `?` turns an invalid one into a [`Problem`].
pub(super) type Params<T> = Result<axum::extract::Query<T>, QueryRejection>;
/// The variable parts of a request's path.
pub(super) type Segments<T> = Result<axum::extract::Path<T>, PathRejection>;

/// Checks the `limit` of a request.
pub(super) fn page_limit(limit: Option<usize>) -> Result<usize, Problem> {
    let limit = Some(limit.unwrap_or(PAGE_ITEMS)).filter(|limit| (1..=PAGE_ITEMS_MAX).contains(limit));
    limit.ok_or_else(|| Problem::invalid(format!("limit must be from 1 to {PAGE_ITEMS_MAX}")))
}

/// A caller that may read.
pub(super) struct Visitor {
    pub(super) app: Arc<App>,
    /// Set if no leader has confirmed that this node is up to date.
    pub(super) stale_as_of: Option<u64>,
    tenant: Option<Tenant>,
    credentials: HeaderMap,
    call: AuditedCall,
}

impl FromRequestParts<Arc<App>> for Visitor {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Problem> {
        let shared = &app.shared;
        let from = parts.extensions.get::<Caller>().and_then(|caller| caller.address);
        if shared.config.guard.is_none() && from.is_some_and(|from| !from.ip().to_canonical().is_loopback()) {
            let why = "other machines need a token, and tokens need TLS: start the coordinator with certificates";
            return Err(Problem::new(StatusCode::FORBIDDEN, why));
        }
        let mut request = Request::from_parts(parts.clone(), ());
        if let Some(session) = session(&parts.headers) {
            request.headers_mut().entry(header::AUTHORIZATION).or_insert(session);
        }
        gate::admit(shared, &mut request, Role::Read)?;
        shared.check_open()?;
        let is_fresh =
            shared.leads() && matches!(tokio::time::timeout(FRESH_WAIT_MAX, shared.fresh()).await, Ok(Ok(())));
        let credentials = request.headers().iter().filter(|(name, _)| guard::is_credential(name));
        Ok(Self {
            app: Arc::clone(app),
            stale_as_of: (!is_fresh).then(|| shared.consensus.applied()),
            credentials: credentials.map(|(name, value)| (name.clone(), value.clone())).collect(),
            tenant: request.extensions().get().cloned(),
            call: AuditedCall::of(&request, false),
        })
    }
}

fn session(headers: &HeaderMap) -> Option<HeaderValue> {
    let lines = headers.get_all(header::COOKIE).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
    let all = lines.collect::<Vec<_>>().join(";");
    let value = all.split(';').find_map(|cookie| cookie.trim().strip_prefix(COOKIE)?.strip_prefix('='))?;
    format!("{}{value}", guard::SESSION).parse().ok()
}

impl Visitor {
    pub(super) fn sight(&self) -> Sight<'_> {
        Sight(self.tenant.as_ref())
    }

    /// Returns the key and the summary of a run that the caller may see.
    pub(super) fn run(&self, id: &str) -> Result<(u64, RunSummary), Problem> {
        let shared = &self.app.shared;
        if let Some(audit) = &shared.config.audit
            && shared.read(|state| self.sight().check(state, id)).is_err()
        {
            audit.hidden(&self.call, id.to_owned());
        }
        Ok(shared.read(|state| self.sight().run(state, id).map(|run| (run.key(), view::run_summary(run))))?)
    }

    /// Answers with JSON.
    pub(super) fn reply(&self, body: impl Serialize) -> Reply {
        Ok(Json(ReadJson { body, stale_as_of: self.stale_as_of }).into_response())
    }

    /// Returns a request to another node, with the rights of the caller.
    pub(super) fn request<T>(&self, message: T) -> tonic::Request<T> {
        let metadata = MetadataMap::from_headers(self.credentials.clone());
        tonic::Request::from_parts(metadata, tonic::Extensions::new(), message)
    }

    /// Returns a client of the leader, or `None` if this node leads.
    pub(super) fn leader(&self) -> Result<Option<RunsClient<Channel>>, Problem> {
        let shared = &self.app.shared;
        if shared.is_leading() {
            return Ok(None);
        }
        let leader = shared.leadership().borrow().leader.clone();
        let leader = leader.ok_or_else(|| Problem::unavailable("the cluster has no leader now; try again"))?;
        Ok(Some(RunsClient::new(shared.pool.channel(shared.config.channels.as_ref(), &leader.address)?)))
    }
}
