//! Has an ended attempt judged by [`judge`]: updates the circuits, gathers the facts, and carries out the judgement.

use std::sync::Arc;

use muster_proto::outcome::Class;
use muster_proto::v1::{Outcome, TaskRef};

use super::Context;
use crate::effect::Effect;
use crate::fault::backoff;
use crate::fault::judge::{Blame, Facts, Judgement, Next, RetryLimit, Unconfirmed, judge, result_of};
use crate::planted::{self, Bug};
use crate::state::task::outcome_of;
use crate::state::{Phase, State, Suspicion, Task};

/// First format of log entries in which a failure that nobody can confirm is retried.
const RETRIES_UNCONFIRMED: u32 = 7;
/// First format of log entries in which the lost tests of a framework return together.
const LOST_TOGETHER: u32 = 10;
/// First format of log entries in which a skip does not undo a failure.
const KEEPS_FAILURES: u32 = 11;

/// An attempt whose lease was freed and whose report is kept.
pub(super) struct Ended {
    pub(super) at: TaskRef,
    pub(super) number: u32,
    pub(super) worker: Arc<str>,
    pub(super) outcome: Outcome,
}

impl State {
    /// Gives the task its result, or queues it again.
    pub(super) fn judge_attempt(&mut self, context: &mut Context, ended: &Ended) {
        // This comes first, because a circuit that this attempt opens already counts for it.
        self.update_circuits(context, ended);
        let judgement = judge(&self.facts(context, ended));
        if let Some(blame) = judgement.blame {
            self.blame(context, ended, blame);
        }
        self.count_retry(context, ended.at, judgement);
        self.test_retries(context, ended.at, judgement.counts_as, &judgement.next);
        self.take_next_step(context, ended, judgement);
    }

    /// Retries a waiting suspect task on any worker, if its failure alone would have been retried. Returns false if not.
    pub(super) fn retry_unconfirmed(&mut self, context: &mut Context, at: TaskRef) -> bool {
        let Some((attempt, judgement)) = self.judge_alone(context, at) else { return false };
        self.count_retry(context, at, judgement);
        if matches!(judgement.next, Next::End(_)) {
            return false;
        }
        self.stored.totals.retries += 1;
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        self.index.dequeue(at, run.task(at.index).expect("the caller found it"));
        self.clear_suspicion(at);
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        self.index.enqueue(at, run.task(at.index).expect("the caller found it"), run.is_suite(), self.stored.log_time);
        context.effects.push(Effect::RetriedUnconfirmed { task: at, attempt });
        true
    }

    /// Judges a suspect failure as if there had never been another worker. Also returns the number of its attempt.
    fn judge_alone(&self, context: &Context, at: TaskRef) -> Option<(u32, Judgement)> {
        let run = self.run(at.run)?;
        if context.format < RETRIES_UNCONFIRMED || run.retry_policy(at.index).requires_another() {
            return None;
        }
        let (attempts, worker) = (run.task(at.index)?.attempts(), &run.suspicion(at.index)?.worker);
        let position =
            attempts.iter().rposition(|attempt| *attempt.worker == **worker && outcome_of(attempt).is_failure())?;
        let failed = &attempts[position];
        let ended = Ended { at, number: failed.number, worker: Arc::clone(worker), outcome: outcome_of(failed) };
        let facts = Facts {
            attempts: &attempts[..=position],
            unconfirmed: None,
            may_confirm: false,
            // The test's circuit has allowed another attempt when the failure became suspect.
            circuit_refuses: false,
            ..self.facts(context, &ended)
        };
        Some((ended.number, judge(&facts)))
    }

    fn update_circuits(&mut self, context: &mut Context, &Ended { at, ref worker, outcome, .. }: &Ended) {
        self.update_circuit(context, at, worker, outcome);
        if outcome == Outcome::Passed && !self.task(at).is_some_and(Task::quarantined) {
            for other in self.failed_on_others(at, worker) {
                self.vote(context, at, &other, worker);
            }
        }
        self.test_failed(context, at, outcome);
    }

