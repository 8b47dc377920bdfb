//! Ends the [vote guard](super::vote_guard) of a node whose log was cut, as soon as that is safe.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::handshake;
use super::local_node::LocalNode;
use super::messages::{Purpose, log_id};
use super::vote_guard::last_of;
use crate::blocking::blocking;
use crate::failure::Failure;
use crate::limits::FORMATION_POLL_MS;
use crate::state_machine::Raft;
use crate::type_config::LogId;
use crate::vote_guard_file::VoteGuardFile;

/// Waits until this node has caught up, or until no voter has a longer log. Then records on disk that the node votes
/// again, and lets it vote.
pub(crate) async fn watch(me: Arc<LocalNode>, raft: Raft, file: VoteGuardFile, failure: Failure) {
    tokio::select! {
        () = me.vote_guard.caught_up.notified() => {
            tracing::info!("this node has caught up with the leader: it votes again");
        }
        () = has_the_longest(&me, &raft) => {
            tracing::warn!("all voters answer and none has a longer log: this node votes again");
        }
    }
    if let Err(error) = blocking(move || file.end()).await.flatten() {
        failure.record(error);
        return;
    }
    me.vote_guard.holds_back.store(false, Ordering::SeqCst);
    raft.runtime_config().elect(true);
}

/// Asks the other voters until all answer and none has a longer log.
async fn has_the_longest(me: &LocalNode, raft: &Raft) {
    loop {
        let longest = longest_of_all(me, raft).await;
        *me.vote_guard.longest.lock() = longest.map(|longest| (longest, Instant::now()));
        let own = last_of(raft);
        if longest.is_some_and(|longest| own >= longest) && own.is_some() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(FORMATION_POLL_MS)).await;
    }
}

/// Returns the last entry of the longest log of the other voters; `None` unless all answer.
async fn longest_of_all(me: &LocalNode, raft: &Raft) -> Option<Option<LogId>> {
    let membership = raft.metrics().borrow_watched().membership_config.clone();
    let own = *raft.node_id();
    let others = membership.membership().voter_ids().filter(|id| *id != own);
    let asked = others.map(|id| {
        let address = membership.membership().get_node(&id).map(|node| node.address.clone()).unwrap_or_default();
        async move {
            let (_, welcome) = handshake::connect(me, &address, id, Purpose::Ask).await.ok()?;
            (welcome.incarnation == id).then(|| log_id(welcome.last.as_ref()))
        }
    });
    let answers = futures::future::join_all(asked).await;
    let mut longest = last_of(raft);
    for answer in answers {
        longest = longest.max(answer?);
    }
    Some(longest)
}
