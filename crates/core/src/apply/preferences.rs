//! After an infrastructure failure or a crash, another worker is preferred. The next attempt should not depend on what
//! ended the last one. A preference lasts for a limited time while the task waits, and only while another worker
//! matches. It never keeps a task from being executed.
//!
//! A run or a task can also *require* another worker. That applies after any failure, without a time limit. Only if no
//! other worker exists for a while ([`REQUIRE_ANOTHER_MS`]), the task ends with its last failure, and its last attempt
//! says why.
//!
//! Workers are compared by name, not by session: a worker that was lost and is back at once is the same machine with
//! the same problem.

use muster_proto::outcome::Class;
use muster_proto::v1::{Attempt, Cause, CauseKind, Outcome, TaskRef, TaskResult};

use super::Context;
use crate::State;
use crate::fault::judge::result_of;
use crate::limits::{PREFER_ANOTHER_MS, REQUIRE_ANOTHER_MS};
use crate::planted::{self, Bug};
use crate::state::task::outcome_of;
use crate::state::{Fit, Preference, Task};

impl State {
    /// Makes a task prefer or require another worker for its next attempt, after `backoff_ms`. The task must not be in
    /// a queue.
    pub(super) fn prefer_another(&mut self, at: TaskRef, backoff_ms: u64) {
        let run = self.run(at.run).expect("the caller found it");
        let task = run.task(at.index).expect("the caller found it");
        let required = run.retry_policy(at.index).requires_another() && !planted::is(Bug::OnlyPreferAnother);
        let stays = run.options().groups_pinned && task.group() > 0;
        let last = if required { last_failure(task) } else { task.attempts().last().filter(is_of_its_worker) };
        let Some(last) = last.filter(|_| !stays && run.suspicion(at.index).is_none()) else { return };
        let worker = last.worker.as_str().into();
        let fit = Fit::rather_not_on(task.fit(), &worker);
        if planted::is(Bug::AgainOnSame) || !required && !self.has_witness(&fit) {
            return;
        }
        let until_ms = match required {
            true if self.has_taker(Some(&fit)) => None,
            true => Some(REQUIRE_ANOTHER_MS),
            false => Some(PREFER_ANOTHER_MS),
        };
        let until = until_ms.map(|ms| self.stored.log_time.after_ms(backoff_ms.saturating_add(ms)));
        self.task_mut(at).expect("the caller found it").fit = Some(fit.into());
        self.prefer(at, Preference { worker, until, required });
    }

    fn prefer(&mut self, at: TaskRef, preference: Preference) {
        self.index.prefer((at.run, at.index), &preference);
        self.run_mut(at.run).expect("the caller found it").prefer(at.index, preference);
    }

    /// Lets any worker execute the task. The task must not be in a queue.
    pub(super) fn prefer_none(&mut self, at: TaskRef) {
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        if !run.preferences.contains_key(&at.index) {
            return;
        }
        let preference = self.run_mut(at.run).and_then(|run| run.prefer_no_more(at.index)).expect("it is there");
        self.index.prefer_no_more((at.run, at.index), &preference);
        self.task_mut(at).expect("the caller found it").goes_anywhere();
    }

    /// Ends the wait for another worker when its time is over. Any worker may then take the task, or the task ends if
    /// another worker was required.
    pub(super) fn wake_preferences(&mut self, context: &mut Context) {
        while let Some((until, (run, index))) = self.index.preferences.first().copied() {
            if until > self.stored.log_time {
                break;
            }
            if self.index.required.contains(&(run, index)) {
                self.end_for_want_of_another(context, TaskRef::at(run, index));
            } else {
                self.lift_preference(TaskRef::at(run, index));
            }
        }
    }

    /// Removes preferences for another worker where no other worker is left.
    pub(super) fn settle_preferences(&mut self) {
        let queues = self.index.ready.iter().flat_map(|(run, queues)| queues.iter().map(|queue| (*run, queue)));
        let idle = queues.filter(|(_, (fit, _))| {
            let fit = self.index.fits.get(*fit);
            fit.is_some_and(|fit| fit.is_preference() && !self.has_witness(fit))
        });
        let tasks = idle.flat_map(|(run, (_, ready))| ready.indices().map(move |index| TaskRef::at(run, index)));
        let tasks = tasks.filter(|at| !self.index.required.contains(&(at.run, at.index)));
        let tasks: Vec<_> = tasks.collect();
        tasks.into_iter().for_each(|at| self.lift_preference(at));
    }

    /// Limits the wait of tasks that require another worker. The time runs only while there is no such worker.
    pub(super) fn settle_required(&mut self) {
        for (run, index) in self.index.required.clone() {
            let at = TaskRef::at(run, index);
            let there = self.has_taker(self.task(at).and_then(Task::fit));
            let known = self.run(run).and_then(|run| run.preference(index)).expect("it is required").clone();
            if there == known.until.is_none() {
                continue;
            }
            self.index.prefer_no_more((run, index), &known);
            let until = (!there).then(|| self.stored.log_time.after_ms(REQUIRE_ANOTHER_MS));
            self.prefer(at, Preference { until, ..known });
        }
    }

    /// Lets any worker execute a waiting task.
    fn lift_preference(&mut self, at: TaskRef) {
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        self.index.dequeue(at, run.task(at.index).expect("the caller found it"));
        self.prefer_none(at);
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        self.index.enqueue(at, run.task(at.index).expect("the caller found it"), run.is_suite(), self.stored.log_time);
    }

    /// Ends a waiting task that required another worker. It is not repeated, and its last failure is final.
    fn end_for_want_of_another(&mut self, context: &mut Context, at: TaskRef) {
        let task = self.task_mut(at).expect("it waits");
        let failed = |attempt: &&mut Attempt| is_failure(attempt);
        let last = task.attempts.iter_mut().rev().find(failed).expect("it waits because of a failure");
        let outcome = outcome_of(last);
        let (worker, seconds) = (last.worker.clone(), REQUIRE_ANOTHER_MS / 1_000);
        let (kind, outcome_told) = (CauseKind::NoOtherWorker.into(), outcome.into());
        let why = Cause { kind, worker, count: seconds, outcome: outcome_told, ..Cause::default() };
        context.note(last.report.as_mut().expect("it has an outcome"), why);
        self.record_result(context, at, if outcome.is_failure() { result_of(outcome) } else { TaskResult::Infra });
        self.end_run_if_done(context, at.run);
    }
}

/// Returns true if the worker, or an attempt that ran beside this one, may have caused the end.
fn is_of_its_worker(attempt: &&Attempt) -> bool {
    matches!(outcome_of(attempt), Outcome::Lost | Outcome::Env | Outcome::Crashed)
}

/// Returns true if the attempt failed. An attempt that was taken from its worker does not count.
fn is_failure(attempt: &Attempt) -> bool {
    outcome_of(attempt).class().is_some_and(|class| class != Class::Preempted)
}

fn last_failure(task: &Task) -> Option<&Attempt> {
    task.attempts().iter().rev().find(|attempt| is_failure(attempt))
}
