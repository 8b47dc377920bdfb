//! Events for the main loop.

use muster_core::{Applied, LogPosition};
use muster_proto::Bytes;
use muster_proto::v1::AttemptReport;
use muster_proto::v1::command::Kind;

use crate::consensus::{Leadership, ProposeError};
use crate::leader::pending::ReplySender;
use crate::leader::worker_sessions::WorkerEvent;
use crate::output::request::Wanted;

/// Events that the main loop reacts to.
#[derive(Debug)]
pub(crate) enum Event {
    /// Command of a client, already checked by its API method.
    Propose { kind: Kind, reply: ReplySender },
    /// Event on a worker's stream.
    Worker(WorkerEvent),
    /// A client reads the output of an attempt on a worker.
    ReadOutput(Wanted),
    /// Reports from the spool of a session whose process has exited.
    SpoolRead { session: u64, reports: Result<Vec<AttemptReport>, String> },
    /// Result of archiving a run: the digest of its durable archive, or none if there is no archive.
    Archived { run: u64, digest: Result<Option<Bytes>, String> },
    /// The oldest entry in flight was applied or failed.
    Landed(Landed),
    /// Tick of the counter that detects silent workers.
    Tick,
    /// Log time must advance.
    TimeDue,
    /// The current leadership, at the start and after every change.
    Leadership(Leadership),
    /// Permanent storage failure.
    Failed(String),
    /// Request to stop.
    Shutdown,
}

/// Outcome of a proposed entry.
pub(crate) type Landed = Result<(LogPosition, Applied), ProposeError>;
