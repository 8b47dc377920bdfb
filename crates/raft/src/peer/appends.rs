//! Serves a leader's connection for entries and heartbeats.

use std::io;
use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;

use super::frames;
use super::link::{Reader, Writer};
use super::local_node::LocalNode;
use super::messages::{Append, Appended, LogSample, VoteRecord, log_id, position_record};
use crate::limits::{APPENDS_IN_FLIGHT_MAX, PEER_FRAME_BYTES_MAX};
use crate::membership::PositionRecord;
use crate::pace::{self, Pace};
use crate::state_machine::Raft;
use crate::type_config::{LogId, TypeConfig, Vote};

/// A request that was passed to the core.
struct Received {
    vote: Vote,
    commit: Option<LogId>,
    pace: Pace,
}

/// Passes requests to the core as they arrive, and answers them in order.
pub(super) async fn serve(raft: &Raft, me: Arc<LocalNode>, reader: Reader, mut writer: Writer) -> io::Result<()> {
    let (passed, mut unanswered) = mpsc::channel(2 * APPENDS_IN_FLIGHT_MAX);
    let requests = futures::stream::unfold((reader, me.clone(), passed), |(mut reader, me, passed)| async move {
        let next = next_append(&mut reader).await;
        let (request, pace) =
            next.inspect_err(|error| tracing::debug!(%error, "a connection for entries is broken")).ok()??;
        me.heard();
        let received = Received { vote: request.vote, commit: request.leader_commit, pace };
        passed.send(received).await.ok()?;
        Some((request, (reader, me, passed)))
    });
    let mut answers = raft.stream_append(requests).boxed();
    let mut bytes = Vec::new();
    while let Some(request) = flush_unless_ready(&mut writer, unanswered.recv()).await? {
        let answer = flush_unless_ready(&mut writer, answers.next()).await?;
        let answer = answer.ok_or(io::ErrorKind::BrokenPipe)?.map_err(io::Error::other)?;
        if let Ok(matched) = answer {
            me.vote_guard.matched(matched, &request.vote, request.commit);
            // Only now it is certain that the sender is the leader.
            me.follow_pace(request.pace);
            flush_unless_ready(&mut writer, me.unflushed.disk_works()).await?;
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

fn appended(answer: &AppendResult<TypeConfig>) -> Appended {
    let mut appended = Appended { slower: pace::pace().said(), ..Appended::default() };
    match answer {
        Ok(matched) => appended.matched = position_record(matched.as_ref()),
        Err(AppendError::Conflict { log_id, hint }) => {
            appended.conflict = position_record(Some(log_id));
            let positions = hint.as_ref().map(|hint| hint.log_ids.iter().map(PositionRecord::from).collect());
            appended.hint = positions.map(|positions| LogSample { positions });
        }
        Err(AppendError::HigherVote(vote)) => appended.higher = Some(VoteRecord::from(vote)),
    }
    appended
}
