//! Hosts the real [`Leader`] on a simulated node: elections, pauses and crashes, and the leader's actions.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::time::Duration;

use muster_core::Effect;
use muster_core::leader::{Action, Batching, Caller, Leader, Notice, Now, Timing};
use muster_core::planted::{self, Bug};
use muster_proto::v1::LogEntry;
use muster_proto::v1::coordinator_message::Kind as Message;

use super::event::Answer;
use super::{Event, World};
use crate::fact::Fact;
use crate::limits::{MS, NODES};

/// Id of the simulated cluster.
pub(super) const CLUSTER: &str = "simulated";

/// A client's number and the ticket of its call.
type CallId = (usize, u64);

/// Sender of a command.
#[derive(Debug)]
pub(super) enum Sender {
    /// A client. The call is dropped from [`LeaderNode::calls`] when the client gives up.
    Client(Weak<CallId>),
    /// The adversary or the archiver, which need no answer.
    Other,
}

impl Sender {
    pub(super) fn client(&self) -> Option<CallId> {
        if let Self::Client(call) = self { call.upgrade().map(|call| *call) } else { None }
    }
}

impl Caller for Sender {
    fn has_left(&self) -> bool {
        matches!(self, Self::Client(call) if call.strong_count() == 0)
    }
}

/// The node that leads.
pub(super) struct LeaderNode {
    pub(super) core: Leader<Sender>,
    pub(super) node: usize,
    pub(super) term: u64,
    pub(super) asleep: bool,
    /// Events that arrived during a pause.
    pub(super) inbox: VecDeque<Event>,
    /// Calls whose clients are connected.
    pub(super) calls: Vec<Rc<CallId>>,
    /// Entries that are not committed yet, each with the number of its proposal.
    pub(super) in_flight: VecDeque<(u64, LogEntry)>,
    pub(super) commits_until_us: u64,
}

impl World {
    /// Calls the leader, if there is one, with its state and the time on its clock.
    pub(super) fn with_leader<R>(&mut self, call: impl FnOnce(&mut Leader<Sender>, Now<'_>) -> R) -> Option<R> {
        let leader = self.leader.as_mut()?;
        let time = Duration::from_micros(self.node_clocks[leader.node].us(self.agenda.now_us()));
        Some(call(&mut leader.core, Now { state: self.log.state(), time }))
    }

    /// Passes an event to the leader, and does what follows from it.
    pub(super) fn tell_leader(&mut self, event: impl FnOnce(&mut Leader<Sender>, Now<'_>)) {
        self.with_leader(event);
        self.carry_out();
        self.propose();
        self.carry_out();
    }

    /// Makes a node the leader. It starts from everything that its predecessor left in the log.
    pub(super) fn elected(&mut self) {
        if self.leader.is_some() {
            return;
        }
        self.term += 1;
        let (term, node, now_us) = (self.term, (self.term as usize) % NODES, self.now_us());
        self.log.change_leader();
        self.trace.line(now_us, || format!("node {node} leads in term {term}"));
        self.see(&Fact::LeaderElected);
        let timing = Timing { lease_ttl_ms: self.scenario.lease_ttls_ms[node], ..Timing::default() };
        let log = &self.scenario.log;
        let batching = Batching { in_flight_max: log.pipeline, commands_max: log.batch as usize };
        self.leader = Some(LeaderNode {
            core: Leader::new(timing, batching),
            node,
            term,
            asleep: false,
            inbox: VecDeque::new(),
            calls: Vec::new(),
            in_flight: VecDeque::new(),
            commits_until_us: now_us,
        });
        self.with_leader(|leader, now| leader.begin_term(now, term, CLUSTER.into()));
        let first_tick_us = self.chance.leader.below(self.scenario.tick_ms) * MS;
        self.after(first_tick_us, Event::LeaderTick { term });
        let ended = self.log.state().runs().filter(|run| run.ended() && run.archived().is_none());
        let ended: Vec<_> = ended.map(|run| run.key()).collect();
        ended.into_iter().for_each(|run| self.archive_soon(run));
        self.weigh_load();
    }

    /// Removes the leader. Its first proposals may be committed without its knowledge, and the others are lost.
    pub(super) fn leader_gone(&mut self) -> Option<(u64, Vec<u64>)> {
        let LeaderNode { term, in_flight, .. } = self.leader.take()?;
        let survive_pm = self.scenario.log.survive_pm;
        let survivors: Vec<_> = in_flight.into_iter().take_while(|_| self.chance.leader.chance(survive_pm)).collect();
        self.trace.line(self.agenda.now_us(), || {
            format!("the leader of term {term} is gone; {} of its entries survive", survivors.len())
        });
        self.see(&Fact::LeaderGone);
        for (_, entry) in survivors {
            self.apply(term, &entry);
        }
        let conns = self.streams.of_term(term);
        for conn in &conns {
            self.leader_is_done(*conn);
        }
        Some((term, conns))
    }

    /// Continues a paused leader. It processes the events that arrived during the pause.
    pub(super) fn leader_wakes(&mut self, term: u64) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term && leader.asleep) else { return };
        leader.asleep = false;
        let inbox = std::mem::take(&mut leader.inbox);
        self.trace.line(self.agenda.now_us(), || format!("the leader goes on; {} things have piled up", inbox.len()));
        self.see(&Fact::LeaderResumed);
        let tick_first = self.chance.leader.chance(500);
        let (ticks, others): (Vec<_>, Vec<_>) =
            inbox.into_iter().partition(|event| matches!(event, Event::LeaderTick { .. }));
        let (first, second) = if tick_first { (ticks, others) } else { (others, ticks) };
        first.into_iter().chain(second).for_each(|event| self.happen(event));
    }

