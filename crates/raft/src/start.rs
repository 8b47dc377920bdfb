//! Starts a node in this order: identity, log, snapshot, consensus.
//!
//! [`start`] is for a node that runs alone. An empty directory initialises itself, and the election starts at once,
//! because no other node could win it. The handle is returned when the node leads and has applied everything. Every
//! start is a new term, so a term identifies one run of one process. [`start_member`] is for a node of a cluster. It
//! returns the handle at once, because the other nodes must reach this one before there can be a leader.

use crate::close_log::close;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Config, ServerState, SnapshotPolicy};
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::blocking::blocking;
use crate::disk::{Disk, RealDisk};
use crate::error::{ReadError, StartError};
use crate::failure::Failure;
use crate::handle::{Parts, RaftHandle};
use crate::identity::Identity;
use crate::layout::Layout;
use crate::limits;
use crate::log_store::LogStore;
use crate::peer::bootstrap::{self, Formation, PeerAddress};
use crate::peer::client::Peers;
use crate::peer::local_node::LocalNode;
use crate::peer::{Dial, NoPeers, catch_up};
use crate::snapshot_store::SnapshotStore;
use crate::state_machine::{Raft, Shared, StateMachine};
use crate::type_config::RaftNode;
use crate::vote_file::VoteFile;
use crate::vote_guard_file::VoteGuardFile;
use crate::wal::{RaftLogWal, Wal};
use crate::wal_scan;

/// Options for starting a node.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// Directory of the consensus store. Created if it does not exist.
    pub data_dir: PathBuf,
    /// Name of the node. It must be the same at every start.
    pub node: String,
    /// A snapshot is taken after this many entries...
    pub snapshot_every_entries: u64,
    /// ...or after this many bytes of entries, whichever comes first. If the last snapshot was larger, its size counts
    /// instead.
    pub snapshot_every_bytes: u64,
    /// Disk for snapshots and the identity. The log is always in files of `data_dir`.
    pub disk: Arc<dyn Disk>,
    /// Address where other nodes reach this node, as `host:port`; empty for a node that runs alone.
    pub address: String,
    /// The other nodes of a cluster that is to be formed or found.
    pub peers: Vec<PeerAddress>,
    /// Connector that opens streams to the peers.
    pub dial: Arc<dyn Dial>,
    /// Times after which a leader counts as lost.
    pub timing: Timing,
    /// True if the node starts often and may end at once. Its log has small files, and is purged without pauses.
    pub short_lived: bool,
}

/// Times after which a leader counts as lost. A follower stands for election when it has not heard from the leader for
/// the longest election timeout plus a random one. During the first part no other node can be elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Time between two heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// Shortest election timeout, in milliseconds.
    pub election_ms_min: u64,
    /// Longest election timeout, in milliseconds.
    pub election_ms_max: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_ms: limits::HEARTBEAT_MS,
            election_ms_min: limits::ELECTION_MS_MIN,
            election_ms_max: limits::ELECTION_MS_MAX,
        }
    }
}

impl RaftOptions {
    /// Returns options with the defaults of [`crate::limits`].
    pub fn new(data_dir: impl Into<PathBuf>, node: impl Into<String>, disk: Arc<dyn Disk>) -> Self {
        Self {
            data_dir: data_dir.into(),
            node: node.into(),
            snapshot_every_entries: limits::SNAPSHOT_EVERY_ENTRIES,
            snapshot_every_bytes: limits::SNAPSHOT_EVERY_BYTES,
            disk,
            address: String::new(),
            peers: Vec::new(),
            dial: Arc::new(NoPeers),
            timing: Timing::default(),
            short_lived: false,
        }
    }
}

/// Starts a node that runs alone. Returns when it leads and its state holds everything that was ever acknowledged.
pub async fn start(options: RaftOptions) -> Result<RaftHandle, StartError> {
    let opened = open_beside(&options, Role::Alone).await?;
    start_with(options, opened, Role::Alone).await
}

