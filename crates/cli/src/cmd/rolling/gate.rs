//! Waits until the cluster can spare a coordinator.

use std::time::Instant;

use muster_proto::v1::LoadLevel;

use super::rollout::{Rollout, stop};
use crate::exit_code::Failure;
use crate::limits::{ROLLING_POLL, ROLLING_STEADY};
use crate::monitor::finding::{Problem, Severity};
use crate::monitor::health::health;
use crate::monitor::observation::{Observation, Standing, is_heard};
use crate::monitor::observe::observe;

/// Returns an observation once `condition` and the health of all members have lasted for [`ROLLING_STEADY`].
pub(super) async fn healthy(
    rollout: &Rollout<'_>,
    condition: impl Fn(&Observation) -> Result<(), String>,
) -> Result<Observation, Failure> {
    let began = Instant::now();
    let (mut steady, mut told) = (None, false);
    loop {
        let seen = observe(&rollout.endpoints).await;
        let why = match complete(&seen).and_then(|last| condition(&seen).map(|()| last)) {
            Ok(last) => {
                let (since, goal) = *steady.get_or_insert_with(|| (Instant::now(), last));
                match (since.elapsed() >= ROLLING_STEADY).then(|| behind(&seen, goal)) {
                    Some(None) => return Ok(seen),
                    why => why.flatten(),
                }
            }
            Err(why) => {
                steady = None;
                Some(why)
            }
        };
        if let Some(why) = why {
            if began.elapsed() >= rollout.args.timeout {
                let waited = humantime::format_duration(rollout.args.timeout);
                return Err(stop(format!("not healthy after {waited}: {why}; see its log, and `muster monitor`")));
            }
            if began.elapsed() >= 2 * ROLLING_STEADY && !std::mem::replace(&mut told, true) {
                rollout.say("waiting", "", &why);
            }
        }
        tokio::time::sleep(ROLLING_POLL).await;
    }
}

/// Checks that all members answer, vote, and follow one leader. Returns the end of its log.
fn complete(seen: &Observation) -> Result<u64, String> {
    let health = health(seen);
    for finding in &health.findings {
        use Problem::{DataLost, Down, Learning, Unreachable};
        if finding.severity == Severity::Critical || matches!(finding.problem, Down | Unreachable | DataLost | Learning)
        {
            return Err(format!("{} ({})", finding.what, finding.evidence));
        }
    }
    let leader = &seen.leader().ok_or(health.summary)?.nodes;
    for row in seen.members() {
        match seen.standing(row) {
            Standing::Answers(answer) if answer.status.level() == LoadLevel::ReadOnly => {
                return Err(format!("{} is read-only ({})", row.name, answer.status.level_reason));
            }
            Standing::Answers(answer) if answer.nodes.leader == leader.node && (row.leader || is_heard(row)) => {}
            _ => return Err(format!("{} has no contact with the leader {}", row.name, leader.node)),
        }
    }
    Ok(leader.last_log_index)
}

fn behind(seen: &Observation, goal: u64) -> Option<String> {
    let (node, answer) = seen.fellows().find(|(_, answer)| answer.nodes.applied_index < goal)?;
    Some(format!("{} has applied entry {} of {goal}", node.name, answer.nodes.applied_index))
}
