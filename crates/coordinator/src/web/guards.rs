//! Keeps pages of other sites away from the API: checks of `Host` and `Origin`, and the headers of every answer.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderValue, Request, StatusCode, header};
use axum::response::Response;

use super::problem::Problem;

/// Refuses a request for an unknown host name or from another site. Addresses and `localhost` are always allowed,
/// because no foreign DNS server can point them here.
pub(super) fn check<B>(request: &Request<B>, is_allowed: impl Fn(&str) -> bool) -> Result<(), Problem> {
    let text = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    let authority = request.uri().authority().cloned().or_else(|| text("host")?.parse().ok());
    let authority: Authority = authority.ok_or_else(|| Problem::invalid("the request has no valid Host header"))?;
    let host = host_name(authority.as_str());
    if host != "localhost" && host.parse::<IpAddr>().is_err() && !is_allowed(&host) {
        let why = format!("the host name {host} is not allowed: start the coordinator with --allow-host {host}");
        return Err(Problem::new(StatusCode::FORBIDDEN, why));
    }
    let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, site)| authority == site);
    // Images and scripts of other sites come without an `Origin`.
    let is_embedded = matches!(text("sec-fetch-site"), Some("cross-site" | "same-site"))
        && text("sec-fetch-dest") != Some("document");
    if is_embedded || !text("origin").is_none_or(is_own) {
        return Err(Problem::new(StatusCode::FORBIDDEN, "requests from pages of other sites are refused"));
    }
    Ok(())
}

/// Returns the name in `NAME`, `NAME:PORT` or a URL, in lower case.
pub(super) fn host_name(address: &str) -> String {
    let uri = address.parse::<axum::http::Uri>().unwrap_or_default();
    uri.host().unwrap_or(address).trim_matches(['[', ']', '.']).to_ascii_lowercase()
}

/// Adds the headers that every answer has, unless it has its own.
pub(super) fn harden(mut response: Response) -> Response {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    for (name, value) in headers {
        response.headers_mut().entry(name).or_insert_with(|| HeaderValue::from_static(value));
    }
    response
}
