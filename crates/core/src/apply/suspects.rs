//! Failures that are not final until another worker has executed the test: decides which failures are in doubt, and
//! what the other worker's result means for them.
//!
//! If no other worker is left that could confirm such a failure, the task is retried or the failure becomes final. It
//! also becomes final if the run is cancelled.

use std::sync::Arc;

use muster_proto::v1::{Cause, CauseKind, CircuitState, ConfirmFailures, Outcome, TaskRef};

use super::Context;
use crate::State;
use crate::effect::Effect;
use crate::limits::FAILURE_THRESHOLD;
use crate::state::task::outcome_of;
use crate::state::{Circuit, Fit, Phase, Suspicion};

impl State {
    /// Returns true if another worker must confirm a failure on this worker. No other worker may have failed the task
    /// yet, and another worker must be able to execute it. The run must have confirmations left, or this worker must be
    /// distrusted or have too many unconfirmed failures. A probe of this worker's circuit is exempt from that
    /// condition. A worker with too many unconfirmed failures gets no new tasks, but it may still fail all its earlier
    /// leases. A task that must stay with its group is not taken elsewhere. A quarantined test is not confirmed. It is
    /// quarantined because it fails on one worker and passes on another, which says nothing about a worker.
    pub(super) fn is_in_doubt(&self, at: TaskRef, worker: &Arc<str>, outcome: Outcome) -> bool {
        let run = self.run(at.run).expect("the caller found it");
        let task = run.task(at.index).expect("the caller found it");
        if !outcome.is_failure()
            || task.quarantined
            || run.cancel().is_some()
            || (run.options().groups_pinned && task.group() > 0)
        {
            return false;
        }
        let asks = run.options().confirm_failures() == ConfirmFailures::Auto;
        let distrusted = self.is_distrusted(worker) || self.doubted(worker) >= FAILURE_THRESHOLD;
        let may_ask = asks && (run.confirmations_left() > 0 || distrusted) || self.is_probe(at, worker);
        may_ask
            && self.failed_on_others(at, worker).is_empty()
            && self.has_witness(&Fit::but_not_on(task.fit(), worker))
    }

    pub(super) fn is_distrusted(&self, worker: &str) -> bool {
        self.circuit(worker).is_some_and(|circuit| circuit.is_broken() || circuit.quarantine().is_some())
    }

    /// Makes the task wait for another worker.
    pub(super) fn suspect(&mut self, context: &mut Context, at: TaskRef, suspicion: Suspicion) {
        let worker = Arc::clone(&suspicion.worker);
        self.group_shrinks(at);
        let task = self.task_mut(at).expect("the caller found it");
        task.group = 0;
        task.goes_elsewhere(&worker);
        let run = self.run_mut(at.run).expect("the caller found it");
        run.ledger.pending -= 1;
        run.ledger.suspect += 1;
        run.suspected += 1;
        Arc::make_mut(&mut run.suspects).insert(at.index, suspicion);
        self.stored.totals.suspects += 1;
        self.index.suspect(at, &worker, true);
        let doubted = self.doubted(&worker);
        let closes_run = context.format >= 5 && self.doubted_in(&worker, at.run).nth(1).is_none();
        if doubted == FAILURE_THRESHOLD || (doubted > FAILURE_THRESHOLD && closes_run) {
            let is_own = |at| self.task(at).and_then(|task| task.fit()).is_none_or(|fit| fit.elsewhere.is_none());
            self.want_back(context, &worker, |at| is_own(at) && self.holds_back(&worker, at.run));
        }
    }

    /// Clears the suspicion, so that any worker may execute the task. The task must not be leased or in a queue.
    pub(super) fn clear_suspicion(&mut self, at: TaskRef) {
        let run = self.run_mut(at.run).expect("the caller found it");
        if !run.suspects.contains_key(&at.index) {
            return;
        }
        let suspicion = Arc::make_mut(&mut run.suspects).remove(&at.index).expect("it is there");
        run.ledger.suspect -= 1;
        run.ledger.pending += 1;
        self.index.suspect(at, &suspicion.worker, false);
        self.forget_probe(at, &suspicion.worker);
        self.task_mut(at).expect("the caller found it").goes_anywhere();
    }

    /// Blames a task's failures on a worker on that worker. `passed_on`: another worker that passed the test, if there
    /// is one.
    pub(super) fn reclass(&mut self, context: &mut Context, at: TaskRef, worker: &str, passed_on: &str) {
        let circuit = self.circuit(worker);
        let state = match circuit.map(Circuit::state) {
            _ if circuit.is_some_and(|circuit| circuit.quarantine().is_some()) => CircuitState::Unspecified,
            Some(CircuitState::HalfOpen) => CircuitState::HalfOpen,
            _ => CircuitState::Open,
        };
        let mut numbers = Vec::new();
        let task = self.task_mut(at).expect("the caller found it");
        for attempt in task.attempts.iter_mut().filter(|attempt| attempt.worker == worker) {
            let reported = outcome_of(attempt);
            if !reported.is_failure() {
                continue;
            }
            attempt.set_reclassed_from(reported);
            numbers.push(attempt.number);
            let report = attempt.report.as_mut().expect("it has an outcome");
            report.set_outcome(Outcome::Env);
            let why = Cause {
                kind: CauseKind::Distrusted.into(),
                worker: worker.to_owned(),
                other: passed_on.to_owned(),
                outcome: reported.into(),
                circuit: state.into(),
                ..Cause::default()
            };
            context.note(report, why);
        }
        self.run_mut(at.run).expect("the caller found it").reclassed += numbers.len() as u64;
        self.stored.totals.reclassed += numbers.len() as u64;
        let reclassed = numbers.into_iter().map(|attempt| Effect::Reclassed { task: at, attempt });
        context.effects.extend(reclassed);
    }

    /// Ends the wait of failures if no worker is left that could confirm them.
    pub(super) fn settle_suspects(&mut self, context: &mut Context) {
        let suspects: Vec<_> = self.index.suspects.values().flatten().copied().collect();
        for (run, index) in suspects {
            let at = TaskRef::at(run, index);
            let Some(task) = self.task(at) else { continue };
            let waits = matches!(task.phase(), Phase::Pending { .. });
            let is_alone = waits && task.fit().is_some_and(|fit| !self.has_witness(fit));
            if is_alone && !self.retry_unconfirmed(context, at) {
                self.end_suspect(context, at);
                self.end_run_if_done(context, run);
            }
        }
    }

    /// Ends a suspect task that is in a queue with its first failure as the result.
    pub(super) fn end_suspect(&mut self, context: &mut Context, at: TaskRef) {
        let result = self.run(at.run).and_then(|run| run.suspicion(at.index)).map(|suspicion| suspicion.result);
        let Some(result) = result else { return };
        let run = self.stored.runs.get(&at.run).expect("it has a suspect");
        self.index.dequeue(at, run.task(at.index).expect("it is a suspect"));
        self.clear_suspicion(at);
        self.record_result(context, at, result);
    }
}
