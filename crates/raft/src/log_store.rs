//! The log as the Raft library uses it: its operations, and what must be durable before each one returns.
//!
//! Votes are durable on return, in the log and outside of it (see [`crate::vote_file`]). Entries can be read on return.
//! They are durable when the library's callback is called, and only then does this node count towards a majority. Any
//! error is recorded in the failure cell *before* the library receives it, and stops the node.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Instant;

use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{OptionalSend, RaftTypeConfig};
use tokio::sync::oneshot;

use crate::blocking::blocking;
use crate::completion::Completion;
use crate::failure::Failure;
use crate::limits::LOG_READ_BYTES_MAX;
use crate::type_config::{Entry, LogId, TypeConfig, Vote};
use crate::unflushed::Unflushed;
use crate::vote_file::VoteFile;
use crate::wal::Wal;

#[derive(Clone)]
pub(crate) struct LogStore {
    wal: Arc<dyn Wal>,
    votes: Arc<VoteFile>,
    failure: Failure,
    unflushed: Unflushed,
}

impl LogStore {
    pub(crate) fn new(wal: Arc<dyn Wal>, votes: VoteFile, failure: Failure, unflushed: Unflushed) -> Self {
        Self { wal, votes: Arc::new(votes), failure, unflushed }
    }

    /// Returns the result. An error is recorded first.
    fn check<T>(&self, result: io::Result<T>) -> io::Result<T> {
        result.inspect_err(|error| {
            self.failure.record(explain(error));
        })
    }

    /// Starts a write and waits until it is on disk.
    async fn durably(&self, write: impl FnOnce(Completion) -> io::Result<()>) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        let completion = Completion::new(move |result| {
            // The receiver is dropped only together with the caller. Then nothing waits for the result.
            let _ = done.send(result);
        });
        self.check(write(completion))?;
        let result = durable.await.unwrap_or_else(|_| Err(io::Error::other("the log's writer ended")));
        self.check(result)
    }
}

/// Returns the text of an error for users.
pub(crate) fn explain(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::StorageFull {
        format!("{error}; free some space and start again: everything acknowledged is kept")
    } else {
        error.to_string()
    }
}

/// The library's callback. It is called in every case.
struct Flushed {
    callback: Option<IOFlushed<TypeConfig>>,
    failure: Failure,
}

impl Flushed {
    fn report(mut self, result: io::Result<()>) {
        self.call(result);
    }

    fn call(&mut self, result: io::Result<()>) {
        let Some(callback) = self.callback.take() else { return };
        if let Err(error) = &result {
            self.failure.record(explain(error));
        }
        callback.io_completed(result);
    }
}

impl Drop for Flushed {
    fn drop(&mut self) {
        self.call(Err(io::Error::other("the log's writer stopped without confirming this write")));
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to.max(from))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&range);
        self.check(self.wal.read(from, to, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        self.check(self.wal.read(start, end, LOG_READ_BYTES_MAX))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let logged = self.check(self.wal.pointers())?.vote;
        Ok(self.votes.higher(logged))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let pointers = self.check(self.wal.pointers())?;
        Ok(LogState { last_purged_log_id: pointers.purged, last_log_id: pointers.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        fail::fail_point!("raft-before-vote");
        if self.check(self.wal.pointers())?.vote.is_some_and(|saved| saved.leader_id == vote.leader_id) {
            // Raft needs only term and candidate on disk; the news that the candidate has won can wait.
            return self.check(self.wal.save_vote_lazily(vote));
        }
        let (votes, copy) = (self.votes.clone(), *vote);
        // Both writes run at the same time, because an election waits for both.
        let outside = async { self.check(blocking(move || votes.save(&copy)).await.flatten()) };
        let (logged, kept) = tokio::join!(self.durably(|done| self.wal.save_vote(vote, done)), outside);
        logged.and(kept)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        match committed {
            Some(committed) => self.check(self.wal.save_committed(&committed)),
            None => Ok(()),
        }
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.check(self.wal.pointers())?.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = <TypeConfig as RaftTypeConfig>::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        fail::fail_point!("raft-before-append");
        let flushed = Flushed { callback: Some(callback), failure: self.failure.clone() };
        let (began, unflushed) = (Instant::now(), self.unflushed.clone());
        unflushed.begin(began);
        let done = Completion::new(move |result| {
            let flushed = flushed;
            fail::fail_point!("raft-after-fsync");
            crate::fsync_times::record(began.elapsed());
            unflushed.end(Instant::now());
            flushed.report(result);
        });
        let appended = self.wal.append(entries.into_iter().collect(), done);
        fail::fail_point!("raft-after-append");
        self.check(appended)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        self.durably(|done| self.wal.truncate_after(last_log_id.as_ref(), done)).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        fail::fail_point!("raft-before-purge");
        if self.check(self.wal.pointers())?.last < Some(log_id) {
            // A snapshot of the leader replaces the whole log.
            return self.durably(|done| self.wal.purge(&log_id, done)).await;
        }
        // Waiting would stop heartbeats, and a lost purge only leaves the log longer.
        let failure = self.failure.clone();
        let done = Completion::new(move |result: io::Result<()>| {
            if let Err(error) = result {
                failure.record(explain(&error));
            }
        });
        self.check(self.wal.purge(&log_id, done))
    }
}
