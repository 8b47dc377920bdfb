//! Workers' sessions as the leader sees them: streams, credits and silence. The main loop owns this soft state. A new
//! leader starts with only the sessions in the replicated state, and gives each a full TTL.
//!
//! [`stream`] is the gRPC side, with one task per stream that only forwards events. [`outbox`] sends messages to
//! workers, and [`dispatch`] converts leases to messages. [`phases`] tells workers about the progress of runs.
//! [`endings`] carries out the decisions of [`muster_core::leader::Liveness`]: which sessions are alive, may be
//! answered, or are given up. [`present`] shows other parts which sessions have a stream.

pub(crate) mod dispatch;
pub(crate) mod endings;
pub(crate) mod outbox;
pub(crate) mod phases;
pub(crate) mod present;
pub(crate) mod reports;
pub(crate) mod stream;

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::State;
use muster_core::leader::{Liveness, Timing};
use muster_core::state::Session;
use muster_proto::v1::coordinator_message::Kind;
use muster_proto::v1::{Farewell, LeftOver, OutputPart, ProcessIdentity, RegisterWorker, Reports, ReportsDone};
use tonic::Status;

use crate::clock::Clock;
use crate::limits::{EARLY_MESSAGES_MAX, REPORTS_IN_FLIGHT_MAX};
use crate::output::reads::Reads;
use dispatch::SentRuns;
use outbox::Outbox;
use present::ConnectedSessions;

/// Event on a worker's stream.
#[derive(Debug)]
pub(crate) enum WorkerEvent {
    /// A stream sent a hello.
    Opened { connection: u64, left: Vec<LeftOver>, hello: RegisterWorker, outbox: Outbox },
    /// Instead of a hello, a stream reported that nothing of a session runs any more.
    Farewell { left: Vec<LeftOver>, farewell: Farewell, outbox: Outbox },
    /// A stream sent another message after its hello.
    WorkerInput { connection: u64, said: WorkerInput },
    /// It is over.
    Closed { connection: u64 },
}

/// Message from a worker.
#[derive(Debug)]
pub(crate) enum WorkerInput {
    /// Heartbeat that expects an echo.
    Heartbeat(u64),
    /// Reports of ended attempts. The worker expects an answer once they are durable.
    Reports(Reports),
    /// Leases whose attempts have started.
    Started(Vec<u64>),
    /// Number of further leases that the worker wants.
    Credits(u32),
    /// Requested part of an attempt's output.
    OutputPart(OutputPart),
}

/// One stream.
#[derive(Debug)]
struct Connection {
    outbox: Outbox,
    /// Kept to repeat the registration if the session could not be welcomed the first time.
    hello: RegisterWorker,
    /// Set when the registration is durable. Earlier messages are kept until then.
    session: Option<u64>,
    early: Vec<WorkerInput>,
    /// Number of report batches that are not durable yet.
    reports_in_flight: u32,
    /// Requests for outputs.
    reads: Reads,
}

/// Leader's knowledge of a session that is not in the replicated state.
#[derive(Debug)]
pub(crate) struct SessionInfo {
    pub(crate) name: Arc<str>,
    pub(crate) process: Option<ProcessIdentity>,
    connection: Option<u64>,
    credits: u32,
    told: SentRuns,
    /// Number of leases that expired since the last heartbeat of the session.
    expired: usize,
}

impl SessionInfo {
    fn of(session: &Session) -> Self {
        Self {
            name: session.name().into(),
            process: session.process().cloned(),
            connection: None,
            credits: 0,
            told: SentRuns::default(),
            expired: 0,
        }
    }
}

/// All streams and sessions.
pub(crate) struct Sessions {
    connections: BTreeMap<u64, Connection>,
    soft: BTreeMap<u64, SessionInfo>,
    liveness: Liveness,
    clock: Arc<dyn Clock>,
    present: Arc<ConnectedSessions>,
    /// Sessions that were ending when a new stream sent a hello for them, each with that stream.
    unwelcome: Vec<(u64, u64)>,
}

/// Returns the monotonic time in milliseconds, the unit of the liveness rules.
fn now_ms(clock: &dyn Clock) -> u64 {
    u64::try_from(clock.monotonic().as_millis()).unwrap_or(u64::MAX)
}

impl Sessions {
    pub(crate) fn new(timing: Timing, clock: Arc<dyn Clock>, present: Arc<ConnectedSessions>) -> Self {
        let (connections, soft, liveness) = (BTreeMap::new(), BTreeMap::new(), Liveness::new(timing));
        Self { connections, soft, liveness, clock, present, unwelcome: Vec::new() }
    }

