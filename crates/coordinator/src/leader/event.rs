//! Events for the main loop, and their sources.

use std::time::Duration;

use futures::StreamExt;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::{BoxStream, FuturesOrdered};
use muster_core::leader::WorkerInput;
use muster_core::{Applied, LogPosition, Reply};
use muster_proto::Bytes;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{
    AttemptReport, Farewell, LeftOver, OutputPart, RegisterWorker, RestartAnswer, RestartWorkerRequest,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::outbox::Outbox;
use crate::api::refusal::Failure;
use crate::consensus::{Consensus, Leadership, ProposeError};
use crate::output::request::Wanted;

/// Channel for the answer to a client's command.
pub(crate) type ReplySender = oneshot::Sender<Result<Reply, Failure>>;

/// Events that the main loop reacts to.
#[derive(Debug)]
pub(crate) enum Event {
    /// Command of a client, already checked by its API method.
    Propose { kind: Kind, reply: ReplySender },
    /// Event on a worker's stream.
    Worker { stream: u64, event: WorkerEvent },
    /// A client reads the output of an attempt on a worker.
    ReadOutput(Wanted),
    /// An administrator restarts a worker.
    RestartWorker(RestartWorkerRequest, oneshot::Sender<RestartAnswer>),
    /// Reports from the spool of a session whose process has exited.
    SpoolRead { session: u64, reports: Result<Vec<AttemptReport>, String> },
    /// Result of archiving a run: the digest of its durable archive, or none if there is no archive.
    Archived { run: u64, digest: std::io::Result<Option<Bytes>> },
    /// The oldest entry in flight was applied or failed.
    EntryOutcome(EntryOutcome),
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
pub(crate) type EntryOutcome = Result<(LogPosition, Applied), ProposeError>;

/// Event on a worker's stream.
#[derive(Debug)]
pub(crate) enum WorkerEvent {
    /// The stream began with a hello.
    Hello { left: Vec<LeftOver>, hello: RegisterWorker, outbox: Outbox },
    /// The stream began with the report that nothing of a session runs any more.
    Farewell { left: Vec<LeftOver>, farewell: Farewell, outbox: Outbox },
    /// A message after the hello.
    Input(WorkerInput),
    /// A requested part of an attempt's output.
    OutputPart(OutputPart),
    /// The answer to an order to restart.
    Restart(RestartAnswer),
    /// The stream of a hello has ended.
    Closed,
}

/// Sources of events for the main loop.
pub(crate) struct Sources {
    inbox: mpsc::Receiver<Event>,
    urgent: mpsc::Receiver<Event>,
    pub(super) flights: FuturesOrdered<BoxFuture<'static, EntryOutcome>>,
    ticks: Interval,
    pub(super) time_due: Option<Instant>,
    leadership: BoxStream<'static, Leadership>,
    failed: BoxFuture<'static, String>,
}

impl Sources {
    pub(crate) fn new(
        consensus: &dyn Consensus,
        inbox: mpsc::Receiver<Event>,
        urgent: mpsc::Receiver<Event>,
        tick: Duration,
    ) -> Self {
        let mut ticks = tokio::time::interval(tick);
        // After a pause, the loop skips the ticks that it missed.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            inbox,
            urgent,
            flights: FuturesOrdered::new(),
            ticks,
            time_due: None,
            leadership: consensus.leadership(),
            failed: consensus.failed(),
        }
    }

    pub(super) async fn next(&mut self) -> Event {
        let flying = !self.flights.is_empty();
        let time_due = OptionFuture::from(self.time_due.map(tokio::time::sleep_until));
        tokio::select! {
            biased;
            why = &mut self.failed => Event::Failed(why),
            Some(outcome) = self.flights.next(), if flying => Event::EntryOutcome(outcome),
            Some(now) = self.leadership.next() => Event::Leadership(now),
            _ = self.ticks.tick() => Event::Tick,
            Some(()) = time_due => {
                self.time_due = None;
                Event::TimeDue
            }
            event = self.urgent.recv() => event.unwrap_or(Event::Shutdown),
            event = self.inbox.recv() => event.unwrap_or(Event::Shutdown),
        }
    }

    /// Returns the next event that already waits in the inbox, if any.
    pub(super) fn next_waiting(&mut self) -> Option<Event> {
        self.urgent.try_recv().or_else(|_| self.inbox.try_recv()).ok()
    }
}
