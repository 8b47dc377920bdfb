//! The durable log behind a trait: entries, the vote, and how far entries are committed and purged.
//!
//! [`RaftLogWal`] is the real implementation, based on the `raft-log` crate. Its writer thread does one write and one
//! fsync for several writes that are waiting, and calls the [`Completion`]s in order. Only `log_store` calls it;
//! tests use other logs in its place. Calls change memory at once and return. Nothing is durable before the completion
//! reports it.

use crate::completion::Completion;
use crate::wal_pointers::WalPointers;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;

use crate::codec::{WalLogId, WalPayload, WalTypes, WalVote};
use crate::disk::{Disk, RealDisk};
use crate::error::with_path;
use crate::limits;
use crate::type_config::{Entry, LogId, Vote};
use crate::wal_scan::file_offset;

/// A durable log. All writes take effect in the order of the calls.
pub(crate) trait Wal: Send + Sync + 'static {
    /// Returns the positions in the log, including writes that are not yet durable.
    fn pointers(&self) -> io::Result<WalPointers>;
    /// Returns the existing entries with indices in `from..to`: about `bytes_max` at most, but at least one entry.
    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>>;
    /// Adds entries. They can be read at once.
    fn append(&self, entries: Vec<Entry>, done: Completion) -> io::Result<()>;
    /// Replaces the vote.
    fn save_vote(&self, vote: &Vote, done: Completion) -> io::Result<()>;
    /// Replaces the vote. This becomes durable with the next write.
    fn save_vote_lazily(&self, vote: &Vote) -> io::Result<()>;
    /// Stores how far entries are committed. This becomes durable with the next write.
    fn save_committed(&self, committed: &LogId) -> io::Result<()>;
    /// Drops all entries after this one.
    fn truncate_after(&self, last: Option<&LogId>, done: Completion) -> io::Result<()>;
    /// Removes all entries up to this one.
    fn purge(&self, upto: &LogId, done: Completion) -> io::Result<()>;
    /// Stops the writer and releases the lock on the files. All later calls fail.
    fn close(&self) -> io::Result<()>;
}

/// The log, stored in files of a directory.
pub(crate) struct RaftLogWal {
    dir: PathBuf,
    log: RwLock<Option<RaftLog<WalTypes>>>,
    torn_bytes: u64,
}

impl RaftLogWal {
    /// Opens the log and cuts off what an interrupted write left at its end. Returns `WouldBlock` if another process
    /// has it open, and `InvalidData` if it is damaged elsewhere.
    pub(crate) fn open_with(dir: &Path, file_bytes: usize) -> io::Result<Self> {
        let name = dir.to_str().ok_or_else(|| {
            let text = format!("the path of the log is not valid UTF-8: {}", dir.display());
            io::Error::new(io::ErrorKind::InvalidInput, text)
        })?;
        let before = sizes_of_files(dir)?;
        let log = with_exact_timers(|| RaftLog::<WalTypes>::open(Arc::new(config(name, file_bytes))))?;
        let after = sizes_of_files(dir)?;
        let cut = |(name, size): (&OsString, &u64)| size.saturating_sub(after.get(name).copied().unwrap_or(0));
        let torn_bytes: u64 = before.iter().map(cut).sum();
        if torn_bytes > 0 {
            tracing::warn!(
                "cut {torn_bytes} bytes of an interrupted write off the end of the log in {}; \
                 it had not been acknowledged",
                dir.display()
            );
        }
        Ok(Self { dir: dir.into(), log: RwLock::new(Some(log)), torn_bytes })
    }

    #[cfg(test)]
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        Self::open_with(dir, limits::LOG_FILE_BYTES_MAX)
    }

    /// Returns the number of bytes that were cut off the end when the log was opened.
    pub(crate) fn torn_bytes(&self) -> u64 {
        self.torn_bytes
    }

    fn with<R>(&self, action: &str, f: impl FnOnce(&mut RaftLog<WalTypes>) -> io::Result<R>) -> io::Result<R> {
        let mut log = self.log.write();
        let log = log.as_mut().ok_or_else(closed)?;
        f(log).map_err(|error| with_path(action, &self.dir, &error))
    }

    /// Changes the log and passes the change to the disk. `done` is called after its fsync.
    fn write(
        &self,
        action: &str,
        done: Completion,
        change: impl FnOnce(&mut RaftLog<WalTypes>) -> io::Result<()>,
    ) -> io::Result<()> {
        self.with(action, |log| {
            change(log)?;
            log.flush(fsyncs(), Some(done))
        })
    }
}

/// Always returns true, except with the failpoint. That is a deliberate bug that the power loss tests must notice.
fn fsyncs() -> bool {
    fail::fail_point!("raft-without-fsync", |_| false);
    true
}

