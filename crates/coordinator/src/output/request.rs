//! Request for a part of the output of an attempt.

use muster_proto::v1::{OutputPart, TaskRef};
use tokio::sync::oneshot;

/// Reason why a worker did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoPart {
    /// No worker with this name is connected or expected back.
    Gone,
    /// The worker has no stream, or lost it during the request. It may reconnect.
    Away,
    /// Too many requests already wait for this worker's answers.
    Busy,
    /// The worker took too long.
    Late,
}

/// Requested part of an output.
#[derive(Debug)]
pub(crate) struct Wanted {
    /// Name of the worker that ran the attempt.
    pub(crate) worker: String,
    pub(crate) task: TaskRef,
    pub(crate) attempt: u32,
    pub(crate) offset: u64,
    pub(crate) reply: PartSender,
}

/// Channel for the answer to a request for a part of an output.
pub(crate) type PartSender = oneshot::Sender<Result<OutputPart, NoPart>>;
