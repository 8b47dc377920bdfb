//! Holds what was seen of a cluster at one time. Derives from it the cluster's identity, its leader and the state of
//! each member. Pure; [`super::observe`] collects the data.

use std::collections::BTreeMap;

use muster_proto::v1::{ChecksumReply, NodeRow, NodesReply, RunSummary, StatusReply, WorkerRow};
use muster_raft::limits::QUORUM_LOST_MS;

/// Replies of one coordinator.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Answer {
    pub(crate) nodes: NodesReply,
    pub(crate) status: StatusReply,
    /// Checksum of the coordinator's state, if it was requested.
    pub(crate) checksum: Option<ChecksumReply>,
}

/// Reason why a coordinator did not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Silence {
    pub(crate) why: String,
    /// True if no process listens at the address, so the coordinator has exited. Otherwise its state is unknown.
    pub(crate) refused: bool,
}

/// A coordinator that was asked.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub(crate) address: String,
    /// Name that the node reports, otherwise the cluster's name for the node at this address. Empty if neither is
    /// known.
    pub(crate) name: String,
    pub(crate) answer: Result<Answer, Silence>,
}

/// State of the cluster at one time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Observation {
    /// Wall clock time, for display.
    pub(crate) at_ms: u64,
    pub(crate) nodes: Vec<Node>,
    /// Workers that the leader knows, or the reason why they could not be read.
    pub(crate) workers: Result<Vec<WorkerRow>, String>,
    /// Live runs, newest first, or the reason why they could not be read.
    pub(crate) runs: Result<Vec<RunSummary>, String>,
    /// True if there are older runs that continue and are not listed.
    pub(crate) more_runs: bool,
}

/// State of a member.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Standing<'a> {
    /// It answers.
    Answers(&'a Answer),
    /// It does not.
    Silent(&'a Silence),
    /// A node with the member's name but new data is in its place. That node belongs to no cluster.
    Replaced(&'a Node, &'a Answer),
    /// Another node is in the member's place, so the member's state is unknown.
    Gone,
}

/// Numbers of voters by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Voters {
    pub(crate) all: usize,
    /// Number of voters that answer.
    pub(crate) work: usize,
    /// Number of voters in an unknown state. They may still work for other nodes.
    pub(crate) unknown: usize,
    /// Number of unknown voters that seem to have exited, although the leader heard from them in the last second.
    doubtful: usize,
}

impl Voters {
    pub(crate) fn majority(self) -> usize {
        self.all / 2 + 1
    }
}

impl Observation {
    /// Returns the nodes that answer, with their answers.
    pub(crate) fn answers(&self) -> impl Iterator<Item = (&Node, &Answer)> {
        self.nodes.iter().filter_map(|node| Some((node, node.answer.as_ref().ok()?)))
    }

    /// Returns the id of the cluster to which most answering nodes belong. In a tie, the cluster with more members
    /// counts. Empty if the nodes belong to no cluster.
    pub(crate) fn cluster(&self) -> &str {
        let mut sizes: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (_, Answer { nodes, .. }) in self.answers().filter(|(_, answer)| !answer.nodes.cluster.is_empty()) {
            let (answering, members) = sizes.entry(&nodes.cluster).or_default();
            (*answering, *members) = (*answering + 1, nodes.nodes.len().max(*members));
        }
        sizes.into_iter().max_by_key(|(_, size)| *size).map_or("", |(cluster, _)| cluster)
    }

    /// Returns the answering nodes that belong to the cluster.
    pub(crate) fn fellows(&self) -> impl Iterator<Item = (&Node, &Answer)> {
        let cluster = self.cluster();
        self.answers().filter(move |(_, answer)| !cluster.is_empty() && answer.nodes.cluster == cluster)
    }

    /// Returns true if the answering node belongs to another cluster.
    pub(crate) fn is_foreign(&self, answer: &Answer) -> bool {
        !answer.nodes.cluster.is_empty() && answer.nodes.cluster != self.cluster()
    }

    /// Returns the node that claims to lead in the latest term. It may have lost its majority a moment ago.
    fn claimant(&self) -> Option<(&Node, &Answer)> {
        let leads = |(_, answer): &(&Node, &Answer)| {
            answer.nodes.leader == answer.nodes.node && answer.nodes.nodes.iter().any(|row| row.known)
        };
        self.fellows().filter(leads).max_by_key(|(_, answer)| answer.nodes.term)
    }

    /// Returns a term with two leaders, and these nodes. Leaders of different terms are normal for a moment.
    pub(crate) fn two_leaders(&self) -> Option<(u64, [&Node; 2])> {
        // Only the status has the role and the term of one instant.
        let leaders = || self.fellows().filter(|(_, answer)| answer.status.leader);
        leaders().enumerate().find_map(|(at, (one, answer))| {
            let (other, _) = leaders().skip(at + 1).find(|(_, other)| other.status.term == answer.status.term)?;
            Some((answer.status.term, [one, other]))
        })
    }