/// Threads that `start` creates get no timer slack. Linux would add 50 us to each wait of the writer.
fn with_exact_timers<R>(start: impl FnOnce() -> R) -> R {
    // Where this is forbidden, only those microseconds are lost.
    let _ = rustix::thread::set_current_timer_slack(Some(std::num::NonZeroU64::MIN));
    let started = start();
    let _ = rustix::thread::set_current_timer_slack(None);
    started
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}

fn config(dir: &str, file_bytes: usize) -> raft_log::Config {
    let mut wal = raft_log::chunked_wal::Config::new(dir);
    wal.read_buffer_size = Some(limits::LOG_READ_BUFFER_BYTES);
    wal.chunk_max_records = Some(limits::LOG_FILE_RECORDS_MAX);
    wal.chunk_max_size = Some(file_bytes);
    wal.flush_batch_wait = Some(Duration::from_nanos(limits::LOG_GATHER_NS));
    wal.flush_queue_max_bytes = Some(limits::LOG_FLUSH_QUEUE_BYTES_MAX);
    raft_log::Config {
        wal,
        log_cache_max_items: Some(limits::LOG_CACHE_ENTRIES_MAX),
        log_cache_capacity: Some(limits::LOG_CACHE_BYTES_MAX),
    }
}

fn sizes_of_files(dir: &Path) -> io::Result<BTreeMap<OsString, u64>> {
    let files = RealDisk.list(dir)?.into_iter();
    Ok(files.filter(|file| file_offset(&file.name).is_some()).map(|file| (file.name, file.bytes)).collect())
}

impl Wal for RaftLogWal {
    fn pointers(&self) -> io::Result<WalPointers> {
        let log = self.log.read();
        let state = log.as_ref().ok_or_else(closed)?.log_state();
        Ok(WalPointers {
            vote: state.vote().map(|vote| vote.0),
            committed: state.committed().map(|id| id.0),
            purged: state.purged().map(|id| id.0),
            last: state.last().map(|id| id.0),
        })
    }

    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let log = self.log.read();
        let log = log.as_ref().ok_or_else(closed)?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in log.read(from, to) {
            let (log_id, payload) = entry.map_err(|error| with_path("read", &self.dir, &error))?;
            if bytes > bytes_max {
                break;
            }
            bytes += <WalTypes as raft_log::Types>::payload_size(&payload) as usize;
            entries.push(Entry { log_id: log_id.0, payload: payload.0 });
        }
        Ok(entries)
    }

    fn append(&self, entries: Vec<Entry>, done: Completion) -> io::Result<()> {
        self.write("append to", done, |log| {
            log.append(entries.into_iter().map(|entry| (WalLogId(entry.log_id), WalPayload(entry.payload)))).map(drop)
        })
    }

    fn save_vote(&self, vote: &Vote, done: Completion) -> io::Result<()> {
        self.write("save the vote in", done, |log| log.save_vote(WalVote(*vote)).map(drop))
    }

    fn save_vote_lazily(&self, vote: &Vote) -> io::Result<()> {
        self.with("save the vote in", |log| log.save_vote(WalVote(*vote)).map(drop))
    }

    fn save_committed(&self, committed: &LogId) -> io::Result<()> {
        self.with("save the commit index in", |log| log.commit(WalLogId(*committed)).map(drop))
    }

    fn truncate_after(&self, last: Option<&LogId>, done: Completion) -> io::Result<()> {
        self.write("truncate", done, |log| {
            if log.log_state().last().map(|id| id.0) > last.copied() {
                log.truncate(last.map_or(0, |id| id.index() + 1))?;
            }
            Ok(())
        })
    }

    fn purge(&self, upto: &LogId, done: Completion) -> io::Result<()> {
        self.write("purge", done, |log| log.purge(WalLogId(*upto)).map(drop))
    }

    fn close(&self) -> io::Result<()> {
        let Some(log) = self.log.write().take() else { return Ok(()) };
        let idle = log.wait_worker_idle();
        drop(log);
        idle.map_err(|error| with_path("close", &self.dir, &error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn waiting_writes_share_an_fsync() {
        const WRITES: u64 = 200;
        let dir = tempfile::tempdir().expect("a directory");
        let wal = RaftLogWal::open(dir.path()).expect("a log");
        let ((release, held), (done, written)) = (mpsc::channel::<()>(), mpsc::channel());
        wal.save_vote(&Vote::new(0, 1), Completion::new(move |_| held.recv().expect("released"))).expect("queued");
        for term in 1..=WRITES {
            let done = done.clone();
            wal.save_vote(&Vote::new(term, 1), Completion::new(move |result| drop(done.send(result)))).expect("queued");
        }
        release.send(()).expect("the writer waits");
        assert!(written.iter().take(WRITES as usize).all(|result| result.is_ok()));
        let fsyncs = wal.log.read().as_ref().expect("open").stat().flush_metrics.sync_batch_count;
        assert!(fsyncs < WRITES * 3 / 4, "{fsyncs}");
    }
}