    /// Starts a term as leader. Treats every session in the state as if its worker had just sent a heartbeat.
    pub(crate) fn begin_term(&mut self, state: &State) {
        let now_ms = now_ms(&*self.clock);
        self.soft.retain(|id, _| state.session(*id).is_some());
        self.liveness.became_leader(now_ms, state.sessions().map(|session| (session.id(), session.lease_ttl_ms())));
        for session in state.sessions() {
            let soft = self.soft.entry(session.id()).or_insert_with(|| SessionInfo::of(session));
            if soft.connection.is_some() && !self.liveness.stream_opened(session.id(), now_ms) {
                tracing::error!(
                    session = session.id(),
                    "a bug in muster: a session ended before its leader decided anything"
                );
            }
        }
    }

    /// Returns true if no worker is known.
    pub(crate) fn is_empty(&self) -> bool {
        self.soft.is_empty()
    }

    /// Closes every stream, and tells the workers the reason.
    pub(crate) fn cut_all(&mut self, status: &Status) {
        for connection in std::mem::take(&mut self.connections).into_values() {
            connection.outbox.fail(status.clone());
        }
        self.soft.values_mut().for_each(|soft| soft.connection = None);
        self.unwelcome.clear();
        self.present.all_went();
    }

    /// Adds a stream that sent a hello, and whose registration goes to the log.
    pub(crate) fn opened(&mut self, connection: u64, hello: RegisterWorker, outbox: Outbox) {
        let entry = Connection {
            outbox,
            hello,
            session: None,
            early: Vec::new(),
            reports_in_flight: 0,
            reads: Reads::default(),
        };
        self.connections.insert(connection, entry);
    }

    /// Returns the session of the stream, with the message. Returns `None` if the stream has no session yet, and keeps
    /// the message. Also returns `None` if the stream has ended.
    pub(crate) fn said(&mut self, connection: u64, said: WorkerInput) -> Option<(u64, WorkerInput)> {
        let entry = self.connections.get_mut(&connection)?;
        if let Some(session) = entry.session {
            return Some((session, said));
        }
        if entry.early.len() < EARLY_MESSAGES_MAX {
            entry.early.push(said);
            return None;
        }
        let text = format!("more than {EARLY_MESSAGES_MAX} messages before the welcome");
        if let Some(entry) = self.connections.remove(&connection) {
            entry.outbox.fail(Status::resource_exhausted(text));
        }
        None
    }

    /// Counts a batch of reports. Returns false and closes the stream if too many batches are not durable yet.
    pub(crate) fn admit_reports(&mut self, connection: u64) -> bool {
        let Some(entry) = self.connections.get_mut(&connection) else { return true };
        entry.reports_in_flight += 1;
        if entry.reports_in_flight <= REPORTS_IN_FLIGHT_MAX {
            return true;
        }
        let outbox = entry.outbox.clone();
        self.closed(connection);
        let text = format!("more than {REPORTS_IN_FLIGHT_MAX} unacknowledged batches of reports");
        outbox.fail(Status::resource_exhausted(text));
        false
    }

    /// Handles a batch of reports that is durable: its worker may forget it.
    pub(crate) fn reports_done(&mut self, connection: u64, seq: u64) {
        if let Some(entry) = self.connections.get_mut(&connection) {
            entry.reports_in_flight = entry.reports_in_flight.saturating_sub(1);
        }
        self.send_to(connection, Kind::ReportsDone(ReportsDone { seq }));
    }

    /// Removes a stream that has ended. Returns the session that has no stream now.
    pub(crate) fn closed(&mut self, connection: u64) -> Option<u64> {
        let session = self.connections.remove(&connection)?.session?;
        let soft = self.soft.get_mut(&session).filter(|soft| soft.connection == Some(connection))?;
        (soft.connection, soft.credits) = (None, 0);
        self.liveness.stream_closed(session, now_ms(&*self.clock));
        self.present.went(session);
        Some(session)
    }

    /// Closes a stream that is refused or no longer wanted.
    pub(crate) fn refused(&mut self, connection: u64, status: Status) {
        let outbox = self.connections.get(&connection).map(|entry| entry.outbox.clone());
        self.closed(connection);
        if let Some(outbox) = outbox {
            outbox.fail(status);
        }
    }

