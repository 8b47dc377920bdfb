//! Sending side of a worker's stream: a bounded queue that the main loop never waits for.

use std::sync::Arc;

use muster_proto::v1::CoordinatorMessage;
use muster_proto::v1::coordinator_message::Kind;
use tokio::sync::{mpsc, watch};
use tonic::{Code, Status};

use crate::auth::audit::{Audit, AuditedCall};
use crate::limits::SESSION_OUTBOX_MESSAGES_MAX;

/// Message to a worker, or the status that ends its stream.
pub(crate) type Message = Result<CoordinatorMessage, Status>;

/// Sending end. The stream ends after the queued messages when this is dropped.
#[derive(Debug)]
pub(crate) struct Outbox {
    messages: mpsc::Sender<Message>,
    /// Tells the task that reads from the worker when the outbox is dropped. That task then ends, too.
    _alive: watch::Receiver<()>,
    pub(crate) join: Option<Box<Join>>,
}

/// A worker's request to join. The audit trail gets its answer.
#[derive(Debug)]
pub(crate) struct Join {
    pub(crate) audit: Arc<Audit>,
    pub(crate) call: AuditedCall,
    pub(crate) worker: String,
}

/// The ends of an [`Outbox`] that belong to the stream.
pub(crate) struct Ends {
    pub(crate) messages: mpsc::Receiver<Message>,
    /// `closed()` resolves when the outbox is dropped.
    pub(crate) alive: watch::Sender<()>,
}

impl Outbox {
    pub(crate) fn new() -> (Self, Ends) {
        let (messages, received) = mpsc::channel(SESSION_OUTBOX_MESSAGES_MAX);
        let (alive, watched) = watch::channel(());
        (Self { messages, _alive: watched, join: None }, Ends { messages: received, alive })
    }

    /// Sends a message. Returns false if the queue is full or the worker is disconnected.
    pub(crate) fn send(&self, kind: Kind) -> bool {
        if let (Kind::Welcome(_), Some(join)) = (&kind, &self.join) {
            join.audit.once(&join.call, join.worker.clone(), None);
        }
        self.messages.try_send(Ok(CoordinatorMessage { kind: Some(kind) })).is_ok()
    }

    /// Ends the stream with an error. The error is lost only if the worker reads no messages anyway.
    pub(crate) fn fail(self, status: Status) {
        let is_refused =
            matches!(status.code(), Code::PermissionDenied | Code::FailedPrecondition | Code::AlreadyExists);
        if let Some(join) = self.join.as_ref().filter(|_| is_refused) {
            join.audit.once(&join.call, join.worker.clone(), Some(&Status::permission_denied(status.message())));
        }
        if self.messages.try_send(Err(status)).is_err() {
            tracing::debug!("a worker's stream ends without its reason: the worker reads no messages");
        }
    }
}
