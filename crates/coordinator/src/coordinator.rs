//! Starts and stops a coordinator. Defines the handle that its host holds.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::api::refusal::End;
use crate::auth::certificate;
use crate::backups::schedule;
use crate::blobs::maintenance::maintain;
use crate::comparison::{self, compare};
use crate::config::{Config, LocalRecovery};
use crate::consensus::Consensus;
use crate::leader::MainLoop;
use crate::leader::event::{Event, Sources};
use crate::leader::host_restart::{RecoverError, recover};
use crate::limits::INBOX_EVENTS_MAX;
use crate::net::router::GrpcService;
use crate::shared::{Inboxes, Shared};

/// Why a coordinator could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The leftovers of a dead host process could not be settled.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// Consensus ended before the coordinator started.
    #[error("consensus stopped before it reported a leader")]
    NoConsensus,
    /// The state of this node differs from the state of the other nodes.
    #[error("{0}")]
    Differs(String),
}

/// A running coordinator. It continues when this handle is dropped; see [`Coordinator::shutdown`].
pub struct Coordinator {
    pub(crate) shared: Arc<Shared>,
    /// Entry point for all connections, regardless of their source.
    pub(crate) router: GrpcService,
    main_loop: Mutex<Option<JoinHandle<()>>>,
}

/// Starts a coordinator: first handles what a dead host process left behind, then starts the main loop. Serving is a
/// separate call, so that no client is served before.
///
/// # Errors
/// See [`StartError`].
pub async fn start(
    consensus: impl Consensus,
    config: Config,
    recovery: Arc<dyn LocalRecovery>,
) -> Result<Coordinator, StartError> {
    if let Some(why) = comparison::refusal(&config.data) {
        return Err(StartError::Differs(why));
    }
    let consensus: Arc<dyn Consensus> = Arc::new(consensus);
    let (inbox, events) = mpsc::channel(INBOX_EVENTS_MAX);
    let (urgent, urgent_events) = mpsc::channel(INBOX_EVENTS_MAX);
    let tick = config.tick();
    let shared = Arc::new(Shared::new(Arc::clone(&consensus), config, Inboxes { inbox, urgent }));
    let leadership = consensus.leadership().next().await.ok_or(StartError::NoConsensus)?;
    let leads = leadership.is_leader;
    shared.set_leadership(leadership);
    if leads {
        recover(&shared, &recovery).await?;
    }
    let sources = Sources::new(consensus.as_ref(), events, urgent_events, tick);
    let main_loop = MainLoop::new(Arc::clone(&shared), recovery);
    let main_loop = tokio::spawn(main_loop.run(sources));
    tokio::spawn(maintain(Arc::clone(&shared)));
    tokio::spawn(schedule::follow(Arc::clone(&shared)));
    tokio::spawn(crate::sites::keep_preference(Arc::clone(&shared)));
    tokio::spawn(compare(Arc::clone(&shared)));
    if shared.config.tls.is_some() {
        tokio::spawn(certificate::watch(Arc::clone(&shared)));
    }
    tokio::spawn(maintain_roster(Arc::clone(&shared)));
    let router = GrpcService::new(&shared);
    Ok(Coordinator { shared, router, main_loop: Mutex::new(Some(main_loop)) })
}

async fn maintain_roster(shared: Arc<Shared>) {
    tokio::select! {
        _ = shared.ended() => {}
        () = shared.roster.maintain(shared.consensus.as_ref(), &shared.config) => {}
    }
}

impl Coordinator {
    /// Checks that the main loop runs, as `/livez` does.
    ///
    /// # Errors
    /// The reason why only a restart helps.
    pub fn check_alive(&self) -> Result<(), String> {
        self.shared.check_alive()
    }

    /// Resolves with the reason when storage has failed permanently. The process must then end. All waiting callers
    /// have received an error. Never resolves after an orderly shutdown.
    pub async fn failed(&self) -> String {
        match self.shared.ended().await {
            End::Failed(why) => why,
            End::ShuttingDown => std::future::pending().await,
        }
    }

    /// Shuts down in order. An archive in progress is finished if that is quick, and the current entry is completed.
    /// All waiting callers get a reply, and streams end. Sessions of workers stay in the replicated state.
    pub async fn shutdown(&self) {
        // If the main loop has already ended, it needs no shutdown event.
        let _ = self.shared.urgent().send(Event::Shutdown).await;
        let main_loop = self.main_loop.lock().take();
        let Some(main_loop) = main_loop else { return };
        if let Err(error) = main_loop.await {
            tracing::error!(%error, "the main loop stopped because of a bug");
            self.shared.finish(End::Failed("the main loop stopped because of a bug in muster".into()));
        }
    }

    /// Lists this node's blobs in the background. Otherwise the first archive waits for that, and each old run has one.
    pub fn list_blobs_early(&self) -> JoinHandle<()> {
        let store = Arc::clone(&self.shared.blobs.store);
        tokio::task::spawn_blocking(move || store.build_index())
    }

    /// Returns true if a client watches the run with this key.
    pub fn is_watched(&self, run: u64) -> bool {
        self.shared.signals.is_watched(run)
    }

    /// Returns the shortest time in which the coordinator notices that a worker's process has exited.
    pub fn tick(&self) -> Duration {
        self.shared.config.tick()
    }
}