/// Starts a node of a cluster and returns at once. The node takes part as soon as its host passes connections of other
/// nodes to [`RaftHandle::serve_peer`]. [`RaftHandle::bootstrap`] reports the progress of finding the cluster.
pub async fn start_member(options: RaftOptions) -> Result<RaftHandle, StartError> {
    let opened = open_beside(&options, Role::Member).await?;
    start_with(options, opened, Role::Member).await
}

async fn open_beside(options: &RaftOptions, role: Role) -> Result<Opened, StartError> {
    let opening = options.clone();
    blocking(move || open(&opening, role)).await?
}

/// Role in which a node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The node is the only voter.
    Alone,
    /// There are other nodes, or will be.
    Member,
}

/// Opened files of a node, with their content.
pub(crate) struct Opened {
    pub(crate) identity: Identity,
    pub(crate) wal: Arc<dyn Wal>,
    pub(crate) votes: VoteFile,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) machine: crate::machine::Replica,
    pub(crate) torn_bytes: u64,
    /// True if something was cut off the log, now or earlier, and the node has not caught up since.
    pub(crate) holds_back: bool,
    pub(crate) restraint: VoteGuardFile,
}

/// Opens all files in a directory. Blocks until they are read.
pub(crate) fn open(options: &RaftOptions, role: Role) -> Result<Opened, StartError> {
    let layout = Layout::new(&options.data_dir);
    let disk = options.disk.as_ref();
    make_directories(disk, &layout)?;
    let has_log = RealDisk.list(&layout.log())?.iter().any(|file| wal_scan::file_offset(&file.name).is_some());
    let identity = Identity::load_or_mint(disk, &layout.identity(), &options.node, has_log)?;
    let is_member = role == Role::Member;
    let restraint = VoteGuardFile::before_opening(options.disk.clone(), layout.restraint(), is_member, has_log)?;
    let wal = open_wal(disk, &layout, options.short_lived)?;
    let torn_bytes = wal.torn_bytes();
    let holds_back = restraint.after_opening(torn_bytes > 0)?;
    let logged = wal.pointers()?;
    let votes = VoteFile::open(options.disk.clone(), layout.votes(), identity.incarnation, is_member, logged.vote)?;
    let purged = logged.purged.map(|id| id.index());
    let (snapshots, machine) = SnapshotStore::open(options.disk.clone(), &layout.snapshots(), purged)?;
    Ok(Opened { identity, wal: Arc::new(wal), votes, snapshots, machine, torn_bytes, holds_back, restraint })
}

/// Creates missing directories durably. The log is always on the real disk.
fn make_directories(disk: &dyn Disk, layout: &Layout) -> io::Result<()> {
    let places: [(&dyn Disk, PathBuf); 2] = [(&RealDisk, layout.log()), (disk, layout.snapshots())];
    for (disk, dir) in places {
        match disk.list(&dir) {
            Ok(_) => continue,
            Err(error) if error.kind() == io::ErrorKind::NotFound => disk.create_dir_all(&dir)?,
            Err(error) => return Err(error),
        }
        disk.fsync_dir(layout.root())?;
        if let Some(parent) = layout.root().parent().filter(|parent| !parent.as_os_str().is_empty()) {
            disk.fsync_dir(parent)?;
        }
    }
    Ok(())
}

fn open_wal(disk: &dyn Disk, layout: &Layout, short_lived: bool) -> Result<RaftLogWal, StartError> {
    let file_bytes = if short_lived { limits::SHORT_LOG_FILE_BYTES_MAX } else { limits::LOG_FILE_BYTES_MAX };
    let dir = layout.log();
    let error = match RaftLogWal::open_with(&dir, file_bytes) {
        Ok(wal) => return Ok(wal),
        Err(error) => error,
    };
    match error.kind() {
        io::ErrorKind::WouldBlock => Err(StartError::Locked(dir)),
        io::ErrorKind::StorageFull => Err(StartError::Io(io::Error::new(
            error.kind(),
            format!("cannot open the log in {}: {}", dir.display(), crate::log_store::explain(&error)),
        ))),
        _ => {
            // The scan reports which file is damaged and where. If it finds nothing, the original error is returned.
            wal_scan::scan(disk, &dir)?;
            let text = format!("cannot open the log in {}: {error}", dir.display());
            Err(ReadError::Io(io::Error::new(error.kind(), text)).into())
        }
    }
}

