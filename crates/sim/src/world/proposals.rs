//! Simulates consensus: the leader's entries are committed in order, each after a delay.

use muster_core::leader::Leader;
use muster_core::planted::{self, Bug};
use muster_core::schedule;
use muster_proto::v1::GrantLeases;
use muster_proto::v1::command::Kind;

use super::leader::Sender;
use super::{Event, World};

impl World {
    /// Proposes all entries that the leader has.
    pub(super) fn propose(&mut self) {
        while let Some(proposal) = self.with_leader(Leader::next_entry).flatten() {
            let (mut entry, number, now_us) = (proposal.entry, self.number(), self.now_us());
            let Some(leader) = &mut self.leader else { return };
            entry.wall_ms = self.node_clocks[leader.node].wall_ms(now_us);
            if number <= self.scenario.older_entries {
                entry.format = self.scenario.older_format();
            }
            leader.in_flight.push_back((number, entry));
            let commit_us = now_us + self.chance.leader.between(self.scenario.log.commit_us);
            leader.commits_until_us = leader.commits_until_us.max(commit_us);
            self.agenda.at(leader.commits_until_us, Event::Committed { term: leader.term, proposal: number });
            if planted::is(Bug::AcknowledgeEarly) {
                self.acknowledge_early();
            }
        }
    }

    /// Applies the next entry when it is durable on a majority.
    pub(super) fn committed(&mut self, term: u64, proposal: u64) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) else { return };
        let Some((number, entry)) = leader.in_flight.pop_front() else { return };
        assert_eq!(number, proposal, "entries are committed in order");
        if self.chance.leader.chance(self.scenario.log.stale_plan_pm) {
            let grants = schedule::plan(self.log.state(), &leader.core.credits());
            if !grants.is_empty() {
                leader.core.submit_first(Kind::GrantLeases(GrantLeases { grants }), Sender::Other);
            }
        }
        let applied = self.apply(term, &entry);
        self.tell_leader(|leader, now| leader.entry_applied(now, applied));
    }
}
