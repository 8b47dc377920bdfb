//! Sends the requests of the Raft library to a peer.
//!
//! Appending is pipelined: requests are sent as they arrive, and answers are read in the same order. The client dials
//! only after the first request of a series has arrived, because the library's pause after a failure comes before that
//! request.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, TryFutureExt};
use openraft::async_runtime::WatchReceiver;
use openraft::base::BoxFuture;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AsyncRuntime, OptionalSend};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::calls::{Call, late};
use super::frames;
use super::link::{Link, Reader, Writer};
use super::local_node::LocalNode;
use super::messages::{
    Append, Appended, EntryRecord, Framed, Purpose, Transfer, Transferred, VoteAnswer, VoteAsked, VoteRecord, log_id,
    position_record,
};
use super::transfer;
use crate::limits::{APPENDS_IN_FLIGHT_MAX, PEER_ANSWER_MS_MAX, PEER_FRAME_BYTES_MAX};
use crate::pace::{self, Pace};
use crate::runtime::Paced;
use crate::snapshot_store::{Snapshot, SnapshotRef};
use crate::type_config::{LogId, RaftNode, TypeConfig, Vote};

type Answer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Creates clients for the library.
pub(crate) struct Peers(pub(crate) Arc<LocalNode>);

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &RaftNode) -> Peer {
        Peer::new(self.0.clone(), target, node.clone())
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &RaftNode) -> Peer {
        Peer { for_heartbeats: true, ..self.new_client(target, node).await }
    }
}

/// A peer.
pub(crate) struct Peer {
    me: Arc<LocalNode>,
    target: u64,
    node: RaftNode,
    /// Time at which the last answered heartbeat was sent. The next one should follow soon.
    answered: Option<Instant>,
    for_heartbeats: bool,
}

impl Peer {
    pub(crate) fn new(me: Arc<LocalNode>, target: u64, node: RaftNode) -> Self {
        Self { me, target, node, answered: None, for_heartbeats: false }
    }

    /// Returns the current address of the peer. A member may have moved since this client was created.
    fn address(&self) -> String {
        let now = self.me.raft().map(|raft| raft.metrics().borrow_watched().membership_config.clone());
        let node = now.as_ref().and_then(|now| now.membership().get_node(&self.target));
        self.me.address_of(self.target, &node.unwrap_or(&self.node).address)
    }

    async fn link(&self, purpose: Purpose) -> io::Result<Link> {
        self.me.link(self.target, &self.address(), purpose).await
    }

    fn asked<Q>(&self, purpose: Purpose, question: Q, tells_distance: bool) -> Call<Q> {
        Call { to: self.target, address: self.address(), purpose, question, tells_distance }
    }

    /// Sends one question on a connection for questions, and returns the answer.
    pub(crate) async fn ask<Q: Framed + 'static, A: Framed + 'static>(
        &self,
        question: Q,
    ) -> io::Result<Result<A, String>> {
        self.me.ask(self.asked(Purpose::Control, question, false), |_| true).await
    }

    async fn ask_vote(&self, rpc: VoteRequest<TypeConfig>, pre: bool) -> io::Result<VoteResponse<TypeConfig>> {
        // If this node is elected, the peer must hear from it at once.
        self.me.warm(self.target, &self.address());
        if pre {
            self.me.stands();
        }
        let question = VoteAsked {
            vote: VoteRecord::from(&rpc.vote),
            last: position_record(rpc.last_log_id.as_ref()),
            transfer: rpc.leadership_transfer_from.is_some(),
            pre,
        };
        let answer = self.me.ask(self.asked(Purpose::Control, question, true), |_| true).await?;
        let answer: VoteAnswer = answer.map_err(io::Error::other)?;
        Ok(VoteResponse {
            vote: Vote::from(&answer.vote),
            vote_granted: answer.granted,
            last_log_id: log_id(answer.last.as_ref()),
        })
    }

