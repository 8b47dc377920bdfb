//! The stream to a coordinator: dials, passes on its messages, and dials again when the stream is lost. If there are
//! several coordinators, it dials the next one. It dials the same one again if that one reports a new leader. Every
//! coordinator forwards the stream to the leader.
//!
//! This module knows nothing about sessions. A lost stream is an event like any other, and the agent decides what must
//! be sent again.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use muster_proto::RETRY_ELSEWHERE;
use muster_proto::limits::MESSAGE_BYTES_MAX;
use muster_proto::v1::{CoordinatorMessage, WorkerMessage, coordinator_message, worker_message};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use super::probe::better_coordinator;
use crate::limits::{DIAL_MS_MAX, DIAL_MS_MIN, OUTGOING_MESSAGES_MAX, RECONNECT_MS_MAX, RECONNECT_MS_MIN};
use crate::rpc::workers_client::WorkersClient;

/// Event on the connection to the coordinator.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A stream is being opened. Messages that are sent now are the first on it.
    Connected,
    /// The coordinator sent a message.
    Said(coordinator_message::Kind),
    /// The stream is lost. The next one is dialled after a pause.
    Lost(String),
    /// Every coordinator has rejected this worker. The worker still dials again, as after a loss.
    Refused(Status),
}

type Dialling = Pin<Box<dyn Future<Output = Result<Streaming<CoordinatorMessage>, Status>> + Send>>;

enum State {
    Waiting(Instant),
    Dialling(Dialling),
    Open(Box<Streaming<CoordinatorMessage>>),
}

/// The connection to the coordinators, with one stream at a time.
pub(crate) struct Uplink {
    /// One channel for each coordinator; never empty.
    channels: Vec<Channel>,
    /// The search for a working coordinator, while a message has no answer.
    probe: Option<BoxFuture<'static, usize>>,
    /// Authorization for each stream, in addition to the identity of the connection.
    bearer: Option<MetadataValue<Ascii>>,
    /// Index of the coordinator to dial.
    at: usize,
    state: State,
    outgoing: Option<mpsc::Sender<WorkerMessage>>,
    /// Time since which no coordinator has sent a message; `None` while one does.
    down_since: Option<Instant>,
    /// Reason for the last loss of the stream to each coordinator. The same reason is logged only once.
    lost_because: Vec<String>,
    /// True for each coordinator whose last answer was a refusal that it would repeat.
    refused: Vec<bool>,
}

/// Creates the client for one coordinator.
pub(crate) fn client(channel: Channel) -> WorkersClient<Channel> {
    let client = WorkersClient::new(channel);
    client.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX)
}

impl Uplink {
    pub(crate) fn new(channels: Vec<Channel>, bearer: Option<MetadataValue<Ascii>>) -> Self {
        let count = channels.len();
        Self {
            channels,
            probe: None,
            bearer,
            at: 0,
            state: State::Waiting(Instant::now()),
            outgoing: None,
            down_since: Some(Instant::now()),
            lost_because: vec![String::new(); count],
            refused: vec![false; count],
        }
    }

    /// Waits for the next event. May be dropped at any await.
    pub(crate) async fn next(&mut self) -> LinkEvent {
        loop {
            match &mut self.state {
                State::Waiting(until) => {
                    tokio::time::sleep_until(*until).await;
                    self.dial();
                    return LinkEvent::Connected;
                }
                State::Dialling(dialling) => match dialling.await {
                    Ok(stream) => self.state = State::Open(Box::new(stream)),
                    Err(status) => return self.lost(status),
                },
                State::Open(stream) => {
                    let message = tokio::select! {
                        biased;
                        message = stream.message() => message,
                        Some(other) = OptionFuture::from(self.probe.as_mut()) => {
                            let lost = self.lost(Status::unavailable("it does not answer, and another one does"));
                            self.at = other;
                            return lost;
                        }
                    };
                    self.probe = None;
                    match message {
                        Ok(Some(CoordinatorMessage { kind: Some(said) })) => {
                            self.down_since = None;
                            let at = self.at % self.channels.len();
                            self.refused[at] = false;
                            return LinkEvent::Said(said);
                        }
                        // A message kind that this version of the worker does not know.
                        Ok(Some(CoordinatorMessage { kind: None })) => {}
                        Ok(None) => return self.lost(Status::unavailable("the coordinator ended the stream")),
                        Err(status) => return self.lost(status),
                    }
                }
            }
        }
    }

