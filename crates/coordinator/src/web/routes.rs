//! The table of routes, from which the OpenAPI document is also made.

use std::sync::{Arc, LazyLock};

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use muster_report::page;
use utoipa::OpenApi;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{self, Content, Ref, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::app::App;
use super::limits::ANSWER_WAIT_MAX;
use super::problem::Problem;
use super::{cluster, ends, events, guards, health, history, output, runs, sign_in, tasks};
use crate::auth::caller::Caller;
use crate::shared::Shared;

const NO_SUCH_PATH: &str = "no such path: there are /, /metrics, /livez and /readyz, and those in /api/v1/openapi.json";

#[derive(OpenApi)]
#[openapi(
    info(title = "muster", version = "1", description = "Read-only. An answer that no leader has confirmed also has `stale_as_of`."),
    components(schemas(Problem)),
    security((), ("token" = []))
)]
struct Document;

fn api() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::with_openapi(Document::openapi())
        .routes(routes!(health::health))
        .routes(routes!(runs::runs))
        .routes(routes!(runs::run))
        .routes(routes!(runs::causes))
        .routes(routes!(runs::timeline))
        .routes(routes!(ends::ends))
        .routes(routes!(events::events))
        .routes(routes!(tasks::tasks))
        .routes(routes!(tasks::task))
        .routes(routes!(output::output))
        .routes(routes!(history::history))
        .routes(routes!(cluster::workers))
        .routes(routes!(cluster::nodes))
        .routes(routes!(cluster::queue))
        .routes(routes!(sign_in::sign_in, sign_in::sign_out))
        .routes(routes!(sign_in::create_ticket))
        .routes(routes!(sign_in::redeem_ticket))
}

static DOCUMENT: LazyLock<openapi::OpenApi> = LazyLock::new(|| {
    let mut document = api().into_openapi();
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    document.components.get_or_insert_default().add_security_scheme("token", bearer);
    let content = Content::new(Some(Ref::from_schema_name("Problem")));
    let problem = ResponseBuilder::new().description("An error").content("application/problem+json", content).build();
    let paths = document.paths.paths.values_mut();
    for operation in paths.flat_map(|path| [&mut path.get, &mut path.post, &mut path.delete]).flatten() {
        operation.responses.responses.insert("default".into(), problem.clone().into());
    }
    document
});

/// Returns the service for everything except gRPC, metrics and probes. `hosted` is false for state read from disk.
pub(crate) fn router(shared: &Arc<Shared>, hosted: bool) -> Router {
    let app = Arc::new(App::new(Arc::clone(shared), hosted));
    Router::from(api())
        .route("/", get(index))
        .route("/api/v1/openapi.json", get(async || Json(&*DOCUMENT)))
        .method_not_allowed_fallback(async || Problem::new(StatusCode::METHOD_NOT_ALLOWED, "see the Allow header"))
        .layer(middleware::from_fn_with_state(Arc::clone(&app), guarded))
        .fallback(async || guards::harden(Problem::new(StatusCode::NOT_FOUND, NO_SUCH_PATH).into_response()))
        .with_state(app)
}

async fn guarded(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let is_allowed = |host: &str| {
        let members = app.shared.consensus.members();
        let addresses = members.iter().map(|member| &member.node.address);
        addresses.chain(&app.shared.config.allowed_hosts).any(|address| guards::host_name(address) == host)
    };
    // No browser reaches a unix socket. `muster open` checks the requests that it passes there.
    let is_tcp = request.extensions().get::<Caller>().is_some();
    if is_tcp && let Err(problem) = guards::check(&request, is_allowed) {
        return guards::harden(problem.into_response());
    }
    let late = |_| Problem::unavailable(format!("no answer within {} s; try again", ANSWER_WAIT_MAX.as_secs()));
    guards::harden(tokio::time::timeout(ANSWER_WAIT_MAX, next.run(request)).await.map_err(late).into_response())
}

/// Serves the page to everybody, because it contains no data.
async fn index(headers: HeaderMap) -> Response {
    static PACKED: LazyLock<Option<Vec<u8>>> = LazyLock::new(|| zstd::bulk::compress(page::HTML.as_bytes(), 3).ok());
    let policy = [(header::CONTENT_SECURITY_POLICY, page::POLICY)];
    let accepted = headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match PACKED.as_deref().filter(|_| accepted.split(',').any(|encoding| encoding.trim() == "zstd")) {
        Some(packed) => (policy, [(header::CONTENT_ENCODING, "zstd")], Html(packed)).into_response(),
        None => (policy, Html(page::HTML)).into_response(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn openapi_document_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json");
        let made = super::DOCUMENT.to_pretty_json().unwrap() + "\n";
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &made).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == made, "run this test with UPDATE_DOCS=1");
    }
}
