//! Derives the problems of a cluster from an observation, each with its evidence. Pure.

use crate::monitor::finding::{Finding, Problem, Severity};
use std::collections::BTreeMap;
use std::time::Duration;

use muster_proto::v1::{LoadLevel, NodeRow};
use muster_raft::limits::CATCH_UP_ENTRIES_MAX;

use super::observation::{Answer, Node, Observation, Silence, Standing, is_heard};
use super::{anomalies, work};
use crate::cmd::status::certificate;
use crate::report::duration;

/// Returns all problems, the worst first.
pub(crate) fn findings(seen: &Observation) -> Vec<Finding> {
    let mut found: Vec<Finding> = seen.members().iter().filter_map(|row| member(seen, row)).collect();
    found.extend(seen.nodes.iter().filter_map(|node| stranger(seen, node)));
    found.extend(seen.answers().filter_map(|(node, answer)| strained(seen, node, answer)));
    found.extend(seen.answers().filter_map(|(node, answer)| {
        let left = certificate(&answer.status)?;
        Some(Finding::new(Severity::Warning, Problem::Certificate, &node.name, &left, "reported by the node itself"))
    }));
    found.extend(differing(seen));
    found.extend(version(seen));
    found.extend(anomalies::findings(seen));
    found.extend(work::findings(seen));
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    found
}

/// Returns the finding about a member; `None` if the member is fine.
fn member(seen: &Observation, row: &NodeRow) -> Option<Finding> {
    let (name, address) = (&row.name, &row.address);
    let warn =
        |problem, what: String, evidence: &str| Some(Finding::new(Severity::Warning, problem, name, &what, evidence));
    match seen.standing(row) {
        Standing::Answers(answer) => {
            let last = seen.leader().map_or(0, |leader| leader.nodes.last_log_index);
            let behind = last.saturating_sub(answer.nodes.applied_index);
            if !row.voter {
                let evidence = format!("it has applied entry {} of {last}", answer.nodes.applied_index);
                return warn(Problem::Learning, format!("{name} is learning, and does not vote yet"), &evidence);
            }
            let evidence = format!("it has applied entry {}, the leader has {last}", answer.nodes.applied_index);
            let what = format!("{name} is {behind} entries behind");
            (behind > CATCH_UP_ENTRIES_MAX).then(|| warn(Problem::Behind, what, &evidence)).flatten()
        }
        Standing::Silent(Silence { refused: true, .. }) => {
            let evidence = format!("nothing listens on {address}{}", heard(row));
            warn(Problem::Down, format!("{name} is down"), &evidence)
        }
        Standing::Silent(silence) => {
            let cause = match seen.leader() {
                None => "",
                Some(_) if is_heard(row) => "; it may be unreachable only from here, or out of file descriptors",
                Some(_) => "; it hangs, or its machine is off or cut off",
            };
            let evidence = format!("{}{}{cause}", silence.why, heard(row));
            warn(Problem::Unreachable, format!("{name} could not be checked"), &evidence)
        }
        Standing::Replaced(node, answer) => {
            let evidence = format!(
                "the cluster expects incarnation {}, but {} has {}, which belongs to no cluster",
                row.incarnation, node.address, answer.nodes.incarnation
            );
            let what = format!("{name} has lost its data, and waits to rejoin with new data");
            warn(Problem::DataLost, what, &evidence)
        }
        // The finding about the other node covers this case.
        Standing::Gone if seen.answers().any(|(node, other)| node.address == *address && seen.is_foreign(other)) => {
            None
        }
        Standing::Gone => {
            let evidence = format!("another node answers at {address}");
            warn(Problem::Unreachable, format!("{name} could not be checked"), &evidence)
        }
    }
}

fn heard(row: &NodeRow) -> String {
    match heard_ms(row) {
        Some(ms) => format!("; the leader heard from it {} ago", show_ms(ms)),
        None => String::new(),
    }
}

/// Returns the time since the leader last heard from a member, in milliseconds; `None` if unknown.
pub(super) fn heard_ms(row: &NodeRow) -> Option<u64> {
    (row.known && row.heard_ms < u64::MAX).then_some(row.heard_ms)
}

/// Formats a time: short times in milliseconds, others in seconds.
pub(super) fn show_ms(ms: u64) -> String {
    if ms < 1_000 { format!("{ms} ms") } else { duration::show_coarse(Duration::from_millis(ms)) }
}

/// Returns a finding about a node that is not a member.
fn stranger(seen: &Observation, node: &Node) -> Option<Finding> {
    let name = if node.name.is_empty() { &node.address } else { &node.name };
    let warn =
        |problem, what: String, evidence: &str| Some(Finding::new(Severity::Warning, problem, name, &what, evidence));
    match &node.answer {
        Ok(answer) if seen.is_foreign(answer) => {
            let evidence = format!(
                "its cluster is {}, that of the other coordinators is {}",
                answer.nodes.cluster,
                seen.cluster()
            );
            let what = format!("{name} belongs to a different cluster than the other coordinators");
            Some(Finding::new(Severity::Critical, Problem::OtherCluster, name, &what, &evidence))
        }
        Ok(answer) if answer.nodes.waiting.is_empty() => None,
        Ok(answer) => {
            let is_told = |row: &NodeRow| match seen.standing(row) {
                Standing::Answers(it) | Standing::Replaced(_, it) => std::ptr::eq(it, answer),
                _ => row.address == node.address,
            };
            if seen.members().iter().any(is_told) {
                return None;
            }
            let what = match seen.member(name) {
                None => format!("{name} waits to be added"),
                Some(_) => format!("another {name} waits at {} to be added", node.address),
            };
            warn(Problem::Waiting, what, &answer.nodes.waiting)
        }
        Err(_) if seen.members().iter().any(|row| row.name == node.name || row.address == node.address) => None,
        Err(silence) if silence.refused => {
            warn(Problem::Down, format!("{name} is down"), &format!("nothing listens on {}", node.address))
        }
        Err(silence) => warn(Problem::Unreachable, format!("{name} could not be checked"), &silence.why),
    }
}

