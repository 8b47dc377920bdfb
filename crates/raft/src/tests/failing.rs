//! A log whose disk misbehaves: nothing is acknowledged before it is durable, nothing is tried twice, and every waiting
//! caller gets the reason.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::Notify;

use super::support::{assert_runs, open_run, options, propose_runs, started};
use crate::completion::Completion;
use crate::start::{Role, open, start_with};
use crate::type_config::{Entry, EntryBytes, LogId, Vote};
use crate::wal::Wal;
use crate::wal_pointers::WalPointers;
use crate::{ProposeError, RaftHandle};
use muster_proto::Message;
use muster_proto::v1::LogEntry;
use muster_proto::version::LOG_ENTRY_FORMAT;

/// Behaviour of the disk when entries are appended.
#[derive(Clone, Copy, PartialEq)]
enum Mood {
    Well,
    /// The data is written, but the fsync does not end.
    Hanging,
    /// The write fails.
    Full,
}

struct MoodyWal {
    inner: Arc<dyn Wal>,
    mood: Mutex<Mood>,
    held: Mutex<Vec<Completion>>,
    holding: Arc<Notify>,
    writes: AtomicUsize,
}

impl MoodyWal {
    fn set(&self, mood: Mood) {
        *self.mood.lock() = mood;
    }

    fn release(&self) {
        self.set(Mood::Well);
        self.held.lock().drain(..).for_each(|done| done.complete(Ok(())));
    }
}

impl Wal for MoodyWal {
    fn pointers(&self) -> io::Result<WalPointers> {
        self.inner.pointers()
    }

    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.inner.read(from, to, bytes_max)
    }

    fn append(&self, entries: Vec<Entry>, done: Completion) -> io::Result<()> {
        self.writes.fetch_add(1, Ordering::SeqCst);
        let mood = *self.mood.lock();
        match mood {
            Mood::Well => self.inner.append(entries, done),
            Mood::Hanging => {
                self.inner.append(entries, Completion::new(|result| result.unwrap()))?;
                self.held.lock().push(done);
                self.holding.notify_one();
                Ok(())
            }
            Mood::Full => {
                done.complete(Err(io::ErrorKind::StorageFull.into()));
                Ok(())
            }
        }
    }

    fn save_vote(&self, vote: &Vote, done: Completion) -> io::Result<()> {
        self.writes.fetch_add(1, Ordering::SeqCst);
        self.inner.save_vote(vote, done)
    }

    fn save_vote_lazily(&self, vote: &Vote) -> io::Result<()> {
        self.inner.save_vote_lazily(vote)
    }

    fn save_committed(&self, committed: &LogId) -> io::Result<()> {
        self.inner.save_committed(committed)
    }

    fn truncate_after(&self, last: Option<&LogId>, done: Completion) -> io::Result<()> {
        self.inner.truncate_after(last, done)
    }

    fn purge(&self, upto: &LogId, done: Completion) -> io::Result<()> {
        if *self.mood.lock() != Mood::Hanging {
            return self.inner.purge(upto, done);
        }
        self.held.lock().push(done);
        self.holding.notify_one();
        self.inner.purge(upto, Completion::new(|result| result.unwrap()))
    }

    fn close(&self) -> io::Result<()> {
        self.inner.close()
    }
}

async fn moody() -> (TempDir, Arc<MoodyWal>, RaftHandle) {
    let dir = tempfile::tempdir().unwrap();
    let (wal, node) = moody_in(&dir).await;
    (dir, wal, node)
}

async fn moody_in(dir: &TempDir) -> (Arc<MoodyWal>, RaftHandle) {
    let mut opened = open(&options(dir.path()), Role::Alone).unwrap();
    let wal = Arc::new(MoodyWal {
        inner: opened.wal.clone(),
        mood: Mutex::new(Mood::Well),
        held: Mutex::default(),
        holding: Arc::default(),
        writes: AtomicUsize::new(0),
    });
    opened.wal = wal.clone();
    let node = start_with(options(dir.path()), opened, Role::Alone).await.unwrap();
    (wal, node)
}