    /// Returns the leader's answer and the node that gave it.
    pub(crate) fn leading(&self) -> Option<(&Node, &Answer)> {
        let voters = self.voters();
        self.claimant().filter(|_| voters.work + voters.unknown >= voters.majority())
    }

    /// Returns the answer of the leader. This node claims to lead, and the known states of the other voters allow a
    /// majority for it.
    pub(crate) fn leader(&self) -> Option<&Answer> {
        self.leading().map(|(_, answer)| answer)
    }

    /// Returns the number of entries of the leader's log that the node has not applied. `None` if there is no leader or
    /// the node belongs to another cluster.
    pub(super) fn behind(&self, answer: &Answer) -> Option<u64> {
        let leader = self.leader().filter(|leader| leader.nodes.cluster == answer.nodes.cluster)?;
        Some(leader.nodes.last_log_index.saturating_sub(answer.nodes.applied_index))
    }

    /// Returns the members of the cluster according to the node with the latest information. Empty if no answering node
    /// belongs to a cluster.
    pub(crate) fn members(&self) -> &[NodeRow] {
        let best = || self.fellows().max_by_key(|(_, said)| (said.nodes.term, said.nodes.applied_index));
        self.claimant().or_else(best).map_or(&[], |(_, said)| &said.nodes.nodes)
    }

    /// Returns the member with this name.
    pub(crate) fn member(&self, name: &str) -> Option<&NodeRow> {
        self.members().iter().find(|row| row.name == name)
    }

    /// Returns the state of a member.
    pub(crate) fn standing(&self, row: &NodeRow) -> Standing<'_> {
        let cluster = self.cluster();
        // An older muster does not report its incarnation. Such a node counts as the expected one.
        let is_it = |answer: &Answer| match answer.nodes.incarnation.as_str() {
            "" => answer.nodes.cluster == cluster,
            incarnation => incarnation == row.incarnation,
        };
        // An unreachable member must not count as lost only because an unrelated node has the same name.
        let is_lost = |node: &Node| node.address == row.address || (row.known && !is_heard(row));
        let named = || self.answers().filter(|(node, _)| node.name == row.name);
        if let Some((_, answer)) = named().find(|(_, answer)| is_it(answer)) {
            return Standing::Answers(answer);
        }
        if let Some((node, answer)) = named().find(|(node, said)| said.nodes.cluster.is_empty() && is_lost(node)) {
            return Standing::Replaced(node, answer);
        }
        let silent = self.nodes.iter().filter(|node| node.address == row.address);
        silent.filter_map(|node| node.answer.as_ref().err()).next().map_or(Standing::Gone, Standing::Silent)
    }

    /// Counts the voters by state.
    pub(crate) fn voters(&self) -> Voters {
        let mut voters = Voters::default();
        for row in self.members().iter().filter(|row| row.voter) {
            voters.all += 1;
            match self.standing(row) {
                Standing::Answers(_) => voters.work += 1,
                Standing::Silent(Silence { refused: false, .. }) | Standing::Gone => voters.unknown += 1,
                // The member was alive a moment ago, or a firewall refuses the connection in its place.
                Standing::Silent(_) if is_heard(row) => {
                    voters.unknown += 1;
                    voters.doubtful += 1;
                }
                Standing::Silent(_) | Standing::Replaced(..) => {}
            }
        }
        voters
    }

    /// Returns the addresses of members that were not asked, because their addresses were not given.
    pub(super) fn unasked(&self) -> Vec<String> {
        let missing = |row: &&NodeRow| {
            let asked = self.nodes.iter().any(|node| node.address == row.address);
            !asked && !matches!(self.standing(row), Standing::Answers(_))
        };
        self.members().iter().filter(missing).map(|row| row.address.clone()).collect()
    }

    /// Removes duplicate coordinators and fills in missing names where they are known.
    pub(super) fn settle_names(&mut self) {
        let members = self.members().to_vec();
        for node in self.nodes.iter_mut().filter(|node| node.name.is_empty()) {
            let member = members.iter().find(|row| row.address == node.address);
            node.name = member.map(|row| row.name.clone()).unwrap_or_default();
        }
        let mut seen = Vec::new();
        // Two addresses may belong to the same process.
        self.nodes.retain(|node| {
            let Ok(answer) = &node.answer else { return true };
            // Cloned containers have the same process id.
            let process = (answer.status.pid, answer.status.started_ms);
            let who = (answer.nodes.node.clone(), answer.nodes.incarnation.clone(), process);
            let new = !seen.contains(&who);
            seen.push(who);
            new
        });
        self.nodes.sort_by(|one, other| (one.name.is_empty(), &one.name).cmp(&(other.name.is_empty(), &other.name)));
    }

    /// Returns true if the leader will be known in a moment. In the first case, enough voters answer to elect a leader.
    /// There is none yet, or a voter does not know it yet. In the second case, there is a leader, but its majority
    /// seems to have just exited.
    pub(crate) fn is_unsettled(&self) -> bool {
        let voters = self.voters();
        if voters.work < voters.majority() {
            return self.leader().is_some() && voters.work + voters.unknown - voters.doubtful < voters.majority();
        }
        let mut answering = self.members().iter().filter(|row| row.voter).filter_map(|row| match self.standing(row) {
            Standing::Answers(answer) => Some(answer),
            _ => None,
        });
        self.leader().is_none() || answering.any(|answer| answer.nodes.leader.is_empty())
    }

    /// Returns checksums that can be compared, by log entry, with the names of their nodes. An entry needs checksums of
    /// at least two nodes.
    pub(crate) fn comparable(&self) -> BTreeMap<u64, Vec<(&str, &str)>> {
        let mut at: BTreeMap<u64, Vec<(&str, &str)>> = BTreeMap::new();
        for (node, answer) in self.fellows() {
            if let Some(made) = &answer.checksum {
                at.entry(made.applied_index).or_default().push((&node.name, &made.checksum));
            }
        }
        at.retain(|_, made| made.len() > 1);
        at
    }
}

