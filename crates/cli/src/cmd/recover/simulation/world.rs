//! A model of a cluster with faults, in virtual time. It answers checks as coordinators do, but runs no Raft.

use std::ops::Range;

use muster_proto::v1::{LoadLevel, NodeRow};
use muster_raft::limits::{CATCH_UP_ENTRIES_MAX, QUORUM_LOST_MS};

use crate::limits::{MONITOR_ASK_MAX, MONITOR_SETTLE_MAX};
use crate::monitor::observation::{Node, Observation};
use crate::monitor::samples::{down, follower, row, seen, silent};
use crate::recover::plan::{Action, Repair};
use crate::report::duration::millis;

pub(super) const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const TICK_MS: u64 = 500;
const ELECTION_MS: u64 = 1_500;
const LAST_ENTRY: u64 = 5 * CATCH_UP_ENTRIES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Down,
    Paused,
    /// The node is on the other side of a partition than the daemon.
    Beyond,
    /// The node reaches the daemon, but no other node.
    Isolated,
    /// Only the daemon's packets are dropped.
    Hidden,
    /// Only the daemon's connections are refused.
    Firewalled,
    Slow,
    /// The node loses its leadership, which causes an election.
    Deposed,
    ShortOfMemory,
    Learner,
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) node: usize,
    pub(super) ms: Range<u64>,
}

pub(super) struct World {
    pub(super) size: usize,
    pub(super) faults: Vec<Fault>,
    pub(super) now_ms: u64,
    leader: usize,
    term: u64,
    /// Last time at which the leader had a majority.
    led_ms: u64,
    /// For each node: the time, leader and term of its last contact with a leader.
    contacts: Vec<(u64, usize, u64)>,
    /// For each node: one bit for each kind of fault that it has now.
    active: [u16; NAMES.len()],
}

impl World {
    pub(super) fn new(size: usize, faults: Vec<Fault>) -> Self {
        let (contacts, active) = (vec![(0, 0, 1); size], Default::default());
        Self { size, faults, now_ms: 0, leader: 0, term: 1, led_ms: 0, contacts, active }
    }

    fn has(&self, node: usize, kind: Kind) -> bool {
        self.active[node] & (1 << kind as u16) != 0
    }

    fn linked(&self, one: usize, other: usize) -> bool {
        let works =
            |node| !(self.has(node, Kind::Down) || self.has(node, Kind::Paused) || self.has(node, Kind::Isolated));
        works(one) && works(other) && self.has(one, Kind::Beyond) == self.has(other, Kind::Beyond)
    }

    fn can_lead(&self, node: usize) -> bool {
        let voters = || (0..self.size).filter(|voter| !self.has(*voter, Kind::Learner));
        let has_majority = voters().filter(|voter| self.linked(node, *voter)).count() > voters().count() / 2;
        has_majority && !self.has(node, Kind::Deposed) && !self.has(node, Kind::Learner)
    }

    pub(super) fn pass(&mut self, ms: u64) {
        for _ in 0..ms.div_ceil(TICK_MS) {
            self.now_ms += TICK_MS;
            self.active.fill(0);
            for fault in self.faults.iter().filter(|fault| fault.ms.contains(&self.now_ms)) {
                self.active[fault.node] |= 1 << fault.kind as u16;
            }
            if self.now_ms - self.led_ms >= ELECTION_MS {
                let mut candidates = (1..=self.size).map(|step| (self.leader + step) % self.size);
                let Some(next) = candidates.find(|node| self.can_lead(*node)) else { continue };
                (self.leader, self.term) = (next, self.term + 1);
            } else if !self.can_lead(self.leader) {
                continue;
            }
            self.led_ms = self.now_ms;
            for node in 0..self.size {
                if self.linked(self.leader, node) {
                    self.contacts[node] = (self.now_ms, self.leader, self.term);
                }
            }
        }
    }

    /// Checks the cluster. As in a real check, silent nodes and elections take time.
    pub(super) fn observe(&mut self) -> Observation {
        let until = self.now_ms + millis(MONITOR_SETTLE_MAX);
        loop {
            let nodes: Vec<Node> = (0..self.size).map(|node| self.ask(node)).collect();
            if nodes.iter().any(|node| node.answer.as_ref().is_err_and(|silence| !silence.refused)) {
                self.pass(millis(MONITOR_ASK_MAX));
            }
            let mut found = Observation { at_ms: self.now_ms, nodes, ..seen([]) };
            if !self.reaches_leader(&found) {
                found.workers = Err("no leader answers".into());
                self.pass(millis(MONITOR_ASK_MAX));
            }
            if !found.is_unsettled() || self.now_ms >= until {
                return found;
            }
            self.pass(TICK_MS);
        }
    }

    /// Returns true if the question for the workers reaches a leader, directly or through a follower.
    fn reaches_leader(&self, found: &Observation) -> bool {
        let entry = found.leading().or_else(|| found.fellows().find(|(_, answer)| !answer.nodes.leader.is_empty()));
        let entry = entry.and_then(|(node, _)| NAMES.iter().position(|name| *name == node.name));
        entry.is_some_and(|node| self.contacts[node].0 == self.now_ms)
    }

    fn ask(&self, node: usize) -> Node {
        let has = |kind| self.has(node, kind);
        if has(Kind::Beyond) || has(Kind::Hidden) || (has(Kind::Paused) && !has(Kind::Down)) {
            return silent(NAMES[node]);
        }
        if has(Kind::Down) || has(Kind::Firewalled) {
            return down(NAMES[node]);
        }
        let (contact_ms, leader, term) = self.contacts[node];
        // A follower names its last leader until there is a new one.
        let is_led = leader != node || self.now_ms - contact_ms <= QUORUM_LOST_MS;
        let leads = is_led && leader == node;
        let mut asked = follower(NAMES[node], if has(Kind::Slow) && !leads { 1 } else { LAST_ENTRY });
        let answer = asked.answer.as_mut().expect("it answers");
        (answer.nodes.term, answer.status.term, answer.status.leader) = (term, term, leads);
        answer.status.wall_ms = self.now_ms;
        answer.nodes.leader = if is_led { NAMES[leader].into() } else { String::new() };
        let member = |(other, &(heard_ms, _, heard_in)): (usize, &(u64, usize, u64))| NodeRow {
            voter: !self.has(other, Kind::Learner),
            known: leads,
            heard_ms: if leads && heard_in == term { self.now_ms - heard_ms } else { u64::MAX },
            ..row(NAMES[other])
        };
        answer.nodes.nodes = self.contacts.iter().enumerate().map(member).collect();
        if has(Kind::ShortOfMemory) {
            answer.status.memory_bytes = answer.status.memory_limit_bytes;
            answer.status.set_level(LoadLevel::Overloaded);
        }
        asked
    }

    pub(super) fn repair(&mut self, repair: &Repair) {
        let cured = match &repair.action {
            Action::Start => Kind::Down,
            Action::Add => Kind::Learner,
            Action::Replace => panic!("only a person may replace a node"),
            Action::HandOver { to } => {
                self.leader = NAMES.iter().position(|name| name == to).expect("a member");
                self.term += 1;
                return;
            }
        };
        self.faults.retain(|it| !(it.kind == cured && NAMES[it.node] == repair.node && it.ms.contains(&self.now_ms)));
    }
}
