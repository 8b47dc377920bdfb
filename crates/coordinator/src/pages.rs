//! Serves people and monitoring that use a browser, `curl` or Prometheus: `/metrics`, `/livez`, `/readyz`. Any version
//! of HTTP works: [`http1`] serves connections with version 1.1, [`crate::net::serve`] forwards requests over version 2.
//!
//! Every caller may see whether a node is alive and ready. Metrics need permission to read.

pub(crate) mod counters;
mod health;
pub(crate) mod http1;
mod metrics;

use http_body_util::Full;
use muster_identity::Role;
use muster_proto::Bytes;
use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;
use tonic::codegen::http::{Method, Request, Response, StatusCode, header};
use tonic::{Code, Status};

use crate::auth::gate;
use crate::shared::Shared;

const TEXT: &str = "text/plain; charset=utf-8";

/// HTTP response, held completely in memory. The size of a page depends on the number of workers.
pub(crate) type Page = Response<Full<Bytes>>;

/// Returns true for the paths that [`answer`] serves.
pub(crate) fn serves(path: &str) -> bool {
    matches!(path, "/metrics" | "/livez" | "/readyz")
}

/// Answers one request and ignores its body.
pub(crate) async fn answer<B>(shared: &Shared, mut request: Request<B>) -> Page {
    let path = request.uri().path();
    if request.method() != Method::GET {
        let mut refused = page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "not allowed: use GET\n".into());
        refused.headers_mut().insert(header::ALLOW, header::HeaderValue::from_static("GET"));
        return refused;
    }
    match path {
        "/livez" => said(health::lives(shared)),
        "/readyz" => {
            // The request is released before this node waits for other nodes.
            drop(request);
            said(health::is_ready(shared).await)
        }
        _ => match gate::admit(shared, &mut request, Role::Read) {
            Ok(()) => page(StatusCode::OK, CONTENT_TYPE, metrics::text(shared)),
            Err(status) => refused(&status),
        },
    }
}

fn page(status: StatusCode, kind: &'static str, text: String) -> Page {
    let mut page = Response::new(Full::new(Bytes::from(text)));
    *page.status_mut() = status;
    page.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static(kind));
    page
}

/// Returns the page for a health check: the good state, or the problem.
fn said(health: Result<String, String>) -> Page {
    match health {
        Ok(text) => page(StatusCode::OK, TEXT, format!("ok: {text}\n")),
        Err(why) => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
    }
}

/// Returns the page for a caller without access.
fn refused(status: &Status) -> Page {
    let code = match status.code() {
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    };
    let mut refused = page(code, TEXT, format!("{}\n", status.message()));
    if code == StatusCode::UNAUTHORIZED {
        refused.headers_mut().insert(header::WWW_AUTHENTICATE, header::HeaderValue::from_static("Bearer"));
    }
    refused
}
