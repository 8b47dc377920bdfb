//! Connects this process to the coordinator for the duration of a run. This process hosts, or joins the process that
//! does. If that process exits, this one may host.

use std::num::NonZeroU32;
use std::sync::Mutex;

use futures::future::BoxFuture;
use muster_client::{Client, ClientError, Connector};
use muster_proto::v1::{CompileAhead, Prepare, RunnersEnded, TaskSpec};
use muster_report::plural::counted;
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot, watch};

use super::cluster::Endpoints;
use super::files::HostFile;
use super::find;
use super::hosting::Host;
use super::lock::{self, Tried};
use super::place::ProjectDir;
use crate::exit_code::Failure;
use crate::limits::SAID_LINES_MAX;

/// Messages for the user that occur during a run.
pub(crate) type Notices = mpsc::Receiver<String>;

/// One command's connection to a coordinator.
pub(crate) struct Session {
    place: ProjectDir,
    /// Number of slots that the user requested.
    slots_told: Option<NonZeroU32>,
    /// The option to name if another process hosts with other slots.
    slots_option: Option<&'static str>,
    /// True if this process runs tasks while it hosts.
    works: bool,
    role: AsyncMutex<Role>,
    /// Set once, when no coordinator is available any more.
    failed: watch::Sender<Option<Failure>>,
    say: mpsc::Sender<String>,
    /// Reason why the last attempt to connect failed permanently.
    refused: Mutex<Option<Failure>>,
}

enum Role {
    /// Not connected yet.
    Outside,
    /// The user named a cluster. Any of its coordinators can be used.
    Remote(Box<Client>),
    /// Another process hosts. Its file describes it.
    Joined(HostFile),
    /// This process hosts.
    Hosting(Box<Host>),
    /// This process no longer hosts, and is about to end.
    Left,
}

impl Session {
    /// Creates a session that is not connected yet.
    pub(crate) fn new(
        place: ProjectDir,
        slots_told: Option<u32>,
        slots_option: Option<&'static str>,
    ) -> (Self, Notices) {
        let (say, said) = mpsc::channel(SAID_LINES_MAX);
        let session = Self {
            place,
            slots_told: slots_told.and_then(NonZeroU32::new),
            slots_option,
            works: true,
            role: AsyncMutex::new(Role::Outside),
            failed: watch::Sender::new(None),
            say,
            refused: Mutex::new(None),
        };
        (session, said)
    }

    /// Creates a session for a command that only writes and then leaves. While it hosts, no tasks run.
    pub(crate) fn without_worker(place: ProjectDir) -> (Self, Notices) {
        let (session, said) = Self::new(place, None, None);
        (Self { works: false, ..session }, said)
    }

    /// Sends a message to the user. If there is no receiver any more, the run's report has ended.
    pub(crate) async fn say(&self, line: impl Into<String>) {
        if self.say.send(line.into()).await.is_err() {
            tracing::debug!("the report has ended");
        }
    }

    /// Returns a connected client. Joins the process that hosts, or hosts if there is none.
    ///
    /// # Errors
    /// When the data directory cannot be used, or no coordinator answers.
    pub(crate) async fn client(&self) -> Result<Client, Failure> {
        let mut role = self.role.lock().await;
        if let Role::Hosting(host) = &*role {
            return host.client().await;
        }
        if matches!(*role, Role::Left) {
            return Err(Failure::cluster("this process is no longer the host"));
        }
        if let Some(endpoints) = &self.place.cluster {
            return Self::remote(endpoints, &mut role).await.map_err(|error| Failure::cluster(error.to_string()));
        }
        self.place.create()?;
        let mut search = find::Search::new(&self.place);
        loop {
            if let Tried::Locked(lock) = lock::try_exclusive(&self.place)? {
                let host = Box::new(Host::start(&self.place, lock, self.slots(&role), &self.failed).await?);
                self.tell_hosting(&role, &host).await;
                let client = host.client().await;
                *role = Role::Hosting(host);
                return client;
            }
            if let Some((client, host)) = find::join(&self.place).await {
                self.tell_joined(&role, &host).await;
                *role = Role::Joined(host);
                return Ok(client);
            }
            let mut line = None;
            search.wait(|text| line = Some(text.to_owned())).await?;
            if let Some(line) = line {
                self.say(line).await;
            }
        }
    }

    /// Returns the existing connection, or a new one to any coordinator that answers.
    async fn remote(endpoints: &Endpoints, role: &mut Role) -> Result<Client, ClientError> {
        if let Role::Remote(client) = role {
            return Ok(client.as_ref().clone());
        }
        let client = endpoints.connect().await?;
        *role = Role::Remote(Box::new(client.clone()));
        Ok(client)
    }

    /// Returns the number of slots: that of the process that hosted before, else the user's choice, else the number of
    /// processors.
    fn slots(&self, role: &Role) -> u32 {
        if !self.works {
            return 0;
        }
        let before = match role {
            Role::Joined(host) if host.slots > 0 => Some(host.slots),
            _ => self.slots_told.map(NonZeroU32::get),
        };
        let processors = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        before.unwrap_or_else(|| u32::try_from(processors()).unwrap_or(1))
    }

