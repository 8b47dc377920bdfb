//! Serves gRPC over connections that the host accepts: a unix socket, or any other byte stream. The single network port
//! also serves clients that speak HTTP/1.1.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use super::listen::Accepted;
use crate::coordinator::Coordinator;
use crate::limits::{KEEPALIVE_ANSWER_MS_MAX, KEEPALIVE_MS, SHUTDOWN_MS_MAX};
use crate::pages::http1::Http1;

/// Why serving ended early.
#[derive(Debug, thiserror::Error)]
#[error("serving connections ended: {0}")]
pub struct ServeError(#[from] tonic::transport::Error);

impl Coordinator {
    /// Serves all clients of the single network port: gRPC like [`Coordinator::serve`], and also HTTP/1.1. Several
    /// runtimes can share the connections.
    ///
    /// # Errors
    /// As [`Coordinator::serve`].
    pub fn serve_port(
        &self,
        accepted: ReceiverStream<io::Result<Accepted>>,
    ) -> impl Future<Output = Result<(), ServeError>> + Send + use<> {
        let http1 = Http1::new(&self.shared, self.router.http());
        let here = accepted.map(|accepted| accepted.and_then(Accepted::moved_here));
        self.serve(here.filter_map(move |accepted| std::future::ready(http1.take(accepted))))
    }

    /// Serves clients and workers on these connections until the coordinator ends. Continues for a moment after that,
    /// so that they learn the reason.
    ///
    /// # Errors
    /// Returns an error if the server itself fails, but not for a broken connection.
    pub fn serve<I, IO, IE>(&self, incoming: I) -> impl Future<Output = Result<(), ServeError>> + Send + use<I, IO, IE>
    where
        I: Stream<Item = Result<IO, IE>> + Send,
        IO: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
        IE: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (shared, services) = (Arc::clone(&self.shared), self.router.clone());
        async move {
            let ended = Arc::clone(&shared);
            let signal = async move { drop(ended.ended().await) };
            let serving = Server::builder()
                .http2_keepalive_interval(Some(Duration::from_millis(KEEPALIVE_MS)))
                .http2_keepalive_timeout(Some(Duration::from_millis(KEEPALIVE_ANSWER_MS_MAX)))
                .serve_with_incoming_shutdown(services, incoming, signal);
            let late = async {
                shared.ended().await;
                tokio::time::sleep(Duration::from_millis(SHUTDOWN_MS_MAX)).await;
            };
            tokio::select! {
                served = serving => Ok(served?),
                () = late => {
                    tracing::debug!("some connections did not end in time");
                    Ok(())
                }
            }
        }
    }
}
