//! Watches a run: sends `opened`, then every result once in the order in which it was recorded, then `ended`. Progress
//! and notes come in between, and may be dropped.
//!
//! Each watch reads results from the state or the archive with its own cursor. A slow watch delays no other work and
//! costs only its bounded queue. A client that reads nothing for too long is disconnected with a status that names its
//! cursor. It loses nothing if it reconnects with this cursor.

pub(crate) mod feed;
pub(crate) mod running;
pub(crate) mod signals;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use muster_core::{State, view};
use muster_proto::v1::watch_event::Kind;
use muster_proto::v1::{Note, NoteKind, Progress, Results, Running, Verdict, WatchEvent};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::limits::{PROGRESS_MS_MIN, WATCH_GATHER_MS, WATCH_MESSAGES_MAX, WATCHES_MAX};
use crate::query::{self, QueryError};
use crate::shared::Shared;
use crate::watch::feed::{Feed, FeedStream, NotTaken, feed};
use crate::watch::running::Shown;
use crate::watch::signals::{Signal, note};

/// Stream of watch events that a client receives.
pub(crate) type WatchStream = FeedStream<WatchEvent>;

/// Starts to watch a run. Needs a runtime, because each watch is a task.
pub(crate) fn begin(shared: &Arc<Shared>, run: u64, cursor: u64, sight: Sight<'_>) -> Result<WatchStream, Status> {
    let full = || shared.admission.full(format_args!("{WATCHES_MAX} clients are already watching"));
    let place = shared.watches.take(sight.name()).ok_or_else(full)?;
    let (feed, stream) = feed(WATCH_MESSAGES_MAX, place);
    let mut ticks = tokio::time::interval(Duration::from_millis(PROGRESS_MS_MIN));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let watch = Watch {
        signal: shared.signals.subscribe(run),
        shared: Arc::clone(shared),
        feed,
        run,
        cursor,
        dirty: false,
        progress_due: true,
        was_live: false,
        ended: false,
        ticks,
    };
    tokio::spawn(watch.run());
    Ok(stream)
}

/// Reason why a watch ends before its run.
enum Cut {
    /// The client has disconnected.
    Gone,
    /// The client receives this status.
    Failed(Status),
}

impl From<Status> for Cut {
    fn from(status: Status) -> Self {
        Self::Failed(status)
    }
}

struct Watch {
    shared: Arc<Shared>,
    signal: Signal,
    feed: Feed<WatchEvent>,
    run: u64,
    cursor: u64,
    /// True if the run changed since its results were last read.
    dirty: bool,
    /// True if the run changed since progress was last sent.
    progress_due: bool,
    /// True if the run had not ended when the watch began.
    was_live: bool,
    /// True if the watch has seen the end of the run.
    ended: bool,
    ticks: Interval,
}

impl Watch {
    async fn run(mut self) {
        let ended = {
            let shared = Arc::clone(&self.shared);
            let mut stopped = pin!(shared.stopped_serving());
            tokio::select! {
                biased;
                followed = self.follow() => followed,
                status = &mut stopped => Err(Cut::Failed(status)),
            }
        };
        if let Err(Cut::Failed(status)) = ended {
            tracing::debug!(run = self.run, cursor = self.cursor, %status, "closed a watch");
            self.feed.fail(status);
        }
    }

    async fn follow(&mut self) -> Result<(), Cut> {
        let summary = self.shared.read(|state| state.run(self.run).map(view::run_summary));
        let summary = summary.ok_or_else(|| Status::not_found("the summary of the run is no longer kept"))?;
        self.was_live = summary.verdict() == Verdict::Unspecified;
        self.send(Kind::Opened(query::brief(summary))).await?;
        for note in std::mem::take(&mut self.signal.recovered) {
            self.send(Kind::Note(note)).await?;
        }
        loop {
            self.signal.changed.mark_unchanged();
            self.dirty = false;
            if self.send_results().await? {
                return Ok(());
            }
            self.wait(Instant::now() + Duration::from_millis(WATCH_GATHER_MS)).await?;
        }
    }

    /// Sends the results that were recorded since the last call. Returns true if the run has ended and everything is
    /// sent.
    async fn send_results(&mut self) -> Result<bool, Cut> {
        loop {
            let answer = self.shared.read(|state| query::results_page(state, self.run, self.cursor));
            let page = self.shared.resolve(answer.map_err(Status::from)?).await?;
            let empty = page.rows.is_empty();
            if !empty {
                self.send(Kind::Results(Results { rows: page.rows, cursor: page.cursor })).await?;
                self.cursor = page.cursor;
            }
            if let Some(summary) = page.ended {
                self.send_last_notes().await?;
                self.send(Kind::Ended(summary)).await?;
                return Ok(true);
            }
            if empty {
                return Ok(false);
            }
        }
    }

