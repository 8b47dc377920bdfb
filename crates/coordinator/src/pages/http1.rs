//! Connections that speak HTTP/1.1. Each serves one request within one time limit, so that slow clients are
//! disconnected.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use futures::FutureExt;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::server::Connected;

use crate::limits::{HTTP1_CONNECTION_MS_MAX, HTTP1_CONNECTIONS_MAX, HTTP1_HEAD_BYTES_MAX, HTTP1_HEAD_MS_MAX};
use crate::net::http::HttpService;
use crate::net::listen::Accepted;
use crate::net::places::{Place, Places};
use crate::shared::Shared;

/// Serves them.
pub(crate) struct Http1 {
    http: Arc<HttpService>,
    places: Arc<Places>,
}

impl Http1 {
    pub(crate) fn new(shared: &Shared, http: Arc<HttpService>) -> Self {
        Self { http, places: Arc::clone(&shared.http1_connections) }
    }

    /// Serves the connection if it speaks HTTP/1.1, and returns it otherwise. Needs a runtime.
    pub(crate) fn take(&self, accepted: io::Result<Accepted>) -> Option<io::Result<Accepted>> {
        let connection = match accepted {
            Ok(connection) if connection.speaks_http1() => connection,
            other => return Some(other),
        };
        let address = connection.connect_info().address.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |from| from.ip());
        match self.places.take_from(address) {
            Some(place) => {
                tokio::spawn(serve(Arc::clone(&self.http), connection, place));
            }
            None => tracing::warn!("{HTTP1_CONNECTIONS_MAX} HTTP/1.1 connections are open: dropped one more"),
        }
        None
    }
}

async fn serve(http: Arc<HttpService>, connection: Accepted, _place: Place) {
    let caller = connection.connect_info();
    let answer = |mut request: Request<Body>| {
        request.extensions_mut().insert(caller.clone());
        http.answer(request)
    };
    serve_connection(connection, answer).await;
}

/// Answers the one request of a connection. No path takes a body.
pub(crate) async fn serve_connection<F: Future<Output = Response>>(
    connection: impl AsyncRead + AsyncWrite + Unpin,
    answer: impl Fn(Request<Body>) -> F,
) {
    let service = service_fn(|request: Request<_>| answer(request.map(|_| Body::empty())).map(Ok::<_, Infallible>));
    let mut http1 = Builder::new();
    http1.keep_alive(false).max_buf_size(HTTP1_HEAD_BYTES_MAX);
    http1.timer(TokioTimer::new()).header_read_timeout(Duration::from_millis(HTTP1_HEAD_MS_MAX));
    let serving = http1.serve_connection(TokioIo::new(connection), service);
    match tokio::time::timeout(Duration::from_millis(HTTP1_CONNECTION_MS_MAX), serving).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "an HTTP/1.1 connection ended early"),
        Err(_) => tracing::debug!("closed an HTTP/1.1 connection that was too slow"),
    }
}
