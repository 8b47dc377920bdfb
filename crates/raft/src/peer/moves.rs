//! Handles members that returned with other addresses, for example after a restart of all machines. Nodes find them at
//! the addresses in `--peers`, and the leader records the new addresses. Connections to all members are opened before
//! they are needed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;

use super::local_node::LocalNode;
use super::messages::{Welcome, cluster_of};
use crate::limits::LEADERLESS_MS;
use crate::state_machine::Raft;
use crate::type_config::RaftNode;

fn nodes_of(raft: &Raft) -> BTreeMap<u64, RaftNode> {
    let metrics = raft.metrics();
    let now = metrics.borrow_watched();
    now.membership_config.membership().nodes().map(|(id, node)| (*id, node.clone())).collect()
}

/// Prepares connections to all members, so that a candidate in an election need not dial first.
pub(super) fn warm(me: &Arc<LocalNode>, raft: &Raft) {
    let own = me.incarnation;
    for (id, node) in nodes_of(raft).into_iter().filter(|(id, _)| *id != own) {
        let address = me.address_of(id, &node.address);
        me.warm(id, &address);
    }
}

/// Records that a member answered at one of the addresses that this node was given.
pub(super) fn note(me: &LocalNode, raft: &Raft, welcome: &Welcome, at: &str) {
    let known = nodes_of(raft).remove(&welcome.incarnation);
    let is_ours = cluster_of(&welcome.cluster) == me.identity().cluster;
    if let Some(known) = known.filter(|known| is_ours && known.address != at) {
        me.note_moved(welcome.incarnation, &known.address, at);
    }
}

/// Returns true if a leader has not heard from some member for long. Also true if the cluster knows the leader at
/// another address than its own.
pub(super) fn are_due(me: &LocalNode, raft: &Raft, address: &str) -> bool {
    let metrics = raft.metrics();
    let now = metrics.borrow_watched();
    let own = me.incarnation;
    let recent = |id: &u64| {
        let heard = now.heartbeat.as_ref().and_then(|all| all.get(id)).and_then(|at| at.as_ref());
        heard.is_some_and(|at| at.ago() < Duration::from_millis(LEADERLESS_MS))
    };
    let mut nodes = now.membership_config.membership().nodes();
    nodes.any(|(id, node)| if *id == own { node.address != address } else { !recent(id) })
}

/// Makes the leader record the current addresses of the members.
pub(super) async fn write(me: &Arc<LocalNode>, raft: &Raft, address: &str) {
    let own = me.incarnation;
    let moved = nodes_of(raft).into_iter().filter_map(|(id, node)| {
        let now = if id == own { address.to_owned() } else { me.address_of(id, &node.address) };
        (now != node.address).then_some((id, RaftNode { address: now, ..node }))
    });
    let moved: BTreeMap<u64, RaftNode> = moved.collect();
    if moved.is_empty() {
        return;
    }
    let names: Vec<_> = moved.values().map(|node| format!("{} at {}", node.name, node.address)).collect();
    match raft.change_membership(ChangeMembers::SetNodes(moved), false).await {
        Ok(_) => tracing::info!(members = names.join(", "), "updated the addresses of moved members"),
        // The leader tries again while it does not hear from some member.
        Err(error) => tracing::debug!(%error, "cannot update the addresses of moved members"),
    }
}