    /// Sends the notes about the run's last entry before its end, although the state contains the end earlier.
    async fn send_last_notes(&mut self) -> Result<(), Cut> {
        if self.was_live && !self.ended {
            // This wait is short, because notes may be dropped and must not delay the end.
            let limit = Duration::from_millis(WATCH_GATHER_MS);
            self.ended = tokio::time::timeout(limit, turned_true(&mut self.signal.ended)).await.is_ok();
        }
        loop {
            let note = match self.signal.notes.try_recv() {
                Ok(note) => Ok(note),
                Err(TryRecvError::Lagged(dropped)) => Err(RecvError::Lagged(dropped)),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return Ok(()),
            };
            self.send_note(note).await?;
        }
    }

    /// Waits until there are results to send. Waits at least until `not_before`, so that results are sent together.
    /// Only the end of the run is reported at once.
    async fn wait(&mut self, not_before: Instant) -> Result<(), Cut> {
        loop {
            tokio::select! {
                biased;
                () = self.feed.gone() => return Err(Cut::Gone),
                () = turned_true(&mut self.signal.ended), if !self.ended => {
                    self.ended = true;
                    return Ok(());
                }
                note = self.signal.notes.recv() => self.send_note(note).await?,
                () = tokio::time::sleep_until(not_before), if self.dirty => return Ok(()),
                changed = self.signal.changed.changed(), if !self.dirty => {
                    // The sender lives as long as there is a watch of this run.
                    changed.map_err(|_| Status::internal("a bug in muster: the run's signal is gone"))?;
                    self.dirty = true;
                    self.progress_due = true;
                }
                _ = self.ticks.tick() => self.send_progress().await?,
            }
        }
    }

    async fn send_note(&mut self, note_or_lag: Result<Note, RecvError>) -> Result<(), Cut> {
        let note = match note_or_lag {
            Ok(note) => note,
            Err(RecvError::Lagged(dropped)) => note(
                NoteKind::Warning,
                format!("{dropped} notes are not shown: they came faster than the client read them"),
            ),
            Err(RecvError::Closed) => return Err(Status::internal("a bug in muster: the run's notes are gone").into()),
        };
        self.send(Kind::Note(note)).await
    }

    /// Sends progress if attempts run or something changed.
    async fn send_progress(&mut self) -> Result<(), Cut> {
        let running = self.shared.running.shown(self.run);
        if running == Shown::default() && !self.progress_due {
            return Ok(());
        }
        self.progress_due = false;
        // Progress is sent less often while there is more important work.
        self.ticks.reset_after(Duration::from_millis(PROGRESS_MS_MIN) * self.shared.admission.pace());
        let now = self.shared.config.clock.monotonic();
        match self.shared.read(|state| progress(state, self.run, &running, now)) {
            Some(progress) => self.send(Kind::Progress(progress)).await,
            None => Ok(()),
        }
    }

    async fn send(&mut self, kind: Kind) -> Result<(), Cut> {
        let stall = self.shared.config.watch_stall;
        match self.feed.send_within(WatchEvent { kind: Some(kind) }, stall).await {
            Ok(()) => Ok(()),
            Err(NotTaken::Gone) => Err(Cut::Gone),
            Err(NotTaken::Stalled) => {
                let (ms, cursor) = (stall.as_millis(), self.cursor);
                let text = format!("the client read nothing from this watch for {ms} ms; resume from cursor {cursor}");
                Err(Cut::Failed(Status::aborted(text)))
            }
        }
    }
}

/// Waits until the flag is true. The sender lives as long as there is a watch of the run.
async fn turned_true(flag: &mut watch::Receiver<bool>) {
    if flag.wait_for(|flag| *flag).await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn progress(state: &State, run: u64, shown: &Shown, now: Duration) -> Option<Progress> {
    let run = state.run(run)?;
    let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let running = shown.running.iter().filter_map(|attempt| {
        Some(Running {
            index: attempt.index,
            name: run.task(attempt.index)?.name().to_owned(),
            worker: attempt.worker.to_string(),
            elapsed_us: us(now.saturating_sub(attempt.since)),
            expected_us: state.expected_us(run, attempt.index),
        })
    });
    let slots = state.sessions().map(|session| session.slots()).fold(0, u32::saturating_add);
    Some(Progress {
        ledger: Some(run.ledger()),
        running: running.collect(),
        // The estimate is total test time, which the slots work off in parallel.
        remaining_us: state.remaining_us(run).map_or(0, |us| us / u64::from(slots.max(1))),
        slots,
        doubtful: u32::try_from(shown.doubtful_count).unwrap_or(u32::MAX),
        doubtful_names: shown.doubtful.iter().filter_map(|at| Some(run.task(at.index)?.name().to_owned())).collect(),
    })
}

impl From<QueryError> for Cut {
    fn from(error: QueryError) -> Self {
        Self::Failed(error.into())
    }
}
