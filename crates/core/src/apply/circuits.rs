//! Moves the circuits of workers: closed -> open -> half open -> closed. The moves depend on the attempts in the log
//! and on log time.
//!
//! Two things count against a worker: infrastructure failures in a row (strikes), and tests that failed on it and
//! passed elsewhere (votes). Each test counts once, so one bad test cannot exclude a worker. Every test that the worker
//! executes ends the row of strikes, and passes remove votes.

use std::sync::Arc;

use muster_proto::v1::{Cause, CauseKind, CircuitState, Outcome, TaskRef};

use super::{Context, format1_sentences};
use crate::State;
use crate::effect::Effect;
use crate::limits::{CIRCUIT_REASON_BYTES_MAX, CIRCUITS_MAX, SUCCESSES_TO_CLOSE, VOTE_WORN_BY_PASSES};
use crate::state::task::outcome_of;
use crate::state::{Circuit, CircuitPhase};

impl State {
    /// Updates the worker's circuit after the end of an attempt. A failure of the test does not count against the
    /// worker yet.
    pub(super) fn update_circuit(&mut self, context: &mut Context, at: TaskRef, worker: &Arc<str>, outcome: Outcome) {
        match outcome {
            Outcome::Lost | Outcome::Env => self.strike(context, at, worker, outcome),
            Outcome::Passed => self.worker_passed(context, at, worker),
            Outcome::Failed | Outcome::TimedOut | Outcome::Crashed => {
                self.change_circuit(context, worker, |circuit| circuit.strikes.clear());
            }
            Outcome::Skipped => {
                self.change_circuit(context, worker, |circuit| circuit.strikes.clear());
                self.forget_probe(at, worker);
            }
            Outcome::Preempted | Outcome::Returned | Outcome::Cancelled | Outcome::Unspecified => {
                self.forget_probe(at, worker);
            }
        }
    }

    /// Counts an infrastructure failure. All attempts that are lost by one log entry count as one.
    fn strike(&mut self, context: &mut Context, at: TaskRef, worker: &Arc<str>, outcome: Outcome) {
        let mark = if outcome == Outcome::Lost { u128::from(context.at.index) } else { self.test_key(at) };
        let last = self.task(at).and_then(|task| task.attempts().last()).and_then(|attempt| attempt.report.as_ref());
        let why = Cause {
            kind: CauseKind::Infrastructure.into(),
            text: last.map_or_else(String::new, |report| bounded(&report.message).to_owned()),
            before: last.and_then(|report| report.cause.clone()),
            ..Cause::default()
        };
        self.record_fault(context, at, worker, mark, |circuit| &mut circuit.strikes, why);
    }

    /// Counts a test that failed on this worker and has passed on another one.
    pub(super) fn vote(&mut self, context: &mut Context, at: TaskRef, worker: &Arc<str>, passed_on: &str) {
        let mark = self.test_key(at);
        let why = Cause {
            kind: CauseKind::PassedElsewhere.into(),
            text: self.task(at).map_or_else(String::new, |task| bounded(task.name()).to_owned()),
            other: passed_on.to_owned(),
            ..Cause::default()
        };
        self.record_fault(context, at, worker, mark, |circuit| &mut circuit.votes, why);
    }

    /// Adds a mark against a worker, unless it has that mark already. Opens its circuit when there are enough marks, or
    /// at once after a failed probe. `why` gets the number of marks, or 0 for a probe.
    fn record_fault(
        &mut self,
        context: &mut Context,
        at: TaskRef,
        worker: &Arc<str>,
        mark: u128,
        marks: impl Fn(&mut Circuit) -> &mut Vec<u128>,
        why: Cause,
    ) {
        let is_probe = self.is_probe(at, worker);
        let Some(circuit) = self.circuit_mut(context, worker) else { return };
        match (circuit.is_broken(), is_probe) {
            (false, _) if marks(circuit).contains(&mark) => return,
            (false, _) => marks(circuit).push(mark),
            (true, true) => {}
            (true, false) => return,
        }
        let count = if is_probe { 0 } else { marks(circuit).len() as u64 };
        if is_probe || circuit.is_due() {
            self.open_circuit(context, worker, Cause { count, ..why });
        }
    }

