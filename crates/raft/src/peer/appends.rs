//! Serves a leader's connection for entries and heartbeats.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use openraft::async_runtime::Instant as _;
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;

use super::link::{Reader, Writer};
use super::local_node::LocalNode;
use super::messages::{Append, Appended, VoteRecord, log_id, position_record};
use super::{frames, heartbeats};
use crate::limits::{APPENDS_IN_FLIGHT_MAX, PEER_FRAME_BYTES_MAX};
use crate::pace::{self, Pace};
use crate::runtime::Moment;
use crate::state_machine::Raft;
use crate::type_config::{LogId, TypeConfig, Vote};

/// A request that was passed to the core.
#[derive(Clone, Copy)]
struct Received {
    vote: Vote,
    prev: Option<LogId>,
    commit: Option<LogId>,
    is_heartbeat: bool,
    pace: Pace,
    at: Moment,
}

/// Passes requests to the core as they arrive, and answers them in order.
pub(super) async fn serve(raft: &Raft, me: Arc<LocalNode>, reader: Reader, mut writer: Writer) -> io::Result<()> {
    let (passed, mut unanswered) = mpsc::channel(2 * APPENDS_IN_FLIGHT_MAX);
    let requests = futures::stream::unfold((reader, me.clone(), passed), |(mut reader, me, passed)| async move {
        let next = next_append(&mut reader).await;
        let (request, pace) =
            next.inspect_err(|error| tracing::debug!(%error, "a connection for entries is broken")).ok()??;
        me.heard();
        let received = Received {
            vote: request.vote,
            prev: request.prev_log_id,
            commit: request.leader_commit,
            is_heartbeat: request.entries.is_empty(),
            pace,
            at: Moment::now(),
        };
        passed.send(received).await.ok()?;
        Some((request, (reader, me, passed)))
    });
    let mut answers = Answers { raft, me: &me, of_core: raft.stream_append(requests).boxed(), due: VecDeque::new() };
    let mut bytes = Vec::new();
    while let Some(request) = flush_unless_ready(&mut writer, unanswered.recv()).await? {
        let answer = flush_unless_ready(&mut writer, answers.to(request)).await??;
        if answer.is_ok() {
            // Only now it is certain that the sender is the leader.
            me.follow_pace(request.pace);
        }
        bytes.clear();
        frames::encode(&appended(&answer), &mut bytes);
        writer.write_all(&bytes).await?;
        if answer.is_err() {
            break;
        }
    }
    writer.flush().await
}

/// Awaits `next`. Answers that are ready together leave in one packet.
async fn flush_unless_ready<T>(writer: &mut Writer, next: impl Future<Output = T>) -> io::Result<T> {
    let mut next = std::pin::pin!(next);
    if let Some(ready) = next.as_mut().now_or_never() {
        return Ok(ready);
    }
    writer.flush().await?;
    Ok(next.await)
}

struct Answers<'a> {
    raft: &'a Raft,
    me: &'a LocalNode,
    of_core: BoxStream<'a, Result<StreamAppendResult<TypeConfig>, Fatal<TypeConfig>>>,
    /// Requests that the core has not answered. All but the last are heartbeats that were answered early.
    due: VecDeque<Received>,
}

impl Answers<'_> {
    async fn to(&mut self, request: Received) -> io::Result<StreamAppendResult<TypeConfig>> {
        self.due.push_back(request);
        let (raft, me) = (self.raft, self.me);
        let early = async {
            request.is_heartbeat
                && me.durable.covers(request.vote, request.prev, Instant::now())
                && heartbeats::is_accepted(raft, request.vote, request.at).await
        };
        tokio::select! {
            biased;
            answer = self.last_of_core() => answer,
            true = early => Ok(Ok(request.prev)),
        }
    }

    /// Returns the core's answer to the last request. May be dropped at any await.
    async fn last_of_core(&mut self) -> io::Result<StreamAppendResult<TypeConfig>> {
        loop {
            let answer = self.of_core.next().await.ok_or(io::ErrorKind::BrokenPipe)?.map_err(io::Error::other)?;
            if let (Some(request), Ok(matched)) = (self.due.pop_front(), &answer) {
                self.me.durable.note(request.vote, *matched, Instant::now());
                self.me.vote_guard.matched(*matched, &request.vote, request.commit);
            }
            if self.due.is_empty() {
                return Ok(answer);
            }
        }
    }
}

async fn next_append(reader: &mut Reader) -> io::Result<Option<(AppendEntriesRequest<TypeConfig>, Pace)>> {
    let Some(frame) = frames::next(reader, PEER_FRAME_BYTES_MAX).await? else { return Ok(None) };
    let append: Append = frame.message()?;
    let entries: Result<Vec<_>, String> = append.entries.into_iter().map(|entry| entry.into_entry()).collect();
    let request = AppendEntriesRequest {
        vote: Vote::from(&append.vote),
        prev_log_id: log_id(append.prev.as_ref()),
        leader_commit: log_id(append.commit.as_ref()),
        entries: entries.map_err(frames::invalid)?,
    };
    Ok(Some((request, Pace::heard(append.slower))))
}

fn appended(answer: &StreamAppendResult<TypeConfig>) -> Appended {
    let mut appended = Appended { slower: pace::pace().said(), ..Appended::default() };
    match answer {
        Ok(matched) => appended.matched = position_record(matched.as_ref()),
        Err(StreamAppendError::Conflict(at)) => appended.conflict = position_record(Some(at)),
        Err(StreamAppendError::HigherVote(vote)) => appended.higher = Some(VoteRecord::from(vote)),
    }
    appended
}