/// Returns true if the leader has recently heard from the member.
pub(crate) fn is_heard(row: &NodeRow) -> bool {
    row.known && row.heard_ms <= QUORUM_LOST_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{down, follower, foreign, heard, leader, seen, silent, wiped};

    #[test]
    fn leader_without_majority_is_ignored() {
        let mut cut_off = seen([leader("a", 3), follower("b", 3), down("c")]);
        assert!(cut_off.leader().is_some());
        let said = cut_off.nodes[0].answer.as_mut().expect("it answers");
        said.nodes.nodes.iter_mut().for_each(|row| row.known = false);
        assert_eq!(cut_off.leader(), None);
        let mut next = leader("b", 4);
        next.answer.as_mut().expect("it answers").nodes.term = 9;
        let both = seen([leader("a", 3), next, down("c")]);
        assert_eq!(both.leader().expect("the later one").nodes.node, "b");
    }

    #[test]
    fn leader_needs_a_possible_majority() {
        let lost = seen([leader("a", 3), down("b"), down("c")]);
        assert!(lost.leader().is_none() && !lost.is_unsettled());
        assert!(seen([leader("a", 3), wiped("b"), wiped("c")]).leader().is_none());
        assert!(seen([leader("a", 3), silent("b"), silent("c")]).leader().is_some(), "they may answer the leader");
        let just_now = heard(lost, 20);
        assert!(just_now.leader().is_some() && just_now.is_unsettled(), "the next look knows more");
    }

    #[test]
    fn wiped_member_counts_as_replaced() {
        let seen = seen([leader("a", 3), wiped("b"), down("c")]);
        let standing = |name: &str| seen.standing(seen.member(name).expect("a member"));
        assert!(matches!(standing("a"), Standing::Answers(_)));
        assert!(matches!(standing("b"), Standing::Replaced(..)));
        assert!(matches!(standing("c"), Standing::Silent(Silence { refused: true, .. })));
    }

    #[test]
    fn namesake_replaces_no_silent_member() {
        let mut new = wiped("c");
        new.address = "elsewhere:1".into();
        let seen = seen([leader("a", 3), follower("b", 3), silent("c"), new]);
        let standing =
            |seen: &Observation| matches!(seen.standing(seen.member("c").expect("a member")), Standing::Replaced(..));
        assert!(!standing(&heard(seen.clone(), 20)));
        assert!(standing(&heard(seen, 5_000)));
    }

    #[test]
    fn cluster_is_chosen_by_size_not_term() {
        let mut alone = foreign("x");
        alone.answer.as_mut().expect("it answers").nodes.term = 99;
        let both = seen([leader("a", 3), follower("b", 3), alone.clone()]);
        assert_eq!(both.leader().expect("there is one").nodes.node, "a");
        assert!(both.member("x").is_none() && both.member("b").is_some());
        let one_of_three = seen([follower("a", 3), down("b"), down("c"), alone]);
        assert_eq!(one_of_three.members().len(), 3, "the one with more members");
    }

    #[test]
    fn clone_with_the_same_pid_is_another_node() {
        let mut both = seen([leader("a", 3), leader("a", 3)]);
        both.nodes[1].answer.as_mut().expect("it answers").status.started_ms += 1;
        both.settle_names();
        assert!(both.two_leaders().is_some());
    }

    #[test]
    fn two_addresses_can_be_one_node() {
        let mut twice = seen([leader("a", 3), leader("a", 3), down("b")]);
        twice.nodes[1].address = "elsewhere:1".into();
        twice.settle_names();
        assert_eq!(twice.nodes.len(), 2);
    }
}
