//! Turns the effects of an applied entry into signals and notes for clients that watch runs.

use std::collections::BTreeSet;

use muster_core::state::Run;
use muster_core::{Effect, State, explain, view};
use muster_proto::outcome::Class;
use muster_proto::v1::{CircuitState, Note, NoteKind, Outcome, TaskRef, TaskRow};
use muster_report::plural::counted;

use super::MainLoop;
use crate::watch::signals::note;

impl MainLoop {
    /// Sends the notes of an entry, and one signal for each run that changed. Ended runs go to the archiver.
    pub(super) fn publish(&mut self, effects: Vec<Effect>) {
        let (mut changed, mut ended) = (BTreeSet::new(), Vec::new());
        for effect in effects {
            match effect {
                Effect::Dispatch { task: TaskRef { run, .. }, .. }
                | Effect::Recorded { task: TaskRef { run, .. } }
                | Effect::Retried { task: TaskRef { run, .. }, .. }
                | Effect::Suspected { task: TaskRef { run, .. }, .. }
                | Effect::RetriedUnconfirmed { task: TaskRef { run, .. }, .. }
                | Effect::Reclassed { task: TaskRef { run, .. }, .. }
                | Effect::Cancelling { run }
                | Effect::RetriesSpent { run } => {
                    changed.insert(run);
                }
                Effect::RunEnded { run } => ended.push(run),
                _ => {}
            }
            self.send_note(effect);
        }
        self.shared.signals.changed(changed);
        for run in ended {
            self.shared.signals.ended(run);
            self.archiver.enqueue(run);
        }
        if !self.stranded.is_empty() && !self.streams.is_empty() {
            // Watchers must learn this before the waiting tasks, and perhaps their run, can end.
            self.tell_stranded();
        }
    }

    fn send_note(&self, effect: Effect) {
        match effect {
            Effect::WorkerJoined { session } => self.note_joined(session),
            Effect::Retried { task, attempt } | Effect::RetriedUnconfirmed { task, attempt }
                if self.shared.signals.is_watched(task.run) =>
            {
                let retried = self.shared.read(|state| retried(state, task, attempt));
                retried.iter().for_each(|note| self.shared.signals.note(Some(task.run), note));
            }
            Effect::Suspected { task, attempt } if self.shared.signals.is_watched(task.run) => {
                let suspect = self.shared.read(|state| suspected(state, task, attempt));
                suspect.iter().for_each(|note| self.shared.signals.note(Some(task.run), note));
            }
            Effect::Reclassed { task, attempt } if self.shared.signals.is_watched(task.run) => {
                let reclassed = self.shared.read(|state| reclassed(state, task, attempt));
                reclassed.iter().for_each(|note| self.shared.signals.note(Some(task.run), note));
            }
            Effect::CircuitMoved { worker, state, reason } => {
                let text = format!("the circuit of worker {worker} {}: {reason}", moved(state));
                tracing::info!(worker, "{text}");
                self.shared.signals.note(None, &note(NoteKind::CircuitMoved, text));
            }
            Effect::TestCircuitMoved { task, state: moved } if self.shared.signals.is_watched(task.run) => {
                let moved = self.shared.read(|state| test_circuit_moved(state, task, moved));
                moved.iter().for_each(|note| self.shared.signals.note(Some(task.run), note));
            }
            Effect::QuarantineChanged { worker, reason } => {
                self.tell_all(NoteKind::QuarantineChanged, quarantine_changed(&worker, reason));
            }
            Effect::DrainChanged { worker, draining } => {
                let how = if draining {
                    "is draining: it gets no new tasks"
                } else {
                    "gets tasks again: it is no longer draining"
                };
                self.tell_all(NoteKind::DrainChanged, format!("worker {worker} {how}"));
            }
            Effect::Cancelling { run } => {
                let cancel = self.shared.read(|state| state.run(run).and_then(|run| run.cancel()));
                let how = cancel.map_or_else(String::new, |cancel| format!(": {}", words_of(cancel)));
                self.shared.signals.note(Some(run), &note(NoteKind::Cancelling, format!("cancelling{how}")));
            }
            Effect::RetriesSpent { run } => {
                let text = self.shared.read(|state| state.run(run).map(retries_spent));
                text.into_iter().for_each(|text| self.shared.signals.note(Some(run), &note(NoteKind::Warning, text)));
            }
            Effect::Retried { .. }
            | Effect::Suspected { .. }
            | Effect::RetriedUnconfirmed { .. }
            | Effect::Reclassed { .. }
            | Effect::TestCircuitMoved { .. }
            | Effect::Dispatch { .. }
            | Effect::SessionEnded { .. }
            | Effect::Revoke { .. }
            | Effect::Recorded { .. }
            | Effect::RunEnded { .. } => {}
        }
    }

