//! Streams of workers, from the hello to their end. A stream belongs to a session once its registration is durable.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{Goodbye, LeftOver, RegisterWorker, TaskRef, Welcome};

use super::dispatch::{self, SentRuns};
use super::pending::Origin;
use super::{Action, Caller, CloseReason, Leader, Notice, Now, Timing, WorkerInput, phases};
use crate::State;
use crate::state::{Session, Trust};

/// An open stream.
#[derive(Debug)]
pub(super) struct Stream {
    /// Kept to repeat the registration if the session could not be welcomed the first time.
    hello: RegisterWorker,
    /// Set at the welcome.
    pub(super) session: Option<u64>,
    /// Messages that arrived before the welcome.
    pub(super) early: Vec<WorkerInput>,
    /// Number of report batches that are not durable yet.
    pub(super) reports_in_flight: u32,
}

/// The leader's knowledge of a session, besides the replicated state.
#[derive(Debug, Default)]
pub(super) struct SessionInfo {
    pub(super) name: Arc<str>,
    pub(super) stream: Option<u64>,
    /// Number of further leases that the worker wants.
    pub(super) credits: u32,
    pub(super) sent: SentRuns,
    /// Number of leases that expired since the last heartbeat.
    pub(super) expired: usize,
    /// Durations of the failures that wait for a check, by token. 0 means that the test has ended its process.
    pub(super) doubtful_us: BTreeMap<u64, u64>,
}

impl SessionInfo {
    pub(super) fn of(session: &Session) -> Self {
        Self { name: session.name().into(), ..Self::default() }
    }
}

impl<C: Caller> Leader<C> {
    /// Handles the hello on a new stream. `left` has the results of the worker's earlier sessions.
    pub fn hello(&mut self, now: Now<'_>, stream: u64, mut hello: RegisterWorker, mut left: Vec<LeftOver>) {
        hello.recorded.clear();
        // The log keeps this, so that a later leader knows how long the worker may trust its leases.
        hello.lease_ttl_ms = self.timing.lease_ttl_ms;
        // A worker with only a token must not report for one with a certificate.
        left.retain(|left| hello.certified || now.state.session(left.session).is_some_and(|known| !known.certified));
        // The results come first, because the hello ends the earlier session.
        self.record_left_over(now.state, &hello.name, left);
        self.streams.insert(stream, Stream { hello, session: None, early: Vec::new(), reports_in_flight: 0 });
        self.register(stream);
    }

    /// Forgets a stream that has ended.
    pub fn stream_closed(&mut self, now: Now<'_>, stream: u64) {
        let Some(session) = self.streams.remove(&stream).and_then(|closed| closed.session) else { return };
        if let Some(info) = self.sessions.get_mut(&session).filter(|info| info.stream == Some(stream)) {
            (info.stream, info.credits) = (None, 0);
            self.liveness.stream_closed(session, now.ms());
            self.notify(Notice::Disconnected { session });
        }
    }

    /// Returns the stream of the worker with this name. The outer `None` means that no such worker is known, the inner
    /// `None` that it has no stream.
    pub fn stream_of(&self, worker: &str) -> Option<Option<u64>> {
        let mut named = self.sessions.iter().filter(|(_, info)| *info.name == *worker);
        named.find(|(id, _)| !self.liveness.is_ending(**id)).map(|(_, info)| info.stream)
    }

    fn register(&mut self, stream: u64) {
        if let Some(open) = self.streams.get(&stream) {
            self.pending.push(Kind::RegisterWorker(Box::new(open.hello.clone())), Origin::Hello { stream });
        }
    }

    /// Repeats the hellos that had to wait while their sessions were ending.
    pub(super) fn repeat_hellos(&mut self) {
        for (session, stream) in std::mem::take(&mut self.waiting_hellos) {
            match self.liveness.is_ending(session) {
                true => self.waiting_hellos.push((session, stream)),
                false => self.register(stream),
            }
        }
    }

    /// Counts the silence of a session from now on, even if it is never welcomed.
    pub(super) fn track(&mut self, now: Now<'_>, id: u64) {
        if let Some(session) = now.state.session(id) {
            self.sessions.entry(id).or_insert_with(|| SessionInfo::of(session));
            self.liveness.joined(id, session.lease_ttl_ms(), now.ms());
        }
    }

    /// Assigns a stream to its registered session, in place of an older stream. A welcome renews leases, so it waits
    /// while their end is on its way to the log.
    pub(super) fn welcome(&mut self, now: Now<'_>, stream: u64, id: u64, existed: bool) {
        let Some(session) = now.state.session(id) else {
            // A later command has ended the session, and the worker must not wait for a welcome.
            return self.goodbye(now, stream, format!("session {id} has ended"));
        };
        self.track(now, id);
        let (Some(info), Some(open)) = (self.sessions.get_mut(&id), self.streams.get_mut(&stream)) else { return };
        if !self.liveness.stream_opened(id, now.ms()) {
            return self.waiting_hellos.push((id, stream));
        }
        open.session = Some(id);
        let early = std::mem::take(&mut open.early);
        let before = std::mem::replace(info, SessionInfo { stream: Some(stream), ..SessionInfo::of(session) });
        if existed {
            info.sent.comes_back(now.state);
        }
        if let Some(older) = before.stream {
            self.close(now, older, CloseReason::Replaced);
        }
        self.recalls.stream_opened(id);
        self.notify(Notice::Connected { session: id, stream });
        let Timing { lease_ttl_ms, heartbeat_ms, .. } = self.timing;
        let welcome =
            Welcome { session: id, lease_ttl_ms, heartbeat_ms, cluster: self.cluster.clone(), lists_earlier: true };
        self.send(id, Message::Welcome(welcome));
        self.send_missed(now.state, session, existed);
        early.into_iter().for_each(|input| self.worker_input(now, stream, input));
    }

    /// Repeats what a worker may have missed: its leases, the leases to return, and the phases of runs.
    fn send_missed(&mut self, state: &State, session: &Session, existed: bool) {
        let held: Vec<_> = session.leases().collect();
        self.send_leases(state, session.id(), &held);
        let takes_nothing = session.draining() || state.trust(session.name()) == Trust::None;
        let revokes = dispatch::revokes(state, &held, takes_nothing).into_iter().map(Message::Revoke);
        let phases = if existed { phases::missed(state, session, &self.drained) } else { Vec::new() };
        revokes.chain(phases).for_each(|message| self.send(session.id(), message));
    }

    /// Sends leases to a session. A session without a stream gets them when it reconnects.
    pub(super) fn send_leases(&mut self, state: &State, session: u64, granted: &[(u64, TaskRef)]) {
        let Some(info) = self.sessions.get_mut(&session).filter(|info| info.stream.is_some()) else { return };
        for leases in dispatch::leases(state, &self.doubts, &mut info.sent, granted) {
            self.send(session, Message::Leases(leases));
        }
    }

    /// Sends a message to a session, if it has a stream.
    pub(super) fn send(&mut self, session: u64, message: Message) {
        if let Some(stream) = self.sessions.get(&session).and_then(|info| info.stream) {
            self.actions.push_back(Action::Send { stream, message });
        }
    }

    pub(super) fn goodbye(&mut self, now: Now<'_>, stream: u64, reason: String) {
        self.actions.push_back(Action::Send { stream, message: Message::Goodbye(Goodbye { reason }) });
        self.close(now, stream, CloseReason::Ended);
    }

    pub(super) fn close(&mut self, now: Now<'_>, stream: u64, why: CloseReason) {
        self.stream_closed(now, stream);
        self.actions.push_back(Action::Close { stream, why });
    }
}
