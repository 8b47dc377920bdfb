//! The server of `muster open` for the runs of one machine, whose coordinator has no port and comes and goes.

use std::io;
use std::sync::Arc;

use axum::http::{Request, StatusCode};
use axum::response::IntoResponse;
use futures::future::BoxFuture;
use muster_core::State;
use muster_proto::layout::DataDir;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;

use super::guards;
use super::problem::{Problem, Reply};
use crate::auth::local_user::{self, Stranger};
use crate::limits::HTTP1_CONNECTIONS_MAX;
use crate::pages::http1;

/// Source of answers.
#[derive(Clone)]
pub enum Backend {
    /// The process that hosts the project.
    Host(Channel),
    /// See [`Backend::stored`].
    Stored(axum::Router),
}

impl Backend {
    /// Answers from the state of a data directory that no process hosts.
    pub fn stored(state: State, data: DataDir) -> Self {
        Self::Stored(super::stored::router(state, data))
    }
}

/// Finds the backend for each request.
pub trait FindBackend: Send + Sync + 'static {
    /// Returns the current backend, or a sentence that says why there is none.
    fn find(&self) -> BoxFuture<'_, Result<Backend, String>>;
}

/// Serves the user of this process, and no other user, on a loopback listener.
///
/// # Errors
/// Returns when no more connections can be accepted.
pub async fn serve(listener: TcpListener, backends: Arc<dyn FindBackend>) -> io::Result<()> {
    let (own, places) = (listener.local_addr()?, Arc::new(Semaphore::new(HTTP1_CONNECTIONS_MAX)));
    loop {
        let place = Arc::clone(&places).acquire_owned().await;
        let (connection, from) = listener.accept().await?;
        let stranger = tokio::task::spawn_blocking(move || local_user::stranger(local_user::find(from, own))).await?;
        let backends = Arc::clone(&backends);
        tokio::spawn(async move {
            let backends = backends.as_ref();
            let answer =
                |request| async move { guards::harden(pass_on(request, stranger, backends).await.into_response()) };
            http1::serve_connection(connection, answer).await;
            drop(place);
        });
    }
}

async fn pass_on(request: Request<Body>, stranger: Option<Stranger>, backends: &dyn FindBackend) -> Reply {
    guards::check(&request, |_| false)?;
    if let Some(stranger) = stranger {
        return Err(Problem::new(StatusCode::FORBIDDEN, stranger.to_string()));
    }
    // The host's socket also takes gRPC, which changes things.
    if request.method() != "GET" {
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed"));
    }
    match backends.find().await.map_err(Problem::unavailable)? {
        Backend::Stored(router) => Ok(router.oneshot(request).await.into_response()),
        Backend::Host(channel) => {
            let ended = |_| Problem::unavailable("the process that hosted the project has just ended; try again");
            Ok(channel.oneshot(request).await.map_err(ended)?.into_response())
        }
    }
}