    /// Logs a note and sends it to all clients that watch any run.
    pub(super) fn tell_all(&self, kind: NoteKind, text: String) {
        tracing::info!("{text}");
        self.shared.signals.note(None, &note(kind, text));
    }

    fn note_joined(&self, session: u64) {
        let joined = self.shared.read(|state| {
            let session = state.session(session)?;
            Some(format!("worker {} joined with {}", session.name(), counted(session.slots(), "slot")))
        });
        if let Some(text) = joined {
            tracing::info!(session, "{text}");
            self.shared.signals.note(None, &note(NoteKind::WorkerJoined, text));
        }
    }
}

/// Returns the note for an attempt that did not pass and whose task runs again.
fn retried(state: &State, task: TaskRef, number: u32) -> Option<Note> {
    let run = state.run(task.run)?;
    let row = view::task_row(state, run, task.index)?;
    let (outcome, why, _) = told(&row, number)?;
    let next = if outcome.class() == Some(Class::Preempted) { "runs again" } else { "is retried" };
    let text = format!("attempt {number} {}{why}; the task {next}", outcome.word());
    Some(Note { kind: NoteKind::AttemptRetried.into(), text, task: row.name })
}

/// Returns the text for a run whose failures are final from now on.
fn retries_spent(run: &Run) -> String {
    let (retried, selected) = (run.retried(), run.ledger().selected);
    format!("{retried} of {selected} tasks were retried after failures: from now on failures are final at once")
}

/// Returns the note for a failure that another worker is asked to check.
fn suspected(state: &State, task: TaskRef, number: u32) -> Option<Note> {
    let row = view::task_row(state, state.run(task.run)?, task.index)?;
    let (outcome, why, worker) = told(&row, number)?;
    let text = format!("attempt {number} {} on {worker}{why}; another worker will run it", outcome.word());
    Some(Note { kind: NoteKind::FailureSuspect.into(), text, task: row.name })
}

/// Returns the note for a failure that the test did not cause.
fn reclassed(state: &State, task: TaskRef, number: u32) -> Option<Note> {
    let row = view::task_row(state, state.run(task.run)?, task.index)?;
    let (_, why, _) = told(&row, number)?;
    Some(Note { kind: NoteKind::FailureReclassed.into(), text: format!("attempt {number}{why}"), task: row.name })
}

/// Returns the note for a test whose circuit changed: no retries for a while, one retry, or normal retries again.
fn test_circuit_moved(state: &State, at: TaskRef, moved: CircuitState) -> Option<Note> {
    let run = state.run(at.run)?;
    let task = run.task(at.index)?;
    let text = match moved {
        CircuitState::Closed => "the test passes again: its circuit is closed".to_owned(),
        CircuitState::HalfOpen => "its circuit is half open: one retry checks whether the test passes".to_owned(),
        CircuitState::Open | CircuitState::Unspecified => explain::test_circuit(state, run, task)?,
    };
    Some(Note { kind: NoteKind::TestCircuitMoved.into(), text, task: task.name().to_owned() })
}

fn quarantine_changed(worker: &str, reason: Option<String>) -> String {
    match reason {
        None => format!("worker {worker} is released: it is trusted again"),
        Some(reason) if reason.is_empty() => format!("worker {worker} is quarantined"),
        Some(reason) => format!("worker {worker} is quarantined: {reason}"),
    }
}

fn moved(state: CircuitState) -> &'static str {
    match state {
        CircuitState::Open => "is open",
        CircuitState::HalfOpen => "is half open, it gets one trial task at a time",
        CircuitState::Closed => "is closed",
        CircuitState::Unspecified => "has moved",
    }
}

/// Returns the outcome of an attempt, the reason, and the worker.
fn told(row: &TaskRow, number: u32) -> Option<(Outcome, String, &str)> {
    let attempt = row.attempts.iter().rev().find(|attempt| attempt.number == number)?;
    let report = attempt.report.as_ref()?;
    let outcome = report.outcome();
    let why = match (report.message.as_str(), outcome) {
        ("", Outcome::Failed) if report.exit_code > 0 => format!(" (exit code {})", report.exit_code),
        ("", _) => String::new(),
        (message, _) => format!(" ({message})"),
    };
    Some((outcome, why, &attempt.worker))
}

fn words_of(cancel: muster_core::state::Cancel) -> String {
    use muster_proto::v1::{CancelMode, CancelReason};
    let why = match cancel.reason {
        CancelReason::Requested => "as requested",
        CancelReason::Interrupted => "interrupted",
        CancelReason::Deadline => "the run's deadline passed",
        CancelReason::MaxFail => "too many failures",
        CancelReason::Framework => "the test framework ended the session",
        CancelReason::Unspecified => "no reason given",
    };
    match cancel.mode {
        CancelMode::Kill => format!("{why}; running tasks are killed"),
        CancelMode::FinishRunning | CancelMode::Unspecified => format!("{why}; running tasks may finish"),
    }
}
