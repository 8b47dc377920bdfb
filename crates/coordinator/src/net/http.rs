//! Answers everything that is not gRPC, over any version of HTTP.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::http::{Method, Request};
use axum::response::{IntoResponse, Response};
use tonic::body::Body;
use tower::ServiceExt;

use crate::pages;
use crate::shared::Shared;
use crate::web::routes;

/// Metrics, probes, the HTTP API and the web page of one coordinator.
pub(crate) struct HttpService {
    shared: Arc<Shared>,
    /// Built at the first request, so that `muster run` does not wait for it.
    router: OnceLock<Router>,
}

impl HttpService {
    pub(crate) fn new(shared: &Arc<Shared>) -> Arc<Self> {
        Arc::new(Self { shared: Arc::clone(shared), router: OnceLock::new() })
    }

    /// Returns true if the request is not a gRPC call.
    pub(crate) fn serves<B>(request: &Request<B>) -> bool {
        request.method() != Method::POST || request.uri().path().starts_with("/api/")
    }

    pub(crate) async fn answer(&self, request: Request<Body>) -> Response {
        if pages::serves(request.uri().path()) {
            return pages::answer(&self.shared, request).await.into_response();
        }
        self.router.get_or_init(|| routes::router(&self.shared, true)).clone().oneshot(request).await.into_response()
    }
}
