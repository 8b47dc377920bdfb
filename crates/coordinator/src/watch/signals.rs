//! Notifies watches of news from the main loop, which never waits for them. Results are not sent along: each watch
//! reads them from the state at its own pace. Notes are soft state and may be dropped.

use std::collections::{BTreeMap, VecDeque};

use muster_proto::v1::{Note, NoteKind};
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};

use crate::limits::{NOTES_MAX, RECOVERED_NOTES_MAX};

/// Signals of all runs that clients watch.
#[derive(Default)]
pub(crate) struct Signals(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    runs: BTreeMap<u64, RunSignal>,
    /// Notes for all clients that watch the run before this coordinator ends.
    recovered: VecDeque<(u64, Note)>,
}

struct RunSignal {
    changed: watch::Sender<u64>,
    ended: watch::Sender<bool>,
    notes: broadcast::Sender<Note>,
}

/// Receiving end of a run's signals, for one watch.
pub(crate) struct Signal {
    /// Changes whenever the run changes.
    pub(crate) changed: watch::Receiver<u64>,
    /// Becomes true when the run ends.
    pub(crate) ended: watch::Receiver<bool>,
    /// Notes about the infrastructure or about attempts.
    pub(crate) notes: broadcast::Receiver<Note>,
    /// Notes about what this coordinator recovered when it started.
    pub(crate) recovered: Vec<Note>,
}

impl RunSignal {
    fn new() -> Self {
        Self {
            changed: watch::Sender::new(0),
            ended: watch::Sender::new(false),
            notes: broadcast::Sender::new(NOTES_MAX),
        }
    }

    fn is_watched(&self) -> bool {
        self.changed.receiver_count() > 0
    }
}

impl Signals {
    /// Subscribes the caller to the signals of this run.
    pub(crate) fn subscribe(&self, run: u64) -> Signal {
        let mut inner = self.0.lock();
        inner.runs.retain(|_, signal| signal.is_watched());
        let recovered = inner.recovered.iter().filter(|(of, _)| *of == run).map(|(_, note)| note.clone()).collect();
        let signal = inner.runs.entry(run).or_insert_with(RunSignal::new);
        Signal {
            changed: signal.changed.subscribe(),
            ended: signal.ended.subscribe(),
            notes: signal.notes.subscribe(),
            recovered,
        }
    }

    /// Returns true if a client watches the run.
    pub(crate) fn is_watched(&self, run: u64) -> bool {
        self.0.lock().runs.get(&run).is_some_and(RunSignal::is_watched)
    }

    /// Signals that these runs have changed.
    pub(crate) fn changed(&self, runs: impl IntoIterator<Item = u64>) {
        let inner = self.0.lock();
        for signal in runs.into_iter().filter_map(|run| inner.runs.get(&run)) {
            signal.changed.send_modify(|version| *version += 1);
        }
    }

    /// Signals that this run has ended.
    pub(crate) fn ended(&self, run: u64) {
        if let Some(signal) = self.0.lock().runs.get(&run) {
            signal.changed.send_modify(|version| *version += 1);
            signal.ended.send_replace(true);
        }
    }

    /// Sends a note to the clients that watch the run. If `run` is `None`, sends it to the watchers of all runs.
    pub(crate) fn note(&self, run: Option<u64>, note: &Note) {
        let inner = self.0.lock();
        for (_, signal) in inner.runs.iter().filter(|(key, _)| run.is_none_or(|run| run == **key)) {
            // The send fails only if no client watches the run.
            let _ = signal.notes.send(note.clone());
        }
    }

    /// Keeps a note about the recovery for all clients that will watch the run.
    pub(crate) fn recovered(&self, run: u64, text: String) {
        self.remember(run, note(NoteKind::Recovered, text));
    }

    /// Keeps a note for all clients that will watch the run. A client that watched the run before may receive the note
    /// twice, and recognises it by its text.
    pub(crate) fn remember(&self, run: u64, note: Note) {
        let mut inner = self.0.lock();
        if inner.recovered.len() >= RECOVERED_NOTES_MAX {
            inner.recovered.pop_front();
        }
        inner.recovered.push_back((run, note));
    }
}

/// Creates a note that is not about a single task.
pub(crate) fn note(kind: NoteKind, text: impl Into<String>) -> Note {
    Note { kind: kind.into(), text: text.into(), task: String::new() }
}
