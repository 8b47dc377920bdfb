//! Recovery after the majority of a cluster is lost permanently. The data of one node becomes the beginning of a new
//! cluster, in which it is the only voter.
//!
//! All entries in the node's log count, even if no majority had them. So acknowledged entries are kept if this node has
//! them. The node gets a new incarnation and the cluster a new id, so lost nodes cannot interfere if they return. Tasks
//! that workers had leased are leased again. The old directory is kept beside the new one.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_core::LogPosition;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{Command, Ledger, LogEntry, WorkerLost};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::disk::Disk;
use crate::error::StartError;
use crate::handle::NodeAddress;
use crate::identity::Identity;
use crate::layout::Layout;
use crate::machine::Replica;
use crate::offline;
use crate::seed::seed;
use crate::type_config::LogId;

/// Cluster information in the directory of a stopped node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The node.
    pub node: String,
    /// Position of the last entry in its log.
    pub last: LogPosition,
    /// The other members.
    pub others: Vec<NodeAddress>,
    /// Unix time at which the leader wrote the last entry, in milliseconds; `None` if only a snapshot holds it.
    pub written_ms: Option<u64>,
    /// Id of the newest run.
    pub newest_run: Option<String>,
    /// Ids and ledgers of the runs that have not ended.
    pub open_runs: Vec<(String, Ledger)>,
}

/// Reads the directory of a stopped node, without changes.
///
/// # Errors
/// Fails if the directory cannot be read or is damaged.
pub fn survey(raft_dir: &Path, disk: &dyn Disk) -> Result<Survey, StartError> {
    let identity = Identity::read(disk, &Layout::new(raft_dir).identity())?;
    let machine = offline::read_all(raft_dir, disk)?;
    let nodes = machine.membership.nodes().filter(|(id, _)| **id != identity.incarnation);
    let others = nodes.map(|(_, node)| NodeAddress { name: node.name.clone(), address: node.address.clone() });
    let last = machine.applied.as_ref().map(crate::type_config::position).unwrap_or_default();
    Ok(Survey {
        node: identity.node,
        last,
        others: others.collect(),
        written_ms: offline::last_written_ms(raft_dir, disk)?,
        newest_run: machine.state.runs().next_back().map(|run| run.id().to_owned()),
        open_runs: machine
            .state
            .runs()
            .filter(|run| !run.ended())
            .map(|run| (run.id().to_owned(), run.ledger()))
            .collect(),
    })
}

/// Converts the directory to that of the only node in a new cluster. Returns the path where the old directory is kept.
///
/// # Errors
/// Fails if the directory cannot be read or written. The old directory is then unchanged.
pub fn go_on_alone(raft_dir: &Path, disk: Arc<dyn Disk>, wall_ms: u64) -> Result<PathBuf, StartError> {
    let old = Identity::read(disk.as_ref(), &Layout::new(raft_dir).identity())?;
    let mut machine = offline::read_all(raft_dir, disk.as_ref())?;
    let last = machine.applied.ok_or_else(|| StartError::Identity(format!("{} has no log", raft_dir.display())))?;
    let term = last.committed_leader_id().term;
    let next = LogId::new_term_index(term, last.index() + 1);
    give_up_leases(&mut machine, &next, wall_ms);

    let [new_dir, kept] = ["new", &format!("before-{}", next.index())].map(|suffix| raft_dir.with_extension(suffix));
    if new_dir.exists() {
        // An interrupted attempt has left this directory.
        std::fs::remove_dir_all(&new_dir)?;
    }
    let own = machine.membership.nodes().find(|(id, _)| **id == old.incarnation);
    let address = own.map(|(_, node)| node.address.clone()).unwrap_or_default();
    seed(&new_dir, &disk, NodeAddress { name: old.node, address }, &machine.state)?;
    // The exchange is atomic, so the directory always exists.
    renameat_with(CWD, &new_dir, CWD, raft_dir, RenameFlags::EXCHANGE).map_err(io::Error::from)?;
    disk.rename(&new_dir, &kept)?;
    if let Some(parent) = raft_dir.parent() {
        disk.fsync_dir(parent)?;
    }
    Ok(kept)
}

/// Ends the sessions of all workers, because they belonged to the old cluster.
fn give_up_leases(machine: &mut Replica, at: &LogId, wall_ms: u64) {
    let lost = |session| {
        let reason = "the majority of its cluster was lost".to_owned();
        Command { kind: Some(Kind::WorkerLost(WorkerLost { session, reason, preempted: true, left: false })) }
    };
    let commands = machine.state.sessions().map(|session| lost(session.id())).collect();
    let entry = LogEntry { format: machine.state.format(), elapsed_us: 0, wall_ms, commands };
    machine.state.apply(crate::type_config::position(at), entry);
}
