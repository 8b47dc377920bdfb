//! Decides when archives are written: one at a time, beside the main loop, for every ended run without an archive. A
//! failed archive is retried at intervals; until then the run stays in memory. An archive is a blob. The
//! run leaves memory once a majority of the nodes has it. Copying is retried until then, or until another node leads.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_core::State;
use muster_proto::Bytes;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{ArchiveRun, NoteKind};
use tokio::time::Instant;

use super::{MainLoop, Sender};
use crate::archive::write::{Contents, TooLarge, write_archive};
use crate::leader::event::Event;
use crate::limits::{ARCHIVE_RETRY_MS, ARCHIVE_REWRITE_MS, ARCHIVE_TOO_LARGE_KEPT_MS};
use crate::shared::Shared;
use crate::watch::signals::note;

/// Runs that wait for their archive, and the state of the current one.
pub(crate) struct Archiver {
    shared: Arc<Shared>,
    waiting: VecDeque<u64>,
    writing: bool,
    /// Number of archives whose `archive_run` is not applied yet.
    proposed: usize,
    /// Time of the last search for ended runs without an archive.
    searched_at: Instant,
    /// Runs that are too large for an archive, and the time until which they keep their tasks.
    too_large: BTreeMap<u64, Instant>,
    stop: Arc<AtomicBool>,
}

impl Archiver {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            waiting: VecDeque::new(),
            writing: false,
            proposed: 0,
            searched_at: Instant::now(),
            too_large: BTreeMap::new(),
            stop: Arc::default(),
        }
    }

    /// Enqueues all ended runs without an archive.
    pub(crate) fn enqueue_ended(&mut self) {
        let due: Vec<_> = self.shared.read(|state| {
            state.runs().filter(|run| run.ended() && run.archived().is_none()).map(|run| run.key()).collect()
        });
        self.searched_at = Instant::now();
        self.too_large.retain(|run, _| due.contains(run));
        // An older node would show an archive without tasks as an empty run.
        let may_drop = self.shared.read(State::format) >= 4;
        for run in due {
            if self.too_large.get(&run).is_none_or(|until| may_drop && *until <= self.searched_at) {
                self.enqueue(run);
            }
        }
    }

    /// Enqueues the runs whose archives failed, when that is due.
    pub(crate) fn retry_failed(&mut self) {
        if self.is_idle() && self.searched_at.elapsed() >= Duration::from_millis(ARCHIVE_REWRITE_MS) {
            self.enqueue_ended();
        }
    }

    /// Clears the queue when this node stops leading. The next leader writes the archives that are due.
    pub(crate) fn end_term(&mut self) {
        self.waiting.clear();
    }

    /// A run ended.
    pub(crate) fn enqueue(&mut self, run: u64) {
        if !self.waiting.contains(&run) {
            self.waiting.push_back(run);
        }
        self.write_next();
    }

    fn write_next(&mut self) {
        if self.writing {
            return;
        }
        let Some(run) = self.waiting.pop_front() else { return };
        let (shared, stop, inbox) = (Arc::clone(&self.shared), Arc::clone(&self.stop), self.shared.urgent());
        let contents = match self.too_large.contains_key(&run) {
            true => Contents::Summary,
            false => Contents::All { bytes_max: shared.config.archive_bytes_max },
        };
        self.writing = true;
        tokio::spawn(async move {
            let digest = archive(&shared, run, contents, stop).await;
            if inbox.send(Event::Archived { run, digest }).await.is_err() {
                tracing::debug!(run, "an archive was written too late: the coordinator has ended");
            }
        });
    }

    /// Returns true if every ended run is archived.
    pub(crate) fn is_idle(&self) -> bool {
        !self.writing && self.waiting.is_empty() && self.proposed == 0
    }

    /// Records that an `archive_run` returned, with or without success.
    pub(crate) fn settled(&mut self) {
        self.proposed -= 1;
    }

    /// Stops writing archives. Missing ones are written when a coordinator starts.
    pub(crate) fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Writes the archive of a run and copies it to a majority. Returns `None` if the archive is no longer wanted.
async fn archive(
    shared: &Arc<Shared>,
    run: u64,
    contents: Contents,
    stop: Arc<AtomicBool>,
) -> io::Result<Option<Bytes>> {
    let (writer, stops) = (Arc::clone(shared), Arc::clone(&stop));
    let written = tokio::task::spawn_blocking(move || {
        write_archive(writer.consensus.as_ref(), &writer.blobs.store, run, contents, &stops)
    });
    let written =
        written.await.map_err(|error| io::Error::other(format!("a bug in muster interrupted the write: {error}")))?;
    let Some(digest) = written? else { return Ok(None) };
    let mut told = false;
    while let Err(status) = shared.blobs.spread(&[digest], None, None).await {
        let goes_on = !stop.load(Ordering::Relaxed) && shared.leadership().borrow().is_leader;
        if !goes_on || shared.end().is_some() {
            return Ok(None);
        }
        if !std::mem::replace(&mut told, true) {
            let why = status.message();
            tracing::warn!(run, why, "the archive of a finished run waits for other nodes: the run stays in memory");
        }
        tokio::time::sleep(Duration::from_millis(ARCHIVE_RETRY_MS)).await;
    }
    Ok(Some(digest.to_field()))
}

impl MainLoop {
    /// Handles the end of archiving. If the archive is durable, the run's tasks can leave memory.
    pub(crate) fn archived(&mut self, run: u64, digest: io::Result<Option<Bytes>>) {
        match digest {
            Ok(Some(digest)) => self.propose_archive(run, digest),
            Ok(None) => {}
            Err(error) => {
                let why = if error.get_ref().is_some_and(|inner| inner.is::<TooLarge>()) {
                    let kept = Duration::from_millis(ARCHIVE_TOO_LARGE_KEPT_MS);
                    self.archiver.too_large.insert(run, Instant::now() + kept);
                    // A new term may have enqueued it again meanwhile.
                    self.archiver.waiting.retain(|waiting| *waiting != run);
                    format!("{error}; after {}, only its summary is kept", humantime::format_duration(kept))
                } else {
                    error.to_string()
                };
                tracing::error!(run, why, "a finished run could not be archived: it stays in memory");
                let text = format!("the finished run could not be archived and stays in memory: {why}");
                self.shared.signals.note(Some(run), &note(NoteKind::Warning, text));
            }
        }
        self.archiver.writing = false;
        self.archiver.write_next();
    }

    fn propose_archive(&mut self, run: u64, digest: Bytes) {
        let id = self.shared.read(|state| state.run(run).map(|run| run.id().to_owned()));
        let Some(run_id) = id.filter(|_| self.leadership.is_leader) else { return };
        self.archiver.proposed += 1;
        self.leader.submit_first(Kind::ArchiveRun(ArchiveRun { run_id, digest }), Sender::Archiver);
    }
}