    fn carry_out(&mut self) {
        while let Some(action) = self.leader.as_mut().and_then(|leader| leader.core.next_action()) {
            match action {
                Action::Send { stream, message } => self.leader_sends(stream, message),
                Action::Close { stream, .. } => self.leader_closes(stream),
                Action::Answer { .. } if planted::is(Bug::AcknowledgeEarly) => {}
                Action::Answer { caller, answer } => {
                    if let Some((client, ticket)) = caller.client() {
                        self.answer(client, ticket, Answer::Command(answer));
                    }
                }
                Action::ReadSpool { session, process } => {
                    let reports = self.gone.get(&(process.boot_id, process.pid)).cloned().unwrap_or_default();
                    self.with_leader(|leader, now| leader.spool_read(now, session, reports));
                }
                Action::Publish(effects) => {
                    for effect in effects {
                        if let Effect::RunEnded { run } = effect {
                            self.archive_soon(run);
                        }
                    }
                }
                Action::Notify(Notice::Planned { .. }) => self.see(&Fact::Planned),
                Action::Notify(Notice::Recalled { leases, .. }) => self.see(&Fact::Recalled { leases }),
                Action::Notify(_) => {}
            }
        }
    }

    fn leader_sends(&mut self, conn: u64, message: Message) {
        let Some(stream) = self.streams.get_mut(conn).filter(|stream| !stream.leader_done) else { return };
        if let Message::Welcome(welcome) = &message {
            stream.session = Some(welcome.session);
        }
        if let (Message::Welcome(_) | Message::Echo(_), Some(session)) = (&message, stream.session) {
            self.see(&Fact::Answered { session });
        }
        self.send_to_worker(conn, message);
    }

    /// Schedules the archiving of an ended run, which takes a while.
    fn archive_soon(&mut self, run: u64) {
        let Some(run_id) = self.log.state().run(run).map(|run| run.id().to_owned()) else { return };
        let delay_us = self.chance.leader.below(3_000) * MS;
        self.after(delay_us, Event::Archived { run_id });
    }
}
