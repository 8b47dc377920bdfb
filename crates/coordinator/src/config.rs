//! Contains the settings of a coordinator, and its interface to the host for processes on this machine.

use std::sync::Arc;
use std::time::Duration;

use muster_core::leader::Timing;
use muster_core::limits::{HEARTBEAT_MS, LEASE_TTL_MS, RECONNECT_GRACE_MS};
use muster_identity::{SecretsKey, Tls};
use muster_proto::layout::DataDir;
use muster_proto::v1::{AttemptReport, ProcessIdentity, RestartAnswer, RestartOrder};
use muster_raft::{Disk, RealDisk};
use tokio::sync::{mpsc, oneshot};

use crate::auth::audit::Audit;
use crate::auth::guard::Guard;
use crate::clock::{Clock, SystemClock};
use crate::gauges::{HostGauges, ProcessGauges};
use crate::limits::{
    ARCHIVE_BYTES_MAX, BLOBS_BYTES_MAX, BLOBS_KEPT_MS, BLOBS_TENDED_MS, TICKS_PER_HEARTBEAT, WATCH_STALL_MS_MAX,
};
use crate::net::channels::Channels;

/// Settings of a coordinator.
#[derive(Clone)]
pub struct Config {
    /// Data directory with outputs and archives.
    pub data: DataDir,
    /// Name of the cluster. While a worker process lives, it refuses to talk to any other cluster.
    pub cluster: String,
    /// Lifetime of a lease without an answered heartbeat.
    pub lease_ttl: Duration,
    /// Interval between heartbeats of a worker.
    pub heartbeat: Duration,
    /// Time that a session may be without a stream before it can be given up.
    pub reconnect_grace: Duration,
    /// Time after which a watcher that accepts no messages is disconnected.
    pub watch_stall: Duration,
    /// Disk to which archives are written and from which they are read.
    pub disk: Arc<dyn Disk>,
    /// Source of time.
    pub clock: Arc<dyn Clock>,
    /// Source of channels to the other coordinators. A node that runs alone has none.
    pub channels: Option<Arc<dyn Channels>>,
    /// Decides which callers may call which methods. Without a guard, every caller that can connect may call
    /// everything.
    pub guard: Option<Arc<Guard>>,
    /// Region or data centre of this node.
    pub site: Option<String>,
    /// Site in which the leader should be.
    pub leader_site: Option<String>,
    /// Host names under which the web page is served, besides those of the members.
    pub allowed_hosts: Vec<String>,
    /// Certificate and key with which the node identifies itself.
    pub tls: Option<Arc<Tls>>,
    /// Key that encrypts the environment of new runs.
    pub secrets_key: Option<Arc<SecretsKey>>,
    /// Audit trail that records changes and their callers.
    pub audit: Option<Arc<Audit>>,
    /// Store for the scheduled backups that this node makes.
    pub backup_store: Option<muster_backup::Location>,
    /// Channel for orders to restart; `None` if the host cannot restart itself.
    pub restarts: Option<mpsc::Sender<(RestartOrder, oneshot::Sender<RestartAnswer>)>>,
    /// Largest archive that this node writes.
    pub archive_bytes_max: u64,
    /// Maximum total size of the blobs on this node.
    pub blobs_bytes_max: u64,
    /// Interval between checks for missing and unneeded blobs.
    pub blobs_tended: Duration,
    /// Time that an unreferenced blob is kept after it was last uploaded or requested.
    pub blobs_kept: Duration,
    /// Source of the memory and disk values of this process.
    pub gauges: Arc<dyn HostGauges>,
    /// Workers keep outputs in their own data directories, and the coordinator requests them. Otherwise this process
    /// hosts the only worker, and both share one data directory.
    pub remote_outputs: bool,
}

impl Config {
    /// Returns the default settings for a data directory. Requires an async runtime.
    pub fn new(data: DataDir, cluster: impl Into<String>) -> Self {
        Self {
            data,
            cluster: cluster.into(),
            lease_ttl: Duration::from_millis(LEASE_TTL_MS),
            heartbeat: Duration::from_millis(HEARTBEAT_MS),
            reconnect_grace: Duration::from_millis(RECONNECT_GRACE_MS),
            watch_stall: Duration::from_millis(WATCH_STALL_MS_MAX),
            disk: Arc::new(RealDisk),
            clock: Arc::new(SystemClock::new()),
            channels: None,
            guard: None,
            site: None,
            leader_site: None,
            allowed_hosts: Vec::new(),
            tls: None,
            secrets_key: None,
            audit: None,
            backup_store: None,
            restarts: None,
            archive_bytes_max: ARCHIVE_BYTES_MAX as u64,
            blobs_bytes_max: BLOBS_BYTES_MAX,
            blobs_tended: Duration::from_millis(BLOBS_TENDED_MS),
            blobs_kept: Duration::from_millis(BLOBS_KEPT_MS),
            gauges: Arc::new(ProcessGauges::new(None, None)),
            remote_outputs: false,
        }
    }

    /// Sets the lifetime of a lease. A shorter one also shortens the heartbeat and the reconnect grace. A longer one
    /// leaves them at their defaults.
    pub fn set_lease_ttl(&mut self, lease_ttl: Duration) {
        let part = |whole_ms: u64| {
            let share = lease_ttl.as_millis() * u128::from(whole_ms) / u128::from(LEASE_TTL_MS);
            Duration::from_millis(u64::try_from(share).unwrap_or(u64::MAX).min(whole_ms))
        };
        self.lease_ttl = lease_ttl;
        (self.heartbeat, self.reconnect_grace) = (part(HEARTBEAT_MS), part(RECONNECT_GRACE_MS));
    }

    /// Returns the time between two ticks of the silence counter.
    pub(crate) fn tick(&self) -> Duration {
        (self.heartbeat / TICKS_PER_HEARTBEAT).max(Duration::from_millis(1))
    }

    /// Returns the times that decide when a worker is given up.
    pub fn timing(&self) -> Timing {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Timing {
            heartbeat_ms: ms(self.heartbeat),
            lease_ttl_ms: ms(self.lease_ttl),
            reconnect_grace_ms: ms(self.reconnect_grace),
        }
    }
}

/// Interface to the host's knowledge of worker processes on its own machine. Called from several threads.
pub trait LocalRecovery: Send + Sync + 'static {
    /// Returns true if the process has certainly exited: it ended, or its machine was restarted. `false` for other
    /// machines.
    fn is_gone(&self, process: &ProcessIdentity) -> bool;

    /// Returns reports of attempts that ended while no process could receive them. They come from the spool of a
    /// session whose process has exited. Waits until everything that the session started has ended. Blocks.
    ///
    /// # Errors
    /// A sentence for users that names the file.
    fn spooled(&self, session: u64, process: &ProcessIdentity) -> Result<Vec<AttemptReport>, String>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn short_ttl_shortens_heartbeats() {
        let mut config = Config::new(DataDir::new("/nowhere"), "test");
        config.set_lease_ttl(Duration::from_secs(3));
        assert_eq!((config.heartbeat, config.reconnect_grace), (Duration::from_millis(200), Duration::from_secs(1)));
        config.set_lease_ttl(Duration::from_secs(60));
        assert_eq!((config.heartbeat, config.reconnect_grace), (Duration::from_secs(1), Duration::from_secs(5)));
    }
}
