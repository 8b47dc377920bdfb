//! Hosting: the consensus node, the coordinator with its socket, and the worker all run in this process. The worker's
//! keeper is a separate process.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::OptionFuture;
use muster_client::{Client, connect_unix};
use muster_coordinator::{Config, Coordinator, LocalRecovery, ServeError};
use muster_core::history;
use muster_core::limits::SESSION_LEASES_MAX;
use muster_core::state::Run;
use muster_proto::layout::DataDir;
use muster_proto::v1::{AttemptReport, CompileAhead, Prepare, ProcessIdentity, RunnersEnded, TaskSpec};
use muster_raft::{RaftHandle, RaftOptions, RealDisk};
use muster_worker::{Control, Liveness, WorkerConfig};
use tokio::sync::{OnceCell, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnixListenerStream;

use super::consensus::Consensus;
use super::files::{self, HostFile};
use super::lock::Lock;
use super::place::ProjectDir;
use super::{private_env, socket};
use crate::exit_code::Failure;
use crate::limits::{CONTROL_MAX, SUBMISSION_PAUSE_MAX};

/// Hidden command for the keeper, the parent of all processes that a worker starts.
pub(crate) const KEEPER: &str = "keeper";
/// The hidden command that executes tests of programs in a slot.
pub(crate) const RUNNER: &str = "runner";
/// Name of the node and of the worker of an embedded coordinator.
const LOCAL: &str = "local";

/// A coordinator in this process.
pub(crate) struct Host {
    place: ProjectDir,
    socket: PathBuf,
    slots: u32,
    raft: RaftHandle,
    /// The consensus thread. It ends after `raft`, in [`Host::stop`].
    _consensus: Consensus,
    coordinator: Coordinator,
    serving: JoinHandle<Result<(), ServeError>>,
    worker: Option<Worker>,
    /// The snapshot that saves later commands the replay of earlier runs.
    compacting: Option<JoinHandle<()>>,
    /// It removes incomplete blobs, so it must end before another process gets the lock.
    listing_blobs: JoinHandle<()>,
    client: OnceCell<Client>,
    /// The lock on the data directory. It is released last.
    _lock: Lock,
}

impl Host {
    /// Starts all parts. With 0 slots, there is no worker. Later failures are sent to `failed`.
    ///
    /// # Errors
    /// When the data directory cannot be used.
    pub(crate) async fn start(
        place: &ProjectDir,
        lock: Lock,
        slots: u32,
        failed: &watch::Sender<Option<Failure>>,
    ) -> Result<Self, Failure> {
        files::ensure_format(place)?;
        HostFile::remove(place);
        let options =
            RaftOptions { short_lived: true, ..RaftOptions::new(place.data.raft(), LOCAL, Arc::new(RealDisk)) };
        let consensus = Consensus::begin().map_err(|error| cannot_host(place, &error))?;
        let raft = consensus.start(muster_raft::start, options).await;
        let raft = raft.map_err(|error| cannot_host(place, &error))?;
        watch_storage(place, &raft, failed.clone());
        let config = Config::new(place.data.clone(), LOCAL);
        let recovery = Arc::new(Recovery::new(place.data.clone()));
        let coordinator = muster_coordinator::start(raft.clone(), config, recovery.clone());
        let coordinator = coordinator.await.map_err(|error| cannot_host(place, &error))?;
        recovery.discard_read();
        let listing_blobs = coordinator.list_blobs_early();
        let (listener, socket) = socket::listen(place)?;
        let serving = tokio::spawn(coordinator.serve(UnixListenerStream::new(listener)));
        let worker = match slots {
            0 => None,
            slots => Some(Worker::start(place, slots, &socket, failed.clone()).await?),
        };
        let file = HostFile {
            pid: std::process::id(),
            socket: socket.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            slots,
            decrypts: true,
        };
        file.write(place)?;
        // The state is smallest before a run, and the suite has yet to load.
        let compacting = raft.has_long_replay().then(|| tokio::spawn(compact(raft.clone())));
        Ok(Self {
            place: place.clone(),
            socket,
            slots,
            raft,
            _consensus: consensus,
            coordinator,
            serving,
            worker,
            compacting,
            listing_blobs,
            client: OnceCell::new(),
            _lock: lock,
        })
    }

    /// Returns a client of this coordinator. Like all clients, it uses the socket.
    ///
    /// # Errors
    /// When the socket does not answer.
    pub(crate) async fn client(&self) -> Result<Client, Failure> {
        let connect = async || Client::connect_unix(&self.socket).await;
        let client = self.client.get_or_try_init(connect).await;
        client.cloned().map_err(|error| cannot_host(&self.place, &error))
    }

    /// Returns the number of tasks that can run at once.
    pub(crate) fn slots(&self) -> u32 {
        self.slots
    }

    /// Returns the ids of the runs that have not ended. A run that still lacks tasks counts only while a client watches
    /// it, or, with `coming`, if tasks were submitted just now. The client that was to submit the others may have
    /// exited.
    pub(crate) fn live_runs(&self, coming: bool) -> Vec<String> {
        let brought_ms = u64::try_from(SUBMISSION_PAUSE_MAX.as_millis()).unwrap_or(u64::MAX);
        self.raft.read(|state| {
            let comes = |run: &Run| coming && run.heard_within(brought_ms, state.log_time());
            let goes_on = |run: &&Run| run.sealed() || self.coordinator.is_watched(run.key()) || comes(run);
            state.live_runs().filter(goes_on).map(|run| run.id().to_owned()).collect()
        })
    }

    /// Returns the mean duration of each task in earlier runs of the project, in microseconds.
    pub(crate) fn durations(&self, project: &str, tasks: &[TaskSpec]) -> Vec<Option<u64>> {
        let known = self.raft.read(|state| state.history().clone());
        let mean_us = |task: &TaskSpec| Some(known.get(history::key(project, &task.name))?.mean_us);
        tasks.iter().map(|task| mean_us(task).filter(|us| *us > 0)).collect()
    }

    /// Has the worker load the runner of a run. The receiver resolves when that process has ended, or with an error if
    /// its end cannot be known. Returns `None` if there is no worker.
    pub(crate) async fn prepare(&self, prepare: Prepare) -> Option<oneshot::Receiver<RunnersEnded>> {
        let (ended, has_ended) = oneshot::channel();
        self.worker.as_ref()?.ask(Control::Prepare { prepare: Box::new(prepare), ended }).await;
        Some(has_ended)
    }

    /// Has the worker compile doc tests before their turn.
    pub(crate) async fn compile_ahead(&self, request: CompileAhead) {
        if let Some(worker) = &self.worker {
            worker.ask(Control::CompileAhead(Box::new(request))).await;
        }
    }

    /// Has the worker end the runners of a run cleanly.
    pub(crate) async fn end_runners(&self, run_id: &str) {
        if let Some(worker) = &self.worker {
            worker.ask(Control::EndRunners { run_id: run_id.to_owned() }).await;
        }
    }

    /// Stops all parts in order: the worker and its tasks, the coordinator, the log, the socket, the lock.
    pub(crate) async fn stop(self) {
        HostFile::remove(&self.place);
        if let Some(worker) = self.worker {
            worker.stop().await;
        }
        self.coordinator.shutdown().await;
        match self.serving.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "serving did not end cleanly"),
            Err(error) => tracing::warn!(%error, "serving ended because of a bug"),
        }
        socket::remove(&self.socket);
        // Otherwise a series of short runs would never finish one.
        if let Some(Err(error)) = OptionFuture::from(self.compacting).await {
            tracing::warn!(%error, "the snapshot ended because of a bug");
        }
        if let Err(error) = self.listing_blobs.await {
            tracing::warn!(%error, "listing the blobs ended because of a bug");
        }
        if let Err(error) = self.raft.shutdown().await {
            crate::out::complain(&format!("the log was not closed cleanly: {error}; everything acknowledged is in it"));
        }
    }
}

