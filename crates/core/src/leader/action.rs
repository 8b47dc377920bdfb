//! Output of the [`Leader`](super::Leader): the actions that its host carries out, in order.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_proto::v1::{ProcessIdentity, TaskRef, coordinator_message};

use crate::{Effect, Refusal, Reply};

/// The host's handle for the sender of a command.
pub trait Caller {
    /// Returns true if the sender no longer waits. Its command is then dropped, unless it is already in an entry.
    fn has_left(&self) -> bool;
}

/// A job for the host. Streams have the numbers that the host gave them.
#[derive(Debug)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Action<C> {
    /// Send a message to a worker.
    Send { stream: u64, message: coordinator_message::Kind },
    /// Close a stream after the messages that were sent on it.
    Close { stream: u64, why: CloseReason },
    /// Answer a caller whose command is durable and applied.
    Answer { caller: C, answer: Result<Reply, Refusal> },
    /// Read the spool of a process that has exited, and pass its reports to `Leader::spool_read`.
    ReadSpool { session: u64, process: ProcessIdentity },
    /// Inform watchers, and archive ended runs. Workers have already been sent their part of these effects.
    Publish(Vec<Effect>),
    /// Log or show an event. No rule depends on this.
    Notify(Notice),
}

/// Reason for closing a worker's stream.
#[derive(Debug, PartialEq)]
pub enum CloseReason {
    /// The session has ended, and the worker got its goodbye.
    Ended,
    /// The state refused the worker's hello or reports.
    Refused(Refusal),
    /// The same session opened a newer stream.
    Replaced,
    /// No heartbeat arrived for as long as a lease lasts.
    Silent,
    /// The worker sent too many messages before its welcome.
    TooManyEarlyMessages,
    /// Too many of the worker's reports wait for the log.
    TooManyReports,
}

/// An event for logs, progress displays and the simulator's checkers.
#[derive(Debug, PartialEq)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Notice {
    /// A session was welcomed on a stream.
    Connected { session: u64, stream: u64 },
    /// A session has no stream any more.
    Disconnected { session: u64 },
    /// Attempts have started; each is a token and a task. The `doubtful` tokens have failed, and get a check.
    Started { session: u64, worker: Arc<str>, attempts: Vec<(u64, TaskRef)>, doubtful: BTreeSet<u64> },
    /// Attempts that had started wait again; each is a run and a token.
    Postponed(Vec<(u64, u64)>),
    /// Attempts have ended; each is a run and a token.
    Reported(Vec<(u64, u64)>),
    /// Reports were over the size limit, and were shortened.
    ReportsCut { session: u64, count: usize },
    /// Results that a dead process of this worker left are recorded.
    Recovered { worker: String, attempts: u32 },
    /// The leases of a silent session were taken back.
    Expired { session: u64, leases: usize },
    /// A session has ended. `leases` includes those that expired before. `left`: the worker shut down in order.
    SessionEnded { session: u64, worker: String, reason: String, leases: usize, left: bool },
    /// The scheduler planned leases.
    Planned { leases: usize },
    /// A session was asked to return leases for idle slots.
    Recalled { session: u64, leases: usize },
}

/// Callers and streams whose commands were not recorded. The host knows the reason: it answers and closes them.
#[derive(Debug)]
#[must_use]
pub struct Unanswered<C> {
    /// Callers that wait.
    pub callers: Vec<C>,
    /// Streams that the leader has forgotten.
    pub streams: Vec<u64>,
}