/// Returns a finding if a node is short of resources. A node that is read-only because there is no leader does not
/// count.
fn strained(seen: &Observation, node: &Node, answer: &Answer) -> Option<Finding> {
    let status = &answer.status;
    let (severity, word) = match status.level() {
        LoadLevel::Busy => (Severity::Note, "busy"),
        LoadLevel::Overloaded => (Severity::Warning, "overloaded"),
        LoadLevel::ReadOnly if seen.leader().is_some() => (Severity::Warning, "read-only"),
        _ => return None,
    };
    let what = format!("{} is {word}", node.name);
    Some(Finding::new(severity, Problem::Strained, &node.name, &what, &status.level_reason))
}

/// Returns replicas whose state at the same entry differs from that of a majority of all voters. Without such a
/// majority, the correct state is unknown.
fn differing(seen: &Observation) -> Vec<Finding> {
    let majority = seen.voters().majority();
    let mut found = Vec::new();
    for (index, made) in seen.comparable() {
        let votes = |name: &str| seen.member(name).is_some_and(|row| row.voter);
        let have = |sum: &str| made.iter().filter(|(name, other)| *other == sum && votes(name)).count();
        let right = made.iter().map(|(_, sum)| *sum).find(|sum| have(sum) >= majority);
        if made.iter().all(|(_, sum)| *sum == made[0].1) {
            continue;
        }
        let all: Vec<String> = made.iter().map(|(name, sum)| format!("{name} {sum}")).collect();
        let evidence = format!("checksums at entry {index}: {}", all.join(", "));
        for (name, _) in made.iter().filter(|(_, sum)| Some(*sum) != right) {
            let (problem, what) = match right {
                Some(_) => (Problem::Differs, format!("the state of {name} differs from that of the majority")),
                None => (
                    Problem::Disputed,
                    format!("the state of {name} differs from other coordinators, and no state has a majority"),
                ),
            };
            found.push(Finding::new(Severity::Critical, problem, name, &what, &evidence));
        }
    }
    found
}

fn version(seen: &Observation) -> Option<Finding> {
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, answer) in seen.answers() {
        versions.entry(&answer.status.version).or_default().push(&node.name);
    }
    let list = versions.iter().map(|(version, names)| format!("{version} on {}", names.join(", ")));
    let evidence = list.collect::<Vec<_>>().join("; ");
    let what = "the coordinators run different versions of muster";
    (versions.len() > 1).then(|| Finding::new(Severity::Note, Problem::Version, "", what, &evidence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{down, follower, foreign, leader, seen, silent, wiped, with_checksum};

    fn kinds(seen: &Observation) -> Vec<(Problem, String)> {
        findings(seen).into_iter().map(|finding| (finding.problem, finding.about)).collect()
    }

    #[test]
    fn a_whole_cluster_has_no_findings() {
        assert_eq!(findings(&seen([leader("a", 3), follower("b", 3), follower("c", 3)])), []);
    }

    #[test]
    fn exited_node_is_not_unreachable() {
        let seen = seen([leader("a", 3), down("b"), silent("c")]);
        assert_eq!(kinds(&seen), [(Problem::Down, "b".into()), (Problem::Unreachable, "c".into())]);
    }

    #[test]
    fn member_with_new_data_lost_its_data() {
        let seen = seen([leader("a", 3), follower("b", 3), wiped("c")]);
        assert_eq!(kinds(&seen), [(Problem::DataLost, "c".into())]);
    }

    #[test]
    fn node_of_other_cluster_is_critical() {
        for name in ["x", "c"] {
            let found = findings(&seen([leader("a", 3), follower("b", 3), foreign(name)]));
            let kinds: Vec<_> = found.iter().map(|one| (one.severity, one.problem, one.about.as_str())).collect();
            assert_eq!(kinds, [(Severity::Critical, Problem::OtherCluster, name)]);
        }
    }

    #[test]
    fn members_namesake_waits_separately() {
        let mut new = wiped("c");
        new.address = "elsewhere:1".into();
        let found = kinds(&seen([leader("a", 3), follower("b", 3), silent("c"), new]));
        assert_eq!(found, [(Problem::Unreachable, "c".into()), (Problem::Waiting, "c".into())]);
    }

    #[test]
    fn state_outside_majority_differs() {
        let of =
            |name: &str, sum: &str| with_checksum(if name == "a" { leader(name, 3) } else { follower(name, 3) }, sum);
        let differ = |seen: &Observation| {
            let all = kinds(seen).into_iter();
            all.filter(|(kind, _)| matches!(kind, Problem::Differs | Problem::Disputed)).collect::<Vec<_>>()
        };
        assert_eq!(differ(&seen([of("a", "x"), of("b", "x"), of("c", "x")])), []);
        assert_eq!(differ(&seen([of("a", "y"), of("b", "x"), of("c", "x")])), [(Problem::Differs, "a".into())]);
        let disputed = ["a", "b"].map(|name| (Problem::Disputed, name.to_owned()));
        assert_eq!(differ(&seen([of("a", "y"), of("b", "x"), down("c")])), disputed);
        let two_of_five = differ(&seen([of("a", "y"), of("b", "x"), of("c", "x"), down("d"), down("e")]));
        assert_eq!(two_of_five.len(), 3, "the two may be the wrong ones: {two_of_five:?}");
    }
}