    /// Sends a request that is the only one of its series, such as a heartbeat.
    async fn append_one(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Answer {
        let sent = (request.prev_log_id, last_of(request));
        let is_heartbeat = request.entries.is_empty();
        let begun = Instant::now();
        if let Some(before) = self.answered.take().filter(|_| is_heartbeat) {
            self.me.waited(begun - before);
        }
        // The peer closes its side after a refusal.
        let again = |answer: &Appended| answer.conflict.is_none() && answer.higher.is_none();
        let answer = self.me.ask(self.asked(Purpose::Append, append(request), is_heartbeat), again).await;
        let answer = answer.and_then(|answer| answer.map_err(io::Error::other)).map_err(|error| {
            // The peer may have restarted. Then it does not know of a longer lease.
            self.me.note_pace(self.target, Pace::USUAL);
            unreachable(&error)
        })?;
        self.me.note_pace(self.target, Pace::heard(answer.slower));
        self.answered = is_heartbeat.then_some(begun);
        understood(&answer, sent).map_err(|error| unreachable(&error).into())
    }
}

/// Gives up a vote or a heartbeat. The library would wait for it, and send no next heartbeat meanwhile.
async fn in_time<T: Send>(
    option: &RPCOption,
    call: impl Future<Output = Result<T, RPCError<TypeConfig>>> + Send,
) -> Result<T, RPCError<TypeConfig>> {
    Paced::timeout(option.hard_ttl(), call).await.map_err(Unreachable::from_string)?
}

fn unreachable(error: &io::Error) -> Unreachable<TypeConfig> {
    Unreachable::from_string(error)
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotRef;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<TypeConfig>, option: RPCOption) -> Answer {
        let mut answers = self.stream_append(Box::pin(futures::stream::once(async { rpc })), option).await?;
        let answer = answers.next().await;
        answer.ok_or_else(|| Unreachable::from_string("the connection ended before the answer"))?
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Answer>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let Some(first) = input.next().await else { return Ok(futures::stream::empty().boxed()) };
            let second = input.next().now_or_never();
            if matches!(second, Some(None)) {
                let answer = if self.for_heartbeats {
                    in_time(&option, self.append_one(&first)).await
                } else {
                    self.append_one(&first).await
                };
                return Ok(futures::stream::iter([answer]).boxed());
            }
            let Link { reader, writer } = self.link(Purpose::Append).await.map_err(|error| unreachable(&error))?;
            let (sent, answers_due) = mpsc::channel(APPENDS_IN_FLIGHT_MAX);
            let writing = AbortOnDrop(Some(tokio::spawn(write_appends(writer, first, second.flatten(), input, sent))));
            let answers = Answers { peer: self, reader, answers_due, writing };
            Ok(futures::stream::unfold(Some(answers), Answers::next).boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        in_time(&option, self.ask_vote(rpc, false).map_err(|error| unreachable(&error).into())).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        in_time(&option, self.ask_vote(rpc, true).map_err(|error| unreachable(&error).into())).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = async {
            let link = self.link(Purpose::Snapshot).await?;
            transfer::send(link, &vote, &snapshot).await
        };
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = sending => {
                let vote = sent.map_err(|error| unreachable(&error))?;
                Ok(SnapshotResponse { vote })
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let transfer = Transfer {
            from: VoteRecord::from(req.from_leader()),
            to: *req.to_node_id(),
            last: position_record(req.last_log_id()),
        };
        let answer: io::Result<Result<Transferred, String>> = self.ask(transfer).await;
        match answer {
            Ok(Ok(Transferred {})) => Ok(Ok(())),
            Ok(Err(why)) => Err(Unreachable::from_string(why).into()),
            Err(error) => Err(unreachable(&error).into()),
        }
    }
}

/// First and last log id of a sent request; needed to interpret the answer.
type Sent = (Option<LogId>, Option<LogId>);

/// Sends requests as they arrive. Returns the connection when they end.
async fn write_appends<S>(
    mut writer: Writer,
    first: AppendEntriesRequest<TypeConfig>,
    mut second: Option<AppendEntriesRequest<TypeConfig>>,
    mut input: S,
    sent: mpsc::Sender<Sent>,
) -> io::Result<Writer>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    let mut next = Some(first);
    let mut bytes = Vec::new();
    while let Some(request) = next.take() {
        bytes.clear();
        frames::encode(&append(&request), &mut bytes);
        if bytes.len() > PEER_FRAME_BYTES_MAX {
            let (count, size) = (request.entries.len(), bytes.len());
            return Err(io::Error::other(format!("{count} entries make a message of {size} bytes: a bug in muster")));
        }
        if sent.send((request.prev_log_id, last_of(&request))).await.is_err() {
            // The reader of the answers has stopped.
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        writer.write_all(&bytes).await?;
        next = second.take();
        if next.is_some() {
            continue;
        }
        next = match input.next().now_or_never() {
            Some(ready) => ready,
            None => {
                writer.flush().await?;
                input.next().await
            }
        };
    }
    writer.flush().await?;
    Ok(writer)
}

fn last_of(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

fn append(request: &AppendEntriesRequest<TypeConfig>) -> Append {
    Append {
        vote: VoteRecord::from(&request.vote),
        prev: position_record(request.prev_log_id.as_ref()),
        commit: position_record(request.leader_commit.as_ref()),
        entries: request.entries.iter().map(EntryRecord::from).collect(),
        slower: pace::pace().said(),
    }
}

/// A task that is aborted when the answers are dropped.
struct AbortOnDrop(Option<JoinHandle<io::Result<Writer>>>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }
}

/// The answers of one series of requests, in order.
struct Answers<'p> {
    peer: &'p mut Peer,
    reader: Reader,
    answers_due: mpsc::Receiver<Sent>,
    writing: AbortOnDrop,
}

impl<'p> Answers<'p> {
    async fn next(state: Option<Self>) -> Option<(Answer, Option<Self>)> {
        let mut this = state?;
        let Some(sent) = this.answers_due.recv().await else { return this.end().await };
        let limit = Duration::from_millis(PEER_ANSWER_MS_MAX);
        let answer = tokio::time::timeout(limit, frames::expect(&mut this.reader, PEER_FRAME_BYTES_MAX));
        let answer = answer.await.map_err(|_| late()).flatten().and_then(|frame| frame.message::<Appended>());
        match answer.and_then(|answer| understood(&answer, sent)) {
            Ok(Ok(matched)) => Some((Ok(Ok(matched)), Some(this))),
            // The peer closes its side after a refusal.
            Ok(Err(refused)) => Some((Ok(Err(refused)), None)),
            Err(error) => Some((Err(unreachable(&error).into()), None)),
        }
    }

