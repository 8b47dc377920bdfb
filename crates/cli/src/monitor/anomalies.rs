//! Finds problems of coordinators that answer. Pure.

use muster_proto::v1::StatusReply;
use muster_raft::limits::LEADERLESS_MS;

use super::finding::{Finding, Problem, Severity};
use super::observation::{Observation, Standing};
use crate::limits::{MONITOR_CLOCK_SKEW_MS_MAX, MONITOR_OPEN_FILES_PERCENT};

pub(super) fn findings(seen: &Observation) -> Vec<Finding> {
    let compared = two_leaders(seen).into_iter().chain(cut_off(seen)).chain(clocks(seen)).chain(backup(seen));
    compared.chain(seen.answers().flat_map(|(node, answer)| files(&node.name, &answer.status))).collect()
}

fn two_leaders(seen: &Observation) -> Option<Finding> {
    let (term, [one, other]) = seen.two_leaders()?;
    let what = format!("two coordinators lead in term {term}");
    let evidence = format!("{} at {}, and {} at {}", one.name, one.address, other.name, other.address);
    Some(Finding::new(Severity::Critical, Problem::TwoLeaders, "", &what, &evidence))
}

/// Returns what a node reports about its files: damaged ones, and too many open ones.
fn files(name: &str, status: &StatusReply) -> impl Iterator<Item = Finding> {
    let warn = |problem, what: &str, evidence: String| {
        Finding::new(Severity::Warning, problem, name, &format!("{name} {what}"), &evidence)
    };
    let damaged = |problem, what, paths: &[String]| {
        (!paths.is_empty()).then(|| warn(problem, what, format!("it works without it, and keeps {}", paths.join(", "))))
    };
    let (open, limit) = (status.open_files, status.open_files_limit);
    let descriptors = (open.saturating_mul(100).checked_div(limit) >= Some(MONITOR_OPEN_FILES_PERCENT)).then(|| {
        let evidence = format!("{open} of {limit} are in use, and clients get only half");
        warn(Problem::Descriptors, "is short of file descriptors", evidence)
    });
    let votes = damaged(Problem::CorruptVote, "has a corrupt vote", &status.damaged_votes);
    let snapshots = damaged(Problem::CorruptSnapshot, "has a corrupt snapshot", &status.damaged_snapshots);
    [votes, snapshots, descriptors].into_iter().flatten()
}

fn cut_off(seen: &Observation) -> impl Iterator<Item = Finding> {
    seen.members().iter().filter_map(|row| {
        let (leader, Standing::Answers(answer)) = (&seen.leader()?.nodes.node, seen.standing(row)) else { return None };
        let is_new = answer.status.wall_ms.saturating_sub(answer.status.started_ms) < LEADERLESS_MS;
        // A leader that was just elected has heard from no member yet, but these already follow it.
        let is_silent =
            if row.heard_ms == u64::MAX { answer.nodes.leader != *leader } else { row.heard_ms > LEADERLESS_MS };
        (row.name != *leader && is_silent && !is_new).then(|| {
            let what = format!("{} is cut off from the leader", row.name);
            let evidence = format!("it answers here, but {leader} does not hear from it");
            Finding::new(Severity::Warning, Problem::CutOff, &row.name, &what, &evidence)
        })
    })
}

fn clocks(seen: &Observation) -> Vec<Finding> {
    let times = seen.fellows().map(|(node, answer)| (answer.status.wall_ms, &node.name));
    let mut times: Vec<_> = times.filter(|(ms, _)| *ms > 0).collect();
    times.sort();
    let Some(&(median, reference)) = times.get(times.len() / 2) else { return Vec::new() };
    let finding = |(ms, name): (u64, &String)| {
        let side = if ms > median { "ahead of" } else { "behind" };
        let evidence = format!("{} s {side} {reference}", ms.abs_diff(median) / 1_000);
        Finding::new(Severity::Warning, Problem::ClockSkew, name, &format!("the clock of {name} differs"), &evidence)
    };
    times.into_iter().filter(|(ms, _)| ms.abs_diff(median) > MONITOR_CLOCK_SKEW_MS_MAX).map(finding).collect()
}

fn backup(seen: &Observation) -> Option<Finding> {
    let backups = seen.leader()?.status.backups.as_ref().filter(|backups| !backups.failure.is_empty())?;
    Some(Finding::new(Severity::Warning, Problem::Backup, "", "the last scheduled backup failed", &backups.failure))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{follower, foreign, leader, seen};

    #[test]
    fn other_terms_and_clusters_have_own_leaders() {
        let mut found = seen([leader("a", 3), leader("b", 3), follower("c", 3)]);
        assert!(two_leaders(&found).is_some());
        found.nodes[0].answer.as_mut().unwrap().status.term -= 1;
        assert_eq!(two_leaders(&found), None);
        assert_eq!(two_leaders(&seen([leader("a", 3), follower("b", 3), foreign("c")])), None);
    }
}
