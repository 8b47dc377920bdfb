//! Serves the requests that a peer may send on an accepted connection.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteRequest};

use super::frames::{self, Frame};
use super::link::{Reader, Writer, halves};
use super::local_node::LocalNode;
use super::messages::{
    Framed, Hello, Purpose, ReadIndex, ReadIndexAsked, Refused, Transfer, Transferred, VoteAnswer, VoteAsked,
    VoteRecord, log_id, position_record,
};
use super::{Dialled, appends, transfer, vote_guard};
use crate::blocking::blocking;
use crate::limits::{PEER_CHECK_MS, PEER_CONNECT_MS_MAX, PEER_FRAME_BYTES_MAX, PEER_HELLO_BYTES_MAX};
use crate::state_machine::{Raft, Shared};
use crate::type_config::Vote;

/// Serves one connection until it ends. The caller has already read its [`super::PEER_MAGIC`].
pub(crate) async fn serve(me: Arc<LocalNode>, shared: Arc<Shared>, caller: Dialled) -> io::Result<()> {
    let Dialled { stream, known_as } = caller;
    let (mut reader, mut writer) = halves(stream);
    let limit = Duration::from_millis(PEER_CONNECT_MS_MAX);
    let hello = tokio::time::timeout(limit, frames::expect(&mut reader, PEER_HELLO_BYTES_MAX)).await;
    let hello: Hello = hello.map_err(|_| io::Error::from(io::ErrorKind::TimedOut)).flatten()?.message()?;
    let greeted = me.clone();
    let said = hello.clone();
    let welcome = blocking(move || greeted.welcome(&said, known_as.as_deref())).await?;
    frames::send(&mut writer, &welcome).await?;
    if !welcome.refused.is_empty() {
        if me.refusals.is_news(&hello.from_name, &welcome.refused) {
            tracing::warn!(from = hello.from_name, why = welcome.refused, "a peer was refused");
        }
        return Ok(());
    }
    let Some(raft) = me.raft().cloned() else { return Ok(()) };
    let serving = async {
        match hello.purpose() {
            Purpose::Ask => Ok(()),
            Purpose::Append => appends::serve(&raft, me.clone(), reader, writer).await,
            Purpose::Control => questions(&raft, &me, reader, writer).await,
            Purpose::Snapshot => transfer::receive(&raft, &shared, hello.from, reader, writer).await,
        }
    };
    let removed = async {
        while !me.is_outsider(&hello.from_name) {
            tokio::time::sleep(Duration::from_millis(PEER_CHECK_MS)).await;
        }
    };
    tokio::select! {
        biased;
        served = serving => served,
        () = removed => Ok(()),
    }
}

/// Answers one question after another.
async fn questions(raft: &Raft, me: &LocalNode, mut reader: Reader, mut writer: Writer) -> io::Result<()> {
    while let Some(frame) = frames::next(&mut reader, PEER_FRAME_BYTES_MAX).await? {
        match frame.kind {
            VoteAsked::KIND => answer(&mut writer, vote(raft, me, frame.message()?).await?).await?,
            Transfer::KIND => answer(&mut writer, handed_over(raft, me, frame).await?).await?,
            ReadIndexAsked::KIND => answer(&mut writer, read_index(raft).await).await?,
            other => return Err(frames::invalid(format!("a request of the unknown kind {other}"))),
        }
    }
    Ok(())
}

async fn answer<A: Framed>(writer: &mut Writer, answer: Result<A, String>) -> io::Result<()> {
    match answer {
        Ok(answer) => frames::send(writer, &answer).await,
        Err(why) => frames::send(writer, &Refused { why }).await,
    }
}

pub(crate) async fn vote(raft: &Raft, me: &LocalNode, asked: VoteAsked) -> io::Result<Result<VoteAnswer, String>> {
    if !me.vote_guard.may_vote_for(log_id(asked.last.as_ref())) {
        return Ok(Err("this node truncated its log and has not caught up: it does not vote".into()));
    }
    let last = vote_guard::last_of(raft);
    let goes_first = || me.goes_first(asked.vote.node) && last >= log_id(asked.last.as_ref());
    if asked.pre && (goes_first() || me.has_just_voted(raft).await) {
        let vote = VoteRecord::from(&raft.metrics().borrow_watched().vote);
        return Ok(Ok(VoteAnswer { vote, last: position_record(last.as_ref()), granted: false }));
    }
    let request = VoteRequest {
        vote: Vote::from(&asked.vote),
        last_log_id: log_id(asked.last.as_ref()),
        leadership_transfer_from: if asked.transfer { vote_before(raft, asked.vote.term).await } else { None },
    };
    let answer = if asked.pre { raft.pre_vote(request).await } else { raft.vote(request).await };
    Ok(answer.map_err(|error| error.to_string()).map(|answer| VoteAnswer {
        vote: VoteRecord::from(&answer.vote),
        last: position_record(answer.last_log_id.as_ref()),
        granted: answer.vote_granted,
    }))
}

/// Returns this node's vote if it is for the term before `term`. Only that term's leader can have handed over, and the
/// lease of any other leader must hold.
async fn vote_before(raft: &Raft, term: u64) -> Option<Vote> {
    // If the core has stopped, its own answer gives the reason.
    let own = raft.with_raft_state(|state| *state.vote_ref()).await.ok()?;
    (own.leader_id.term + 1 == term).then_some(own)
}

async fn handed_over(raft: &Raft, me: &LocalNode, frame: Frame) -> io::Result<Result<Transferred, String>> {
    let asked: Transfer = frame.message()?;
    let request = TransferLeaderRequest::new(Vote::from(&asked.from), asked.to, log_id(asked.last.as_ref()));
    if asked.to == *raft.node_id() {
        // Set this before the node stands for election, which happens at once.
        me.handed(Some(asked.from.term));
    }
    let taken = raft.handle_transfer_leader(request).await;
    if !matches!(taken, Ok(Ok(()))) {
        me.handed(None);
    }
    Ok(match taken {
        Ok(Ok(())) => Ok(Transferred {}),
        Ok(Err(refused)) => Err(refused.to_string()),
        Err(fatal) => Err(fatal.to_string()),
    })
}

async fn read_index(raft: &Raft) -> Result<ReadIndex, String> {
    let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await.map_err(|error| error.to_string())?;
    Ok(ReadIndex { index: linearizer.read_log_id().index() })
}
