//! The main loop's ends of the workers' streams: passes messages to and from the leader, and requests test output.

use muster_core::leader::limits::{EARLY_MESSAGES_MAX, REPORTS_IN_FLIGHT_MAX};
use muster_core::leader::{CloseReason, WorkerInput};
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{RestartAnswer, RestartOrder, RestartWorkerRequest};
use tokio::sync::oneshot;
use tonic::Status;

use super::MainLoop;
use super::event::WorkerEvent;
use super::outbox::Outbox;
use crate::api::refusal::refused;
use crate::net::retryable;
use crate::output::reads::{Reads, tell};
use crate::output::request::{NoPart, Wanted};

/// An open stream. Dropping it closes the stream, and fails its requests for output.
pub(super) struct WorkerStream {
    outbox: Outbox,
    reads: Reads,
    /// Caller that waits for the answer to an order to restart.
    restart: Option<oneshot::Sender<RestartAnswer>>,
}

impl MainLoop {
    pub(super) fn worker_event(&mut self, stream: u64, event: WorkerEvent) {
        match event {
            WorkerEvent::Hello { outbox, .. } | WorkerEvent::Farewell { outbox, .. } if !self.leadership.is_leader => {
                outbox.fail(retryable(Status::unavailable("this node is not the leader; connect to another one")));
            }
            WorkerEvent::Hello { left, hello, outbox } => {
                if let Err(why) = self.shared.read(|state| self.shared.encryption().check(state)) {
                    return outbox.fail(Status::unavailable(why));
                }
                self.compare(&hello);
                self.streams.insert(stream, WorkerStream { outbox, reads: Reads::default(), restart: None });
                self.with_leader(|leader, now| leader.hello(now, stream, hello, left));
            }
            WorkerEvent::Farewell { left, farewell, outbox } => {
                self.streams.insert(stream, WorkerStream { outbox, reads: Reads::default(), restart: None });
                self.with_leader(|leader, now| leader.farewell(now, stream, farewell, left));
            }
            WorkerEvent::Input(WorkerInput::Heartbeat(seq)) if !self.shared.consensus.leads_surely() => {
                tracing::debug!(stream, seq, "no echo: this leader may have been deposed");
            }
            WorkerEvent::Input(input) => self.with_leader(|leader, now| leader.worker_input(now, stream, input)),
            WorkerEvent::OutputPart(part) => {
                self.streams.entry(stream).and_modify(|open| open.reads.answered(part));
                self.request_output(stream);
            }
            WorkerEvent::Restart(answer) => {
                if let Some(reply) = self.streams.get_mut(&stream).and_then(|open| open.restart.take()) {
                    // The caller may have given up.
                    drop(reply.send(answer));
                }
            }
            WorkerEvent::Closed => {
                self.streams.remove(&stream);
                self.with_leader(|leader, now| leader.stream_closed(now, stream));
            }
        }
    }

    /// Sends a message, if the stream is still open. A worker that reads no messages loses its stream.
    pub(super) fn send(&mut self, stream: u64, mut message: Message) {
        if let Message::Leases(leases) = &mut message
            && let Err(status) = self.shared.encryption().decrypt_leases(leases)
        {
            tracing::error!(stream, "closed a worker's stream: {}", status.message());
            self.fail_stream(stream, status);
            return self.worker_event(stream, WorkerEvent::Closed);
        }
        let is_goodbye = matches!(message, Message::Goodbye(_));
        if self.streams.get(&stream).is_some_and(|open| !open.outbox.send(message)) && !is_goodbye {
            tracing::warn!(stream, "a worker reads no messages: closed its stream, the worker may reconnect");
            self.worker_event(stream, WorkerEvent::Closed);
        }
    }

    pub(super) fn close_stream(&mut self, stream: u64, why: &CloseReason) {
        let status = match why {
            CloseReason::Ended => return drop(self.streams.remove(&stream)),
            CloseReason::Refused(refusal) => refused(refusal),
            CloseReason::Replaced => Status::aborted("the same session connected again: the newer stream is used"),
            CloseReason::Silent => {
                tracing::warn!(stream, "a worker's stream is open but silent: closed it");
                Status::deadline_exceeded("no heartbeat for the lease's time to live")
            }
            CloseReason::TooManyEarlyMessages => {
                Status::resource_exhausted(format!("more than {EARLY_MESSAGES_MAX} messages before the welcome"))
            }
            CloseReason::TooManyReports => Status::resource_exhausted(format!(
                "more than {REPORTS_IN_FLIGHT_MAX} unacknowledged batches of reports"
            )),
        };
        self.fail_stream(stream, status);
    }

    pub(super) fn fail_stream(&mut self, stream: u64, status: Status) {
        if let Some(open) = self.streams.remove(&stream) {
            open.outbox.fail(status);
        }
    }

    /// Requests a part of an output from its worker.
    pub(super) fn read_output(&mut self, wanted: Wanted) {
        let Some(stream) = self.leader.stream_of(&wanted.worker) else { return tell(wanted.reply, Err(NoPart::Gone)) };
        let Some((stream, open)) = stream.and_then(|stream| Some((stream, self.streams.get_mut(&stream)?))) else {
            return tell(wanted.reply, Err(NoPart::Away));
        };
        open.reads.push(wanted);
        self.request_output(stream);
    }

    /// Passes an order to restart to a session. Drops `reply` if the session has no stream, or owes another answer.
    pub(super) fn restart_worker(&mut self, request: &RestartWorkerRequest, reply: oneshot::Sender<RestartAnswer>) {
        let RestartWorkerRequest { worker, session, check_only } = request;
        let is_current = self.shared.read(|state| state.session(*session).is_some_and(|known| known.name() == worker));
        if let Some(stream) = self.leader.stream_of(worker).flatten().filter(|_| is_current)
            && let Some(open) = self.streams.get_mut(&stream)
            && open.restart.as_ref().is_none_or(oneshot::Sender::is_closed)
        {
            open.restart = Some(reply);
            self.send(stream, Message::Restart(RestartOrder { check_only: *check_only, format_min: 0 }));
        }
    }

    fn request_output(&mut self, stream: u64) {
        while let Some(request) = self.streams.get_mut(&stream).and_then(|open| open.reads.next()) {
            self.send(stream, Message::ReadOutput(request));
        }
    }
}