/// Starts consensus with the opened files.
pub(crate) async fn start_with(options: RaftOptions, opened: Opened, role: Role) -> Result<RaftHandle, StartError> {
    let failure = Failure::new();
    let Opened { identity, wal, votes, snapshots, machine, torn_bytes, holds_back, restraint } = opened;
    let shared = Arc::new(Shared::new(machine, snapshots, failure.clone(), options.snapshot_every_bytes));
    let config = Arc::new(config(&options, !holds_back && role != Role::Alone)?);
    let nodes_expected = u32::try_from(options.peers.len() + 1).unwrap_or(u32::MAX);
    let path = Layout::new(&options.data_dir).identity();
    let incarnation = identity.incarnation;
    let election = Duration::from_millis(options.timing.election_ms_max);
    let heartbeat = Duration::from_millis(options.timing.heartbeat_ms);
    let (disk, dial) = (options.disk.clone(), options.dial.clone());
    let me = Arc::new(LocalNode::new(identity, disk, path, nodes_expected, dial, election, heartbeat));
    let log = LogStore::new(wal.clone(), votes, failure.clone(), me.unflushed.clone());
    let raft = Raft::new(incarnation, config, Peers(me.clone()), log, StateMachine(shared.clone())).await;
    let started = async {
        let raft = raft.map_err(|error| stopped(&failure, error))?;
        me.set_raft(&raft);
        let ready = async {
            if role == Role::Alone {
                lead(&raft, &me, &options.address, &failure).await?;
                // Any earlier, and the library would have held an election of its own, with another fsync.
                raft.runtime_config().elect(true);
            }
            if holds_back { hold_back(&raft, &me, &failure, restraint).await } else { Ok(None) }
        };
        let ready = ready.await;
        if ready.is_err() {
            // Report the error above, not this one.
            let _ = raft.shutdown().await;
        }
        ready.map(|catching_up| (raft, catching_up))
    };
    match started.await {
        Ok((raft, catching_up)) => {
            let (formation, forming) = form(&raft, &me, &options, role);
            let warming =
                (role == Role::Member).then(|| tokio::spawn(me.clone().keep_warm(raft.clone())).abort_handle());
            let tasks = catching_up.into_iter().chain(forming).chain(warming).collect();
            let purge_parts = if options.short_lived { 1 } else { limits::PURGE_PARTS };
            Ok(RaftHandle::new(Parts { raft, me, shared, wal, failure, torn_bytes, purge_parts, formation, tasks }))
        }
        Err(error) => {
            if let Err(also) = close(wal).await {
                tracing::warn!("after a failed start: {also}");
            }
            Err(error)
        }
    }
}

/// Handles a log that was cut off. If there are other voters, this node does not vote before it has caught up.
async fn hold_back(
    raft: &Raft,
    me: &Arc<LocalNode>,
    failure: &Failure,
    file: VoteGuardFile,
) -> Result<Option<AbortHandle>, StartError> {
    let own = *raft.node_id();
    let alone = raft.with_raft_state(move |state| state.membership_state.effective().voter_ids().eq([own])).await;
    if alone.map_err(|error| stopped(failure, error))? {
        blocking(move || file.end()).await??;
        raft.runtime_config().elect(true);
        return Ok(None);
    }
    tracing::warn!("the end of the log was cut off: this node does not vote until it has caught up");
    me.vote_guard.begin();
    let catching_up = catch_up::watch(me.clone(), raft.clone(), file, failure.clone());
    Ok(Some(tokio::spawn(catching_up).abort_handle()))
}