    /// Assigns a stream to its session after the registration is durable, in place of an older stream. Returns the
    /// messages that the worker sent in the meantime. Returns `None` if the stream has ended. Also returns `None` if
    /// the session is ending, and must not be welcomed before that is settled; see [`Sessions::hellos_due`].
    pub(crate) fn bind(&mut self, connection: u64, session: &Session) -> Option<Vec<WorkerInput>> {
        let (id, now_ms) = (session.id(), now_ms(&*self.clock));
        let soft = self.soft.entry(id).or_insert_with(|| SessionInfo::of(session));
        self.liveness.joined(id, session.lease_ttl_ms(), now_ms);
        let entry = self.connections.get_mut(&connection)?;
        if !self.liveness.stream_opened(id, now_ms) {
            self.unwelcome.push((id, connection));
            return None;
        }
        entry.session = Some(id);
        let early = std::mem::take(&mut entry.early);
        let before = soft.connection.replace(connection);
        (soft.credits, soft.expired, soft.told) = (0, 0, SentRuns::default());
        self.present.came(id);
        if let Some(before) = before.and_then(|before| self.connections.remove(&before)) {
            before.outbox.fail(Status::aborted("the same session connected again: the newer stream is used"));
        }
        Some(early)
    }

    /// Sends a message to a session, if it has a stream. A worker that reads no messages loses its stream.
    pub(crate) fn send(&mut self, session: u64, kind: Kind) {
        let Some(connection) = self.soft.get(&session).and_then(|soft| soft.connection) else { return };
        self.send_to(connection, kind);
    }

    /// Sends a message on a stream, if the stream still exists.
    pub(crate) fn send_to(&mut self, connection: u64, kind: Kind) {
        let Some(entry) = self.connections.get(&connection) else { return };
        if entry.outbox.send(kind) {
            return;
        }
        let session = self.closed(connection);
        tracing::warn!(connection, session, "a worker reads no messages: closed its stream, the worker may reconnect");
    }

    /// Sets the number of leases that the worker wants now.
    pub(crate) fn set_credits(&mut self, session: u64, credits: u32) {
        if let Some(soft) = self.soft.get_mut(&session) {
            soft.credits = credits;
        }
    }

    /// Reduces the session's credits after a grant was planned.
    pub(crate) fn spend_credit(&mut self, session: u64) {
        if let Some(soft) = self.soft.get_mut(&session) {
            soft.credits = soft.credits.saturating_sub(1);
        }
    }

    /// Returns the number of leases that each session would take now. Includes only sessions that have a stream, sent
    /// messages recently and asked for leases.
    pub(crate) fn credits(&self) -> BTreeMap<u64, u32> {
        let willing = |id: u64, soft: &SessionInfo| soft.credits > 0 && self.liveness.is_working(id);
        self.soft.iter().filter(|(id, soft)| willing(**id, soft)).map(|(id, soft)| (*id, soft.credits)).collect()
    }

    /// Returns the session, if it is known.
    pub(crate) fn get(&self, session: u64) -> Option<&SessionInfo> {
        self.soft.get(&session)
    }

    /// Returns the stream of the worker with this name. The outer `None` means that no such worker is known, the inner
    /// `None` that it has no stream.
    pub(crate) fn connection_of(&self, worker: &str) -> Option<Option<u64>> {
        let is_it = |id: u64, soft: &SessionInfo| *soft.name == *worker && !self.liveness.is_ending(id);
        self.soft.iter().find(|(id, soft)| is_it(**id, soft)).map(|(_, soft)| soft.connection)
    }

    /// Returns the requests for output on a stream.
    pub(crate) fn reads(&mut self, connection: u64) -> Option<&mut Reads> {
        self.connections.get_mut(&connection).map(|entry| &mut entry.reads)
    }

    /// Returns the runs that the session's worker was told of, if the worker has a stream.
    pub(crate) fn told(&mut self, session: u64) -> Option<&mut SentRuns> {
        let soft = self.soft.get_mut(&session)?;
        soft.connection.is_some().then_some(&mut soft.told)
    }

    /// Forgets that workers were told of these runs. Returns the sessions with a stream whose workers were told, each
    /// with its runs.
    pub(crate) fn forget_runs(&mut self, runs: &[u64]) -> Vec<(u64, Vec<u64>)> {
        let mut knew = Vec::new();
        for (session, soft) in self.soft.iter_mut().filter(|(_, soft)| soft.connection.is_some()) {
            let of_session: Vec<_> = runs.iter().copied().filter(|run| soft.told.forget(*run)).collect();
            if !of_session.is_empty() {
                knew.push((*session, of_session));
            }
        }
        knew
    }
}
