//! The last message of a session: nothing of it runs any more, so the coordinator need not wait for its leases to end.
//!
//! A worker that ends in order sends the message itself. If it was killed, its keeper kills everything and then becomes
//! the *messenger* ([`deliver`]): the worker's own program, with its arguments. The messenger reads the spool and dials
//! like the worker. It reports which attempts had ended and that all other ones are over. If the worker is restarted in
//! the meantime, its hello does the same, and the later of the two messages changes nothing. If no coordinator can be
//! reached, the leases end by themselves.

use std::time::Duration;

use muster_proto::layout::DataDir;
use muster_proto::v1::{
    CoordinatorMessage, Farewell, LeftOver, ProcessIdentity, WorkerMessage, coordinator_message, worker_message,
};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::error::WorkerError;
use crate::limits::{
    FAREWELL_ANSWER_MS_MAX, FAREWELL_PAUSE_MS, FAREWELL_TRIES_MAX, MESSENGER_MS_MAX, WORKER_END_MS_MAX,
};
use crate::recovery::unreported::LeftOvers;
use crate::session::uplink::{client, is_for_good, reason};
use crate::system::process_identity::{Liveness, own_identity, process_is_alive};

/// Command line data for a messenger: the session, and the worker process that must have exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MessengerArgs {
    pub(crate) session: u64,
    pub(crate) nonce: u64,
    pub(crate) pid: u32,
    pub(crate) start_ticks: u64,
}

impl MessengerArgs {
    /// Returns the argument that [`MessengerArgs::parse`] reads.
    pub(crate) fn to_arg(&self) -> String {
        let Self { session, nonce, pid, start_ticks } = self;
        format!("{session}.{nonce}.{pid}.{start_ticks}")
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.');
        let mut number = || parts.next()?.parse::<u64>().ok();
        let (session, nonce, pid, start_ticks) = (number()?, number()?, number()?, number()?);
        let pid = u32::try_from(pid).ok()?;
        parts.next().is_none().then_some(Self { session, nonce, pid, start_ticks })
    }
}

/// Messenger that reports to the coordinators in place of a killed worker.
#[derive(Debug)]
pub struct Messenger {
    /// Name of the worker.
    pub worker: String,
    /// The same value as in [`WorkerConfig`](crate::WorkerConfig).
    pub bearer: Option<MetadataValue<Ascii>>,
    /// The worker's data directory. A later process of the same worker may hold its lock.
    pub data: DataDir,
}

/// Reports that nothing of a killed worker's session runs any more, and which attempts had ended. `errand` is the last
/// argument that the keeper gave. Returns when this is recorded, when the worker turns out to be alive, or when its
/// directory was removed.
///
/// # Errors
/// [`WorkerError`]: something may still run, or nobody could be told.
pub async fn deliver(messenger: &Messenger, channels: &[Channel], errand: &str) -> Result<(), WorkerError> {
    let errand = MessengerArgs::parse(errand)
        .ok_or_else(|| WorkerError::Config(format!("{errand:?} is not an errand: only a keeper starts a messenger")))?;
    let (data, session) = (messenger.data.clone(), errand.session);
    let left = tokio::task::spawn_blocking(move || LeftOvers::of_session(&data, session)).await;
    let left = left.map_err(|error| WorkerError::Farewell { session, why: error.to_string() })??;
    if !is_gone(&errand).await? {
        return Ok(());
    }
    let farewell = Farewell {
        cluster: left.cluster().to_owned(),
        worker: messenger.worker.clone(),
        session,
        nonce: errand.nonce,
        in_order: false,
    };
    let said = say(channels, messenger.bearer.as_ref(), farewell, left.messages, MESSENGER_MS_MAX);
    tokio::select! {
        said = said => said.map_err(|why| WorkerError::Farewell { session, why }),
        () = removed(&messenger.data) => Ok(()),
    }
}

/// Returns true if the worker's process has exited. Waits briefly, because the keeper may notice the exit a moment
/// earlier.
async fn is_gone(errand: &MessengerArgs) -> Result<bool, WorkerError> {
    let own = own_identity().map_err(WorkerError::Identity)?;
    let process = ProcessIdentity { pid: errand.pid, start_ticks: errand.start_ticks, ..own };
    let gone = async {
        while process_is_alive(&process) != Liveness::Gone {
            tokio::time::sleep(Duration::from_millis(FAREWELL_PAUSE_MS)).await;
        }
    };
    Ok(tokio::time::timeout(Duration::from_millis(WORKER_END_MS_MAX), gone).await.is_ok())
}

/// Waits until the data directory is removed. After that, its results are no longer needed.
async fn removed(data: &DataDir) {
    while data.root().exists() {
        tokio::time::sleep(Duration::from_millis(FAREWELL_PAUSE_MS)).await;
    }
}

/// Sends the farewell to one coordinator after another, until one confirms that it is recorded.
///
/// # Errors
/// The reason from the last coordinator: none recorded it in time, or all refuse this worker.
pub(crate) async fn say(
    channels: &[Channel],
    bearer: Option<&MetadataValue<Ascii>>,
    farewell: Farewell,
    left: Vec<LeftOver>,
    wait_ms: u64,
) -> Result<(), String> {
    let kinds = left.into_iter().map(worker_message::Kind::LeftOver).chain([worker_message::Kind::Farewell(farewell)]);
    let messages: Vec<_> = kinds.map(|kind| WorkerMessage { kind: Some(kind) }).collect();
    let mut why = "no coordinator answers".to_owned();
    let saying = async {
        let mut refusals = 0;
        for channel in channels.iter().cycle().take(FAREWELL_TRIES_MAX) {
            match say_once(channel.clone(), bearer, messages.clone()).await {
                Ok(()) => return true,
                Err(status) => {
                    why = reason(&status);
                    refusals = if is_for_good(status.code()) { refusals + 1 } else { 0 };
                }
            }
            if refusals >= channels.len() {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(FAREWELL_PAUSE_MS)).await;
        }
        false
    };
    let said = tokio::time::timeout(Duration::from_millis(wait_ms), saying).await;
    if said.unwrap_or(false) { Ok(()) } else { Err(why) }
}

async fn say_once(
    channel: Channel,
    bearer: Option<&MetadataValue<Ascii>>,
    messages: Vec<WorkerMessage>,
) -> Result<(), Status> {
    let mut request = Request::new(tokio_stream::iter(messages));
    if let Some(bearer) = bearer {
        request.metadata_mut().insert("authorization", bearer.clone());
    }
    let mut client = client(channel);
    let answered = async {
        let mut answers = client.session(request).await?.into_inner();
        while let Some(CoordinatorMessage { kind }) = answers.message().await? {
            if matches!(kind, Some(coordinator_message::Kind::Goodbye(_))) {
                return Ok(());
            }
        }
        Err(Status::unavailable("the coordinator ended the stream without an answer"))
    };
    let late = |_| Status::deadline_exceeded("the coordinator does not answer");
    tokio::time::timeout(Duration::from_millis(FAREWELL_ANSWER_MS_MAX), answered).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_arguments_round_trip() {
        let errand = MessengerArgs { session: 7, nonce: u64::MAX, pid: 4_711, start_ticks: 99 };
        assert_eq!(MessengerArgs::parse(&errand.to_arg()), Some(errand));
        for text in ["", "1.2.3", "1.2.3.4.5", "1.2.99999999999.4", "a.2.3.4"] {
            assert_eq!(MessengerArgs::parse(text), None, "{text}");
        }
    }
}