    fn dial(&mut self) {
        let (outgoing, messages) = mpsc::channel(OUTGOING_MESSAGES_MAX);
        self.outgoing = Some(outgoing);
        let mut client = client(self.channels[self.at % self.channels.len()].clone());
        let mut request = Request::new(ReceiverStream::new(messages));
        if let Some(bearer) = &self.bearer {
            request.metadata_mut().insert("authorization", bearer.clone());
        }
        // A timeout is not a rejection, and the next coordinator may work. Slow coordinators get more time in the next
        // round.
        let least = if self.channels.len() > 1 { DIAL_MS_MIN } else { DIAL_MS_MAX };
        let limit = Duration::from_millis(least.saturating_add(self.down_ms()).min(DIAL_MS_MAX));
        let dialling = async move {
            let late = |_| Status::deadline_exceeded(format!("no answer within {} ms", limit.as_millis()));
            Ok(tokio::time::timeout(limit, client.session(request)).await.map_err(late)??.into_inner())
        };
        self.state = State::Dialling(Box::pin(dialling));
    }

    /// Sends a message on the current stream. Returns `false` if there is no stream or if it is stuck. Call
    /// [`Uplink::redial`] then.
    pub(crate) fn send(&mut self, message: worker_message::Kind) -> bool {
        let expects_answer = matches!(message, worker_message::Kind::Reports(_) | worker_message::Kind::Heartbeat(_));
        if expects_answer && self.probe.is_none() && self.channels.len() > 1 {
            self.probe = Some(Box::pin(better_coordinator(self.channels.clone(), self.at % self.channels.len())));
        }
        let message = WorkerMessage { kind: Some(message) };
        self.outgoing.as_ref().is_some_and(|outgoing| outgoing.try_send(message).is_ok())
    }

    /// Drops the stream and dials again after a pause. If there is another coordinator, dials that one.
    pub(crate) fn redial(&mut self) {
        self.at = self.at.wrapping_add(1);
        (self.outgoing, self.probe) = (None, None);
        self.down_since.get_or_insert_with(Instant::now);
        self.state = State::Waiting(Instant::now() + pause(self.down_ms()));
    }

    /// Returns all channels, beginning with the one in use. The ones before it may lead to coordinators that hang.
    pub(crate) fn channels_from_current(&self) -> Vec<Channel> {
        let mut channels = self.channels.clone();
        channels.rotate_left(self.at % self.channels.len());
        channels
    }

    fn down_ms(&self) -> u64 {
        self.down_since.map_or(0, |since| u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Handles a lost stream. A coordinator that rejects this worker may have outdated files, so the worker also tries
    /// the others.
    fn lost(&mut self, status: Status) -> LinkEvent {
        let at = self.at % self.channels.len();
        let is_well = matches!(self.state, State::Open(_)) && status.metadata().contains_key(RETRY_ELSEWHERE);
        self.redial();
        if is_well {
            self.at = at;
        }
        self.refused[at] = is_for_good(status.code());
        if self.refused.iter().all(|refused| *refused) {
            return LinkEvent::Refused(status);
        }
        let reason = reason(&status);
        if self.lost_because[at] != reason {
            tracing::warn!("lost the connection to the coordinator: {reason}");
            self.lost_because[at].clone_from(&reason);
        }
        LinkEvent::Lost(reason)
    }
}

/// Returns the pause before the next dial: at most a quarter of the outage so far, so that an election costs little
/// more than it takes. Half of it is random, so that many workers do not dial at the same time.
fn pause(down_ms: u64) -> Duration {
    let longest = (down_ms / 4).clamp(RECONNECT_MS_MIN, RECONNECT_MS_MAX);
    Duration::from_millis(longest / 2 + rand::random::<u64>() % (longest / 2 + 1))
}

/// Returns true if a coordinator would repeat this refusal.
pub(crate) fn is_for_good(code: Code) -> bool {
    let for_good = [
        Code::InvalidArgument,
        Code::PermissionDenied,
        Code::Unauthenticated,
        Code::FailedPrecondition,
        Code::Unimplemented,
    ];
    for_good.contains(&code)
}

/// Returns a readable reason. tonic only reports "transport error". The useful part, such as a problem with a
/// certificate, is in the error's source.
pub(crate) fn reason(status: &Status) -> String {
    let mut innermost: &dyn std::error::Error = status;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    let (said, from) = (status.message(), innermost.to_string());
    if std::error::Error::source(status).is_none() || from == said {
        said.to_owned()
    } else {
        format!("{said}: {from}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time of the first dial after an outage in which each dial fails at once, and the number of dials.
    fn back_after(outage_ms: u64) -> (u64, u32) {
        let (mut down_ms, mut dials) = (0, 0);
        while down_ms < outage_ms {
            (down_ms, dials) = (down_ms + pause(down_ms).as_millis() as u64, dials + 1);
        }
        (down_ms, dials)
    }

    #[test]
    fn redials_are_prompt_and_become_rare() {
        assert!(back_after(300).0 < 375);
        assert!(back_after(60_000).1 < 120);
    }
}