    /// Ends the series after all requests were answered, and keeps the connection for later use.
    async fn end(mut self) -> Option<(Answer, Option<Self>)> {
        let task = self.writing.0.take()?;
        match task.await {
            Ok(Ok(writer)) => {
                let Self { peer, reader, .. } = self;
                peer.me.keep(peer.target, Purpose::Append, Link { reader, writer });
                None
            }
            Ok(Err(error)) => Some((Err(unreachable(&error).into()), None)),
            Err(error) => Some((Err(Unreachable::from_string(error).into()), None)),
        }
    }
}

fn understood(answer: &Appended, (prev, _last): Sent) -> io::Result<AppendResult<TypeConfig>> {
    if let Some(higher) = &answer.higher {
        return Ok(Err(AppendError::HigherVote(Vote::from(higher))));
    }
    if let Some(conflict) = &answer.conflict {
        let hint = answer.hint.as_ref().map(|hint| ConflictHint::new(hint.positions.iter().map(LogId::from).collect()));
        return Ok(Err(AppendError::Conflict { log_id: LogId::from(conflict), hint }));
    }
    let matched = log_id(answer.matched.as_ref());
    if matched < prev {
        return Err(frames::invalid("the answer matches less than was known to match"));
    }
    Ok(Ok(matched))
}
