//! Returns leadership to the preferred site.
//!
//! Elections ignore sites, so a preference never delays a failover. Only nodes outside their preferred site hand over,
//! and only to nodes inside theirs. So nodes whose settings disagree do not pass leadership back and forth.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use muster_proto::v1::{LoadLevel, NodesReply, NodesRequest};
use muster_raft::Member;

use crate::consensus::ClusterChange;
use crate::limits::{SITE_CALM_MS, SITE_CHECK_MS, SITE_CHECKS_MAX, SITE_CHECKS_MIN};
use crate::shared::Shared;
use crate::stubs::cluster_client::ClusterClient;

const CHECK_EVERY: Duration = Duration::from_millis(SITE_CHECK_MS);

/// Returns true if this node is in the preferred site and is fit for the work of a leader.
pub(crate) fn wants_to_lead(shared: &Shared) -> bool {
    let config = &shared.config;
    config.site.is_some()
        && config.site == config.leader_site
        && shared.admission.level() < LoadLevel::Overloaded
        && shared.read(|state| shared.encryption().check(state)).is_ok()
}

/// Runs until the coordinator ends.
pub(crate) async fn keep_preference(shared: Arc<Shared>) {
    let config = &shared.config;
    let Some(site) = config.leader_site.as_deref().filter(|_| config.site != config.leader_site) else { return };
    tokio::select! {
        _ = shared.ended() => {}
        () = hand_over_when_ready(&shared, site) => {}
    }
}

async fn hand_over_when_ready(shared: &Shared, site: &str) {
    let (mut probation, mut has_warned) = (Probation::default(), false);
    loop {
        let applied = shared.consensus.status().applied_index;
        tokio::time::sleep(CHECK_EVERY).await;
        let members = if shared.is_leading() { shared.consensus.members() } else { Vec::new() };
        let others = members.iter().filter(|member| member.voter && member.node.name != shared.node);
        let replies = join_all(others.map(|member| ask(shared, member))).await;
        let is_elsewhere = |reply: &Option<NodesReply>| reply.as_ref().is_some_and(|reply| reply.site != site);
        if !has_warned && !members.is_empty() && replies.iter().all(is_elsewhere) {
            tracing::warn!("--leader-site {site} has no effect: no voter was started with --site {site}");
            has_warned = true;
        }
        let ready = replies.into_iter().flatten().filter(|reply| reply.wants_to_lead && reply.applied_index >= applied);
        let Some(node) = probation.check(ready.map(|reply| reply.node), Instant::now()) else { continue };
        match shared.consensus.change(ClusterChange::Transfer { to: Some(node) }).await {
            Ok(done) => tracing::info!(done, "handed leadership to the preferred site"),
            Err(error) => tracing::warn!(%error, "cannot hand leadership to the preferred site"),
        }
    }
}

/// Returns `None` if the node does not answer in time. It then fails this check.
async fn ask(shared: &Shared, member: &Member) -> Option<NodesReply> {
    let channel = shared.pool.channel(shared.config.channels.as_ref(), &member.node.address).ok()?;
    let reply = tokio::time::timeout(CHECK_EVERY, ClusterClient::new(channel).nodes(NodesRequest::default())).await;
    Some(reply.ok()?.ok()?.into_inner())
}

/// Makes nodes wait for leadership, and longer each time: a node may fail only when it leads.
#[derive(Default)]
struct Probation {
    /// Number of checks in a row that each node has passed.
    passed: BTreeMap<String, u32>,
    /// Time of the last hand-over, and the number of checks that it needed.
    last: Option<(Instant, u32)>,
}

impl Probation {
    /// Records which nodes passed a check. Returns the node that should lead now, if any.
    fn check(&mut self, ready: impl Iterator<Item = String>, now: Instant) -> Option<String> {
        let before = std::mem::take(&mut self.passed);
        for node in ready {
            let count = before.get(&node).unwrap_or(&0) + 1;
            self.passed.insert(node, count);
        }
        let recent = self.last.filter(|(at, _)| now - *at < Duration::from_millis(SITE_CALM_MS));
        let needed = recent.map_or(SITE_CHECKS_MIN, |(_, needed)| (2 * needed).min(SITE_CHECKS_MAX));
        let node = self.passed.iter().find(|(_, count)| **count >= needed)?.0.clone();
        *self = Self { passed: BTreeMap::new(), last: Some((now, needed)) };
        Some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checks_needed(probation: &mut Probation, now: Instant) -> usize {
        (1..10_000).find(|_| probation.check(["a".to_owned()].into_iter(), now).is_some()).expect("a hand-over")
    }

    #[test]
    fn flapping_node_never_gets_the_lead() {
        let mut probation = Probation::default();
        for check in 0..100 {
            let ready = (check % SITE_CHECKS_MIN > 0).then(|| "a".to_owned());
            assert_eq!(probation.check(ready.into_iter(), Instant::now()), None);
        }
    }

    #[test]
    fn wait_doubles_until_a_calm_hour() {
        let (mut probation, now) = (Probation::default(), Instant::now());
        assert_eq!([(); 8].map(|()| checks_needed(&mut probation, now)), [10, 20, 40, 80, 160, 320, 640, 640]);
        assert_eq!(checks_needed(&mut probation, now + Duration::from_millis(SITE_CALM_MS)), 10);
    }
}
