//! Runs consensus on a dedicated thread.
//!
//! Heartbeats and acknowledgements then do not wait for other work. A runtime with one thread also never wakes other
//! threads to share its work. Such wakes were more frequent than all others together
//! (`docs/decisions/0016-who-serves-connections.md`).

use std::convert::Infallible;
use std::future::Future;
use std::io;

use muster_raft::{RaftHandle, RaftOptions, StartError};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::limits::THREADS_END_MAX;

/// The consensus thread. It ends when this value is dropped, so shut down the node first.
pub(crate) struct Consensus {
    runtime: Handle,
    _until_dropped: oneshot::Sender<Infallible>,
}

impl Consensus {
    /// Begins it.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub(crate) fn begin() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (until_dropped, dropped) = oneshot::channel::<Infallible>();
        let thread = std::thread::Builder::new().name("consensus".into());
        crate::spawning::spawn_with_runtime(thread, runtime, move |runtime| {
            // This channel never carries a value. It only signals that the other end was dropped.
            let _ = runtime.block_on(dropped);
            runtime.shutdown_timeout(THREADS_END_MAX);
        })?;
        Ok(Self { runtime: handle, _until_dropped: until_dropped })
    }

    /// Starts a node on the consensus thread. `start` is one of the two functions that start a node.
    pub(crate) async fn start<S>(
        &self,
        start: impl FnOnce(RaftOptions) -> S,
        options: RaftOptions,
    ) -> Result<RaftHandle, StartError>
    where
        S: Future<Output = Result<RaftHandle, StartError>> + Send + 'static,
    {
        let started = self.runtime.spawn(start(options)).await;
        started.map_err(|error| StartError::Io(io::Error::other(error)))?
    }
}