    fn worker_passed(&mut self, context: &mut Context, at: TaskRef, worker: &Arc<str>) {
        let is_probe = self.is_probe(at, worker);
        let mut is_well = false;
        self.change_circuit(context, worker, |circuit| {
            circuit.strikes.clear();
            circuit.passes += 1;
            if circuit.passes >= VOTE_WORN_BY_PASSES {
                circuit.passes = 0;
                circuit.votes.drain(..1.min(circuit.votes.len()));
            }
            if let CircuitPhase::HalfOpen { successes, .. } = &mut circuit.stand
                && is_probe
            {
                *successes += 1;
                is_well = *successes >= SUCCESSES_TO_CLOSE;
            }
        });
        self.forget_probe(at, worker);
        if is_well {
            self.close_circuit(context, worker, &format!("{SUCCESSES_TO_CLOSE} probes passed"));
        }
    }

    /// Opens a circuit, unless that would exclude too many of the workers that match some label set. In that case the
    /// worker's marks are forgotten and it continues.
    fn open_circuit(&mut self, context: &mut Context, worker: &Arc<str>, why: Cause) {
        if self.above_share(worker) {
            let was_broken = self.circuit(worker).is_some_and(Circuit::is_broken);
            if was_broken {
                return self.close_circuit(context, worker, "too few other workers would be left");
            }
            return self.change_circuit(context, worker, |circuit| {
                circuit.strikes.clear();
                circuit.votes.clear();
            });
        }
        let now = self.stored.log_time;
        let Some(circuit) = self.circuit_mut(context, worker) else { return };
        circuit.strikes.clear();
        circuit.votes.clear();
        circuit.passes = 0;
        circuit.open_for_ms = circuit.next_open_for_ms();
        (circuit.reason, circuit.cause) = match context.format {
            1 => (bounded(&format1_sentences::of(&why, &why.text)).into(), None),
            _ => (Arc::default(), Some(Arc::new(why))),
        };
        let reason = circuit.why();
        let until = now.after_ms(circuit.open_for_ms);
        circuit.stand = CircuitPhase::Open { until };
        self.index.circuits_open.insert((until, Arc::clone(worker)));
        self.stored.totals.circuits_opened += 1;
        self.index.settle_due = true;
        self.want_back(context, worker, |_| true);
        self.circuit_moved(context, worker, CircuitState::Open, &reason);
    }

    /// Closes a worker's circuit and forgets all marks against it.
    pub(super) fn close_circuit(&mut self, context: &mut Context, worker: &Arc<str>, reason: &str) {
        self.stop_waiting(worker);
        self.change_circuit(context, worker, |circuit| {
            *circuit = Circuit { quarantine: circuit.quarantine.take(), ..Circuit::default() };
        });
        self.index.settle_due = true;
        self.circuit_moved(context, worker, CircuitState::Closed, reason);
    }

    /// Makes circuits half open that have been open for long enough.
    pub(super) fn wake_circuits(&mut self, context: &mut Context) {
        while let Some((until, worker)) = self.index.circuits_open.first().cloned() {
            if until > self.stored.log_time {
                break;
            }
            self.index.circuits_open.pop_first();
            let circuit = self.circuit_mut(context, &worker).expect("an open circuit is kept");
            circuit.stand = CircuitPhase::HalfOpen { probes: Vec::new(), successes: 0 };
            let reason = circuit.why();
            self.circuit_moved(context, &worker, CircuitState::HalfOpen, &reason);
        }
    }

    /// Closes circuits if too few other workers are left to do without the excluded ones.
    pub(super) fn close_above_share(&mut self, context: &mut Context) {
        let broken = self.stored.circuits.iter().filter(|(_, circuit)| circuit.is_broken());
        let broken: Vec<_> = broken.map(|(worker, _)| Arc::clone(worker)).collect();
        for worker in broken {
            if self.above_share(&worker) {
                self.close_circuit(context, &worker, "too few other workers are left");
            }
        }
    }

    /// Counts a granted lease as a probe if the worker's circuit is half open.
    pub(super) fn count_probe(&mut self, at: TaskRef, worker: &Arc<str>) {
        let circuit = self.stored.circuits.get_mut(worker);
        let half_open = circuit.filter(|circuit| matches!(circuit.stand, CircuitPhase::HalfOpen { .. }));
        if let Some(circuit) = half_open
            && let CircuitPhase::HalfOpen { probes, .. } = &mut Arc::make_mut(circuit).stand
        {
            probes.push(at);
        }
    }

