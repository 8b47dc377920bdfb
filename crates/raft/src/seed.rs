//! Writes the store of the only node of a new cluster, from a state that comes from elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use muster_core::State;

use crate::disk::Disk;
use crate::error::StartError;
use crate::handle::NodeAddress;
use crate::identity::Identity;
use crate::layout::Layout;
use crate::snapshot_store::SnapshotStore;
use crate::type_config::{LogId, Membership, RaftNode, StoredMembership, Vote};
use crate::vote_file::VoteFile;

/// Fills a new directory. The node gets a new incarnation and the cluster a new id. The log continues after the last
/// entry of the state.
///
/// # Errors
/// Fails if the name is invalid, or the directory cannot be written.
pub fn seed(raft_dir: &Path, disk: &Arc<dyn Disk>, node: NodeAddress, state: &State) -> Result<(), StartError> {
    let (layout, at) = (Layout::new(raft_dir), state.applied());
    disk.create_dir_all(&layout.log())?;
    disk.create_dir_all(&layout.snapshots())?;
    let identity = Identity::mint(disk.as_ref(), &layout.identity(), &node.name)?.with_new_cluster()?;
    identity.store(disk.as_ref(), &layout.identity())?;
    // The term of a new leader must be higher than that of all earlier entries.
    let votes = VoteFile::open(Arc::clone(disk), layout.votes(), identity.incarnation, true, None)?;
    votes.save(&Vote::new(at.term, identity.incarnation))?;
    let own = RaftNode { name: node.name, address: node.address };
    let voters = vec![BTreeSet::from([identity.incarnation])];
    let membership = Membership::new(voters, BTreeMap::from([(identity.incarnation, own)]));
    let membership = membership.map_err(|error| StartError::Identity(error.to_string()))?;
    let (snapshots, _) = SnapshotStore::open(Arc::clone(disk), &layout.snapshots(), None)?;
    let last = LogId::new_term_index(at.term, at.index);
    snapshots.write(&last, &StoredMembership::new(Some(last), membership), state.format(), state.snapshot_records())?;
    Ok(disk.fsync_dir(raft_dir)?)
}
