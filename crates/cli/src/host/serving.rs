//! Serves the connections to a coordinator's port on dedicated threads. Each connection stays on one thread.
//!
//! If all threads shared all work, a connection, its requests and their answers would be on different threads. These
//! threads would wait for one another's locks and wake each other.

use std::io;
use std::num::NonZero;
use std::thread::available_parallelism;

use muster_coordinator::listen::Accepted;
use muster_coordinator::{Coordinator, ServeError};
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use crate::limits::{SERVING_THREADS_MAX, SERVING_WAITING_MAX, THREADS_END_MAX};

/// The threads that serve connections until the coordinator ends.
pub(crate) struct Serving {
    threads: Vec<oneshot::Receiver<Result<(), ServeError>>>,
    spreading: AbortHandle,
}

/// Starts to serve these connections. Uses one thread for each processor, up to [`SERVING_THREADS_MAX`].
///
/// # Errors
/// When a thread cannot be started.
pub(crate) fn begin(coordinator: &Coordinator, accepted: ReceiverStream<io::Result<Accepted>>) -> io::Result<Serving> {
    let count = available_parallelism().map_or(1, NonZero::get).min(SERVING_THREADS_MAX);
    let (mut threads, mut ways) = (Vec::new(), Vec::new());
    for number in 0..count {
        let (way, connections) = mpsc::channel(SERVING_WAITING_MAX);
        let serving = coordinator.serve_port(ReceiverStream::new(connections));
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (end, ended) = oneshot::channel();
        let thread = std::thread::Builder::new().name(format!("serving-{number}"));
        crate::spawning::spawn_with_runtime(thread, runtime, move |runtime| {
            let served = runtime.block_on(serving);
            runtime.shutdown_timeout(THREADS_END_MAX);
            // If the receiver was dropped, the code that waited for the result has ended too.
            let _ = end.send(served);
        })?;
        ways.push(way);
        threads.push(ended);
    }
    let spreading = tokio::spawn(spread(accepted, ways)).abort_handle();
    Ok(Serving { threads, spreading })
}

/// Distributes the connections over the threads in turns.
async fn spread(mut accepted: ReceiverStream<io::Result<Accepted>>, ways: Vec<mpsc::Sender<io::Result<Accepted>>>) {
    for way in ways.iter().cycle() {
        let Some(connection) = accepted.next().await else { return };
        if way.send(connection).await.is_err() {
            // The coordinator has ended.
            return;
        }
    }
}

impl Serving {
    /// Waits until no connection is served any more, which is shortly after the coordinator has ended.
    pub(crate) async fn ended(self) {
        for thread in self.threads {
            match thread.await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "serving connections ended early"),
                Err(_) => tracing::warn!("a thread that served connections ended because of a bug"),
            }
        }
        self.spreading.abort();
    }
}