/// Gives the consensus core and the state machine time to finish their pending work.
async fn settle(node: &RaftHandle) {
    for _ in 0..20 {
        node.raft().with_raft_state(|_| ()).await.unwrap();
        node.raft().with_state_machine(|_| Box::pin(async {})).await.unwrap();
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_durable_entries_are_applied() {
    let (_dir, wal, node) = moody().await;
    propose_runs(&node, 0..3).await;
    wal.set(Mood::Hanging);
    let mut proposal = Box::pin(node.propose(open_run(3)));
    tokio::select! {
        biased;
        result = &mut proposal => panic!("acknowledged without fsync: {result:?}"),
        () = wal.holding.notified() => {}
    }
    settle(&node).await;
    assert!(futures::poll!(&mut proposal).is_pending(), "acknowledged without fsync");
    node.read(|state| assert_runs(state, 3));

    wal.release();
    proposal.await.unwrap();
    node.read(|state| assert_runs(state, 4));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_write_stops_without_retry() {
    let (dir, wal, node) = moody().await;
    propose_runs(&node, 0..3).await;
    let failed = node.failed();
    wal.set(Mood::Full);
    let error = node.propose(open_run(3)).await.unwrap_err();
    let ProposeError::Storage(why) = &error else { panic!("{error}") };
    assert!(why.to_string().contains("free some space and start again"), "{why}");
    assert_eq!(failed.await, *why);

    let writes = wal.writes.load(Ordering::SeqCst);
    wal.set(Mood::Well);
    for n in 4..8 {
        let error = node.propose(open_run(n)).await.unwrap_err();
        assert!(matches!(&error, ProposeError::Storage(again) if again == why), "{error}");
    }
    assert_eq!(wal.writes.load(Ordering::SeqCst), writes, "something was written after the failure");
    let mut leadership = node.leadership();
    leadership.wait_for(|now| !now.is_leader).await.unwrap();
    node.shutdown().await.unwrap();

    let node = started(dir.path()).await;
    node.read(|state| assert_runs(state, 3));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unanswered_log_write_has_failed() {
    let (_dir, wal, node) = moody().await;
    wal.set(Mood::Hanging);
    let proposal = node.propose(open_run(0));
    let forget = async {
        wal.holding.notified().await;
        wal.held.lock().clear();
    };
    let (result, ()) = tokio::join!(proposal, forget);
    assert!(matches!(result, Err(ProposeError::Storage(_))), "{result:?}");
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_entry_format_stops_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = started(dir.path()).await;
    propose_runs(&node, 0..3).await;
    let newer = LogEntry { format: 99, ..open_run(3) };
    let written = node.raft().client_write(EntryBytes(newer.encode_to_vec().into())).await;
    assert!(written.is_err());
    let why = node.failed().await.to_string();
    let both = format!("has format 99, this muster reads up to {LOG_ENTRY_FORMAT}");
    assert!(why.contains(&both), "{why}");
    node.read(|state| assert_runs(state, 3));
    node.shutdown().await.unwrap();

    let error = crate::start(options(dir.path())).await.err().expect("too new").to_string();
    assert!(error.contains(&both), "{error}");
    let error = crate::offline::read_state(&dir.path().join("raft"), &crate::RealDisk).unwrap_err().to_string();
    assert!(error.contains(&both), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_or_late_proposal_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = started(dir.path()).await;
    let mut large = open_run(0);
    let Some(muster_proto::v1::command::Kind::OpenRun(open)) = &mut large.commands[0].kind else { unreachable!() };
    open.client = "x".repeat(crate::limits::ENTRY_BYTES_MAX);
    let error = node.propose(large).await.unwrap_err();
    assert!(matches!(error, ProposeError::TooLarge { .. }), "{error}");
    propose_runs(&node, 0..1).await;

    node.clone().shutdown().await.unwrap();
    let error = node.propose(open_run(1)).await.unwrap_err();
    assert!(matches!(error, ProposeError::ShuttingDown), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_election_syncs_its_vote_once() {
    let (dir, _, node) = moody().await;
    node.shutdown().await.unwrap();
    let (wal, node) = moody_in(&dir).await;
    assert_eq!(wal.writes.load(Ordering::SeqCst), 2, "the vote, and the first entry of the term");
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_purge_blocks_nothing_but_may_fail() {
    let (_dir, wal, node) = moody().await;
    propose_runs(&node, 0..3).await;
    node.snapshot().await.unwrap();
    wal.set(Mood::Hanging);
    node.raft().trigger().purge_log(1).await.unwrap();
    wal.holding.notified().await;
    tokio::time::timeout(std::time::Duration::from_secs(30), settle(&node)).await.expect("the core goes on");
    wal.held.lock().remove(0).complete(Err(io::ErrorKind::StorageFull.into()));
    assert!(node.failed().await.to_string().contains("free some space"));
    node.shutdown().await.unwrap();
}