async fn compact(raft: RaftHandle) {
    if let Err(error) = raft.snapshot().await {
        // `watch_storage` reports the cause.
        tracing::debug!(%error, "no snapshot was taken");
    }
}

fn cannot_host(place: &ProjectDir, error: &dyn std::fmt::Display) -> Failure {
    Failure::cluster(format!("cannot use the data directory {}: {error}", place.data.root().display()))
}

fn watch_storage(place: &ProjectDir, raft: &RaftHandle, failed: watch::Sender<Option<Failure>>) {
    let dir = place.data.root().to_owned();
    let storage_failed = raft.failed();
    tokio::spawn(async move {
        let why = storage_failed.await;
        failed.send_if_modified(|failure| {
            let first = failure.is_none();
            failure.get_or_insert_with(|| Failure::cluster(format!("the storage in {} failed: {why}", dir.display())));
            first
        });
    });
}

/// The background task that runs the worker.
struct Worker {
    task: JoinHandle<()>,
    stop: oneshot::Sender<()>,
    control: mpsc::Sender<Control>,
}

impl Worker {
    async fn start(
        place: &ProjectDir,
        slots: u32,
        socket: &Path,
        failed: watch::Sender<Option<Failure>>,
    ) -> Result<Self, Failure> {
        let program = std::env::current_exe().map_err(|error| cannot_host(place, &error))?;
        let channel = connect_unix(socket).await.map_err(|error| cannot_host(place, &error))?;
        let detected = muster_worker::detect(place.data.root());
        let config = WorkerConfig {
            name: LOCAL.to_owned(),
            bearer: None,
            slots,
            // All tests of a program are leased at once, regardless of the number of slots.
            queue: SESSION_LEASES_MAX.saturating_sub(slots),
            labels: detected.labels,
            resources: detected.resources,
            gpus: detected.gpus,
            data: place.data.clone(),
            own_data: false,
            keeper_command: vec![program.clone().into_os_string(), OsString::from(KEEPER)],
            runner_command: vec![program.into_os_string(), OsString::from(RUNNER)],
            messenger_command: Vec::new(),
            cache_bytes: 0,
            restarts: None,
            shares_user: || false,
            reveal: |env| drop(private_env::reveal(env)),
        };
        let (stop, stopped) = oneshot::channel();
        let (control, controlled) = mpsc::channel(CONTROL_MAX);
        let stopped = async move {
            // Dropping the sender also stops the worker.
            let _ = stopped.await;
        };
        let task = tokio::spawn(async move {
            if let Err(error) = muster_worker::run(config, vec![channel], controlled, stopped).await {
                let failure = Failure::cluster(format!("the worker cannot continue: {error}"));
                failed.send_if_modified(|first| first.is_none() && first.replace(failure).is_none());
            }
        });
        Ok(Self { task, stop, control })
    }