    /// Forgets a probe, because its result was counted or says nothing about the worker.
    pub(super) fn forget_probe(&mut self, at: TaskRef, worker: &str) {
        if !self.is_probe(at, worker) {
            return;
        }
        let circuit = self.stored.circuits.get_mut(worker).expect("it has a probe");
        if let CircuitPhase::HalfOpen { probes, .. } = &mut Arc::make_mut(circuit).stand {
            probes.retain(|probe| *probe != at);
        }
    }

    pub(super) fn is_probe(&self, at: TaskRef, worker: &str) -> bool {
        let stand = self.circuit(worker).map(|circuit| &circuit.stand);
        matches!(stand, Some(CircuitPhase::HalfOpen { probes, .. }) if probes.contains(&at))
    }

    /// Asks a worker to return the leases that it has not started.
    pub(super) fn want_back(&self, context: &mut Context, worker: &str, which: impl Fn(TaskRef) -> bool) {
        for session in self.sessions().filter(|session| session.name() == worker) {
            let leases = session.leases().filter(|(_, at)| which(*at));
            let revokes = leases.map(|(token, _)| Effect::Revoke { session: session.id(), token, kill: false });
            context.effects.extend(revokes);
        }
    }

    /// Changes the circuit of a worker, if it has one. Removes the circuit if nothing is left in it.
    fn change_circuit(&mut self, context: &Context, worker: &str, change: impl FnOnce(&mut Circuit)) {
        let Some(circuit) = self.stored.circuits.get_mut(worker) else { return };
        let circuit = Arc::make_mut(circuit);
        change(circuit);
        circuit.changed_log_index = context.at.index;
        if circuit.is_clean() {
            self.stored.circuits.remove(worker);
        }
    }

    /// Returns the circuit of a worker, and creates it if there is none. Returns `None` if the table is full of
    /// circuits that must be kept.
    pub(super) fn circuit_mut(&mut self, context: &Context, worker: &Arc<str>) -> Option<&mut Circuit> {
        if self.stored.circuits.len() >= CIRCUITS_MAX && !self.stored.circuits.contains_key(worker) {
            let circuits = self.stored.circuits.iter().filter(|(_, circuit)| circuit.quarantine.is_none());
            let oldest = circuits.min_by_key(|(_, circuit)| (circuit.is_broken(), circuit.changed_log_index));
            let oldest = oldest.map(|(worker, _)| Arc::clone(worker)).or_else(|| self.oldest_quarantine(context))?;
            self.stop_waiting(&oldest);
            self.stored.circuits.remove(&oldest);
        }
        let circuit = Arc::make_mut(self.stored.circuits.entry(Arc::clone(worker)).or_default());
        circuit.changed_log_index = context.at.index;
        Some(circuit)
    }

    /// Removes the time at which the circuit would become half open.
    fn stop_waiting(&mut self, worker: &Arc<str>) {
        if let Some(until) = self.circuit(worker).and_then(Circuit::open_until) {
            self.index.circuits_open.remove(&(until, Arc::clone(worker)));
        }
    }

    fn circuit_moved(&self, context: &mut Context, worker: &str, state: CircuitState, reason: &str) {
        let (worker, reason) = (worker.to_owned(), bounded(reason).to_owned());
        context.effects.push(Effect::CircuitMoved { worker, state, reason });
    }

    /// Returns the other workers on which the test has failed so far, each once.
    pub(super) fn failed_on_others(&self, at: TaskRef, worker: &str) -> Vec<Arc<str>> {
        let attempts = self.task(at).map_or(&[][..], |task| task.attempts());
        let failed = attempts.iter().filter(|attempt| attempt.worker != worker && outcome_of(attempt).is_failure());
        let mut workers: Vec<Arc<str>> = failed.map(|attempt| attempt.worker.as_str().into()).collect();
        workers.sort();
        workers.dedup();
        workers
    }
}

/// Returns the reason, cut to the length that is stored.
pub(super) fn bounded(reason: &str) -> &str {
    &reason[..reason.floor_char_boundary(CIRCUIT_REASON_BYTES_MAX)]
}