/// Starts the search for the cluster in the background.
fn form(
    raft: &Raft,
    me: &Arc<LocalNode>,
    options: &RaftOptions,
    role: Role,
) -> (watch::Receiver<Formation>, Option<AbortHandle>) {
    if role == Role::Alone {
        return (watch::channel(Formation::Member).1, None);
    }
    let (told, formation) = watch::channel(Formation::Waiting("the other nodes were not asked yet".into()));
    let (me, raft, address, peers) = (me.clone(), raft.clone(), options.address.clone(), options.peers.clone());
    (formation, Some(tokio::spawn(bootstrap::find(me, raft, address, peers, told)).abort_handle()))
}

/// Returns the recorded cause of the end, or the library's error if none is recorded.
fn stopped(failure: &Failure, error: impl std::fmt::Display) -> StartError {
    match failure.get() {
        Some(cause) => StartError::Storage(cause),
        None => StartError::Consensus(error.to_string()),
    }
}

async fn lead(raft: &Raft, me: &Arc<LocalNode>, address: &str, failure: &Failure) -> Result<(), StartError> {
    let founder = me.clone();
    blocking(move || founder.found_cluster()).await??;
    let identity = me.identity();
    let id = identity.incarnation;
    if !raft.is_initialized().await.map_err(|error| stopped(failure, error))? {
        let node = RaftNode { name: identity.node.clone(), address: address.to_owned() };
        raft.initialize(BTreeMap::from([(id, node)])).await.map_err(|error| stopped(failure, error))?;
    }
    let voters = raft.with_raft_state(|state| state.membership_state.effective().voter_ids().collect::<Vec<_>>()).await;
    let voters = voters.map_err(|error| stopped(failure, error))?;
    if !voters.contains(&id) {
        return Err(StartError::Identity(format!(
            "node {} (incarnation {id:016x}) is not a voter of the cluster whose log lies here: \
             identity.json and the log are from different nodes",
            identity.node
        )));
    }
    if voters.len() > 1 {
        return Err(StartError::Identity(format!(
            "the data here belongs to node {} of a cluster of {} coordinators: start it with --enable-redundancy \
             and --peers",
            identity.node,
            voters.len()
        )));
    }
    raft.trigger().elect(false).await.map_err(|error| stopped(failure, error))?;

    let mut metrics = raft.metrics();
    loop {
        {
            let now = metrics.borrow_watched();
            if let Err(error) = &now.running_state {
                return Err(stopped(failure, error));
            }
            let term_applied = now.last_applied.as_ref().map(|id| id.committed_leader_id().term);
            // The node leads and has applied the first entry of this term, and so everything before it.
            if now.state == ServerState::Leader && term_applied == Some(now.current_term) {
                return Ok(());
            }
        }
        metrics.changed().await.map_err(|_| stopped(failure, "it stopped without giving a reason"))?;
    }
}

/// Returns the library's configuration. `elect`: whether the node may stand for election from the beginning.
fn config(options: &RaftOptions, elect: bool) -> Result<Config, StartError> {
    let config = Config {
        cluster_name: "muster".into(),
        heartbeat_interval: options.timing.heartbeat_ms,
        election_timeout_min: options.timing.election_ms_min,
        election_timeout_max: options.timing.election_ms_max,
        install_snapshot_timeout: limits::SNAPSHOT_TRANSFER_MS_MAX,
        max_payload_entries: limits::REPLICATION_ENTRIES_MAX,
        replication_lag_threshold: limits::REPLICATION_LAG_ENTRIES_MAX,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_every_entries),
        // The handle purges the log, up to the older of the two kept snapshots.
        max_in_snapshot_log_to_keep: u64::MAX,
        api_channel_size: Some(limits::PROPOSALS_QUEUED_MAX),
        enable_pre_vote: Some(true),
        enable_elect: elect,
        // A node without an address never has peers, so it needs no timer for heartbeats.
        enable_tick: !options.address.is_empty() || !options.peers.is_empty(),
        // A follower's log may have become shorter. Such a node does not vote before it has caught up
        // (`peer::vote_guard`).
        allow_log_reversion: Some(true),
        backoff: Some(limits::RECONNECT_BACKOFF.into()),
        // Each start is a new term, so that soft state of the previous process is not mistaken for that of this one.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map_err(|error| StartError::Consensus(error.to_string()))
}