    async fn ask(&self, control: Control) {
        // A worker that has ended reports that itself. Callers that wait for an answer see that none will come.
        if self.control.send(control).await.is_err() {
            tracing::debug!("the worker has already ended");
        }
    }

    /// Ends the worker and its tasks, and waits until they have ended.
    async fn stop(self) {
        // The worker may have ended already. In both cases its background task is awaited.
        let _ = self.stop.send(());
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the worker did not end cleanly");
        }
    }
}

/// This host's view of processes on its machine.
pub(crate) struct Recovery {
    data: DataDir,
    /// Sessions whose spools were read.
    read: Mutex<Vec<u64>>,
}

impl Recovery {
    /// Creates the view for sessions whose spools are in this data directory.
    pub(crate) fn new(data: DataDir) -> Self {
        Self { data, read: Mutex::default() }
    }

    /// Removes the spools that were read; for when their reports are in the log.
    fn discard_read(&self) {
        for session in std::mem::take(&mut *self.read.lock().unwrap_or_else(PoisonError::into_inner)) {
            if let Err(error) = muster_worker::discard_spool(&self.data, session) {
                tracing::warn!(%error, session, "cannot remove the files of a dead session; its reports are in the log");
            }
        }
    }
}

impl LocalRecovery for Recovery {
    fn is_gone(&self, process: &ProcessIdentity) -> bool {
        // The lock on the data directory proves that the process ran on this machine. So a process from another boot
        // has ended.
        muster_worker::process_is_alive(process) == Liveness::Gone || muster_worker::is_of_another_boot(process)
    }

    fn spooled(&self, session: u64, _process: &ProcessIdentity) -> Result<Vec<AttemptReport>, String> {
        let found = muster_worker::recover_spool(&self.data, session).map_err(|error| error.to_string())?;
        self.read.lock().unwrap_or_else(PoisonError::into_inner).push(session);
        Ok(found.reports)
    }
}

/// A cluster coordinator's view of workers that run on its own machine.
pub(crate) struct LocalWorkers;

impl LocalRecovery for LocalWorkers {
    fn is_gone(&self, process: &ProcessIdentity) -> bool {
        muster_worker::process_is_alive(process) == Liveness::Gone
    }

    /// Reads the spool from the worker's own data directory, if only this user can have written it. This also waits
    /// until no process of the session is running.
    fn spooled(&self, session: u64, process: &ProcessIdentity) -> Result<Vec<AttemptReport>, String> {
        muster_worker::recover_neighbour(process, session).map(|found| found.reports)
    }
}
