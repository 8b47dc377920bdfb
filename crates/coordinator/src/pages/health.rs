//! Checks whether this node is alive and ready. A state that cannot be determined counts as unhealthy.

use std::time::Duration;

use crate::limits::READY_MS_MAX;
use crate::shared::Shared;

/// Checks that the main loop runs. It runs many times a second, even without work. If it is stuck, only a new process
/// helps.
pub(super) fn lives(shared: &Shared) -> Result<String, String> {
    shared.check_alive()?;
    Ok("the main loop is running".into())
}

/// Checks that this node belongs to a cluster, knows the leader, and has applied everything that was acknowledged
/// before the request.
pub(super) async fn is_ready(shared: &Shared) -> Result<String, String> {
    lives(shared)?;
    let waiting = shared.consensus.status().waiting;
    if !waiting.is_empty() {
        return Err(format!("this node waits for its cluster: {waiting}"));
    }
    if !shared.leads() {
        return Err("this node knows no leader".into());
    }
    let limit = Duration::from_millis(READY_MS_MAX);
    match tokio::time::timeout(limit, shared.consensus.fresh()).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => return Err(why),
        Err(_) => return Err(format!("cannot find out within {READY_MS_MAX} ms whether this node is behind")),
    }
    let leadership = shared.leadership().borrow().clone();
    let (node, term) = (&shared.node, leadership.term);
    Ok(match leadership.leader.filter(|leader| leader.name != *node) {
        Some(leader) => format!("{node} follows {} in term {term} and is up to date", leader.name),
        None => format!("{node} leads in term {term}"),
    })
}