    async fn tell_hosting(&self, before: &Role, host: &Host) {
        if let Role::Joined(gone) = before {
            let (pid, slots) = (gone.pid, counted(host.slots(), "slot"));
            self.say(format!("INFRA   host process {pid} is gone; this process hosts now · {slots}")).await;
        }
    }

    async fn tell_joined(&self, before: &Role, host: &HostFile) {
        let HostFile { pid, slots, .. } = host;
        if let Role::Joined(gone) = before {
            if gone.pid != *pid {
                self.say(format!("INFRA   host process {} is gone; process {pid} hosts now", gone.pid)).await;
            }
            return;
        }
        let has = counted(*slots, "slot");
        self.say(format!("joined process {pid}, which hosts this project · {has} for all runs together")).await;
        if let Some((option, told)) = self.slots_option.zip(self.slots_told.filter(|told| told.get() != *slots)) {
            self.say(format!("{option} {told} is ignored: host process {pid} has {has}")).await;
        }
    }

    /// Returns the number of slots of the process that hosts, as far as it is known.
    pub(crate) async fn slots_now(&self) -> u32 {
        match &*self.role.lock().await {
            Role::Hosting(host) => host.slots(),
            Role::Joined(host) => host.slots,
            Role::Remote(client) => client.status().await.map_or(0, |status| status.slots),
            Role::Outside | Role::Left => 0,
        }
    }

    /// Returns true if this process hosts. Never waits: the answer is false while the process is still finding out.
    pub(crate) fn hosts_now(&self) -> bool {
        self.role.try_lock().is_ok_and(|role| matches!(*role, Role::Hosting(_)))
    }

    /// Returns the ids of other live runs that need this process. With `coming`, this includes runs that are still
    /// being submitted. Empty if another process hosts.
    pub(crate) async fn other_live_runs(&self, own: &str, coming: bool) -> Vec<String> {
        match &*self.role.lock().await {
            Role::Hosting(host) => host.live_runs(coming).into_iter().filter(|run| run != own).collect(),
            _ => Vec::new(),
        }
    }

    /// See [`Host::durations`]. All are unknown if another process hosts.
    pub(crate) async fn durations(&self, project: &str, tasks: &[TaskSpec]) -> Vec<Option<u64>> {
        match &*self.role.lock().await {
            Role::Hosting(host) => host.durations(project, tasks),
            _ => vec![None; tasks.len()],
        }
    }

    /// Has the worker of this process load the runner of a run. The receiver resolves when the loaded process has
    /// ended. Returns `None` if another process hosts.
    pub(crate) async fn prepare(&self, prepare: Prepare) -> Option<oneshot::Receiver<RunnersEnded>> {
        match &*self.role.lock().await {
            Role::Hosting(host) => host.prepare(prepare).await,
            _ => None,
        }
    }

    /// Has the worker of this process compile doc tests before their turn. Does nothing if another process hosts.
    pub(crate) async fn compile_ahead(&self, request: CompileAhead) {
        if let Role::Hosting(host) = &*self.role.lock().await {
            host.compile_ahead(request).await;
        }
    }

    /// Has the worker of this process end the runners of a run cleanly.
    pub(crate) async fn end_runners(&self, run_id: &str) {
        if let Role::Hosting(host) = &*self.role.lock().await {
            host.end_runners(run_id).await;
        }
    }

    /// Resolves if this process hosted and its coordinator, storage or worker failed permanently.
    pub(crate) async fn failed(&self) -> Failure {
        let mut failed = self.failed.subscribe();
        loop {
            if let Some(failure) = failed.borrow_and_update().clone() {
                return failure;
            }
            if failed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the reason for a missing connection, after a client error that says that the client gave up.
    pub(crate) fn refused(&self) -> Option<Failure> {
        self.refused.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone()
    }

    /// Stops hosting cleanly, if this process hosts.
    pub(crate) async fn leave(&self) {
        let role = std::mem::replace(&mut *self.role.lock().await, Role::Left);
        if let Role::Hosting(host) = role {
            host.stop().await;
        }
    }
}

impl Connector for Session {
    fn connect(&self) -> BoxFuture<'_, Result<Client, ClientError>> {
        Box::pin(async move {
            if let Some(endpoints) = &self.place.cluster {
                // The caller's policy decides about retries, because the cluster may be electing a leader.
                return Self::remote(endpoints, &mut *self.role.lock().await).await;
            }
            self.client().await.map_err(|failure| {
                let source = failure.message.clone().into();
                let endpoint = self.place.data.root().display().to_string();
                *self.refused.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = Some(failure);
                // The wait is already over, so a retry would give the same result.
                ClientError::GaveUp { attempts: 1, last: Box::new(ClientError::Connect { endpoint, source }) }
            })
        })
    }

    fn answered(&self) {
        if let Some(endpoints) = &self.place.cluster {
            endpoints.answered();
        }
    }

    fn retrying(&self, error: &ClientError, wait: std::time::Duration) {
        tracing::debug!(%error, ?wait, "trying again");
        let Some(endpoints) = &self.place.cluster else { return };
        // If this coordinator did not complete the request, the next connection goes to another one.
        if endpoints.refused(error)
            && let Ok(mut role) = self.role.try_lock()
        {
            *role = Role::Outside;
        }
    }
}