    fn facts<'a>(&'a self, context: &Context, &Ended { at, ref worker, outcome, .. }: &'a Ended) -> Facts<'a> {
        let run = self.run(at.run).expect("the caller found it");
        let task = run.task(at.index).expect("the caller found it");
        let unconfirmed = run.suspicion(at.index).map(|suspicion| Unconfirmed {
            worker: &suspicion.worker,
            distrusted: self.is_distrusted(&suspicion.worker),
            result: suspicion.result,
            may_wait: context.format >= RETRIES_UNCONFIRMED || task.fit().is_some_and(|fit| self.has_witness(fit)),
        });
        // Tests that return one by one would be divided among several processes, in a random order.
        let returns_together =
            context.format >= LOST_TOGETHER && outcome.class() == Some(Class::Infra) && run.options().runner.is_some();
        Facts {
            outcome,
            worker,
            worker_distrusted: self.is_distrusted(worker),
            attempts: task.attempts(),
            policy: run.retry_policy(at.index),
            cancelled: run.cancel.is_some(),
            unconfirmed,
            may_confirm: unconfirmed.is_none() && self.is_in_doubt(at, worker, outcome),
            circuit_refuses: self.refuses_retry(at, outcome),
            share_spent: !task.retried && run.retries_left() == 0 && !planted::is(Bug::UnboundedRetries),
            keeps_failures: context.format >= KEEPS_FAILURES,
            chance: if returns_together { 0 } else { backoff::chance(at, task.granted, context.at) },
        }
    }

    fn blame(&mut self, context: &mut Context, &Ended { at, ref worker, .. }: &Ended, blame: Blame) {
        match blame {
            Blame::Test => {
                self.clear_suspicion(at);
                self.run_mut(at.run).expect("the caller found it").confirmed += 1;
            }
            Blame::EarlierWorker => {
                let suspicion = self.run(at.run).and_then(|run| run.suspicion(at.index));
                let earlier = Arc::clone(&suspicion.expect("the facts name it").worker);
                self.reclass(context, at, &earlier, worker);
            }
            Blame::ThisWorker => self.reclass(context, at, worker, ""),
        }
    }

    /// Counts a retry after a failure of the test, or its refusal.
    fn count_retry(&mut self, context: &mut Context, at: TaskRef, judgement: Judgement) {
        let Judgement { counts_as, next, refused_by, .. } = judgement;
        match refused_by {
            Some(RetryLimit::TestCircuit) => self.stored.totals.retries_refused_by_circuit += 1,
            Some(RetryLimit::RunShare) => {
                self.stored.totals.retries_refused_by_share += 1;
                let run = self.run_mut(at.run).expect("the caller found it");
                run.retries_refused += 1;
                if run.retries_refused == 1 {
                    context.effects.push(Effect::RetriesSpent { run: at.run });
                }
            }
            None if counts_as.is_failure() && matches!(next, Next::Retry { .. }) => {
                let before = std::mem::replace(&mut self.task_mut(at).expect("the caller found it").retried, true);
                self.run_mut(at.run).expect("the caller found it").retried += u64::from(!before);
            }
            None => {}
        }
    }

    fn take_next_step(&mut self, context: &mut Context, ended: &Ended, judgement: Judgement) {
        let &Ended { at, number, ref worker, outcome } = ended;
        match judgement.next {
            Next::End(result) => {
                self.forget_probe(at, worker);
                self.clear_suspicion(at);
                self.record_result(context, at, result);
            }
            Next::Confirm { backoff_ms } => {
                self.suspect(context, at, Suspicion { worker: Arc::clone(worker), result: result_of(outcome) });
                self.requeue(at, backoff_ms, true);
                context.effects.push(Effect::Suspected { task: at, attempt: number });
            }
            Next::Retry { backoff_ms, front } => {
                self.forget_probe(at, worker);
                self.prefer_another(at, backoff_ms);
                self.requeue(at, backoff_ms, front);
                // The last worker that could confirm the failure may be gone.
                let is_suspect = self.run(at.run).is_some_and(|run| run.suspicion(at.index).is_some());
                self.index.settle_due |= is_suspect && context.format >= RETRIES_UNCONFIRMED;
                if outcome != Outcome::Returned {
                    context.effects.push(Effect::Retried { task: at, attempt: number });
                }
            }
        }
    }

    fn requeue(&mut self, at: TaskRef, backoff_ms: u64, front: bool) {
        let now = self.stored.log_time;
        let task = self.task_mut(at).expect("the caller found it");
        let not_before = if backoff_ms == 0 || planted::is(Bug::SkipBackoff) { now } else { now.after_ms(backoff_ms) };
        task.phase = Phase::Pending { not_before };
        task.front = front;
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        self.index.enqueue(at, run.task(at.index).expect("the caller found it"), run.is_suite(), now);
    }
}
