//! Ends attempts, tasks and runs. Each kind of end happens in one place, here.

use std::sync::Arc;

use muster_proto::v1::{
    Attempt, AttemptReport, CancelMode, CancelReason, Cause, Outcome, TaskRef, TaskResult, Verdict,
};

use super::Context;
use super::judging::Ended;
use crate::effect::Effect;
use crate::history::{self, Recorded};
use crate::limits::RUN_KEPT_OUTPUT_BYTES_MAX;
use crate::planted::{self, Bug};
use crate::state::task::Phase;
use crate::state::{Run, State};

/// Returns the report of an attempt whose worker can no longer report it.
pub(super) fn report_of_loss(
    context: &Context,
    task: TaskRef,
    token: u64,
    outcome: Outcome,
    why: Cause,
) -> AttemptReport {
    let (task, exit_code, output_lost) = (Some(task), -1, true);
    let mut report = AttemptReport { task, token, exit_code, output_lost, ..AttemptReport::default() };
    report.set_outcome(outcome);
    context.note(&mut report, why);
    report
}

/// Returns true if the tasks that depend on a task with this result may start. Rule `order`: only a passed task allows
/// that.
pub(super) fn lets_dependents_start(result: TaskResult) -> bool {
    matches!(result, TaskResult::Passed | TaskResult::Flaky)
}

impl State {
    /// Ends the attempt that holds the task's lease. Frees the lease and keeps the report. Then the task continues or
    /// gets its result. The caller has checked the token.
    pub(super) fn end_attempt(&mut self, context: &mut Context, report: AttemptReport) {
        let at = report.task.expect("the caller found it");
        let outcome = report.outcome();
        let (number, worker) = self.free_lease(at);
        self.run_mut(at.run).expect("the caller found it").task_time_us += report.wall_us;
        if outcome == Outcome::Returned {
            // Nothing was executed, so this does not count as an attempt.
            self.run_mut(at.run).expect("the caller found it").attempts -= 1;
            self.task_mut(at).expect("the caller found it").returned += 1;
        } else {
            self.stored.totals.count_attempt(outcome);
            self.keep_attempt(at, number, &worker, report);
        }
        self.judge_attempt(context, &Ended { at, number, worker, outcome });
        self.end_run_if_done(context, at.run);
    }

    /// Takes the lease from the task and from its session. The task is pending afterwards. Returns the attempt's number
    /// and the worker's name.
    fn free_lease(&mut self, at: TaskRef) -> (u32, Arc<str>) {
        let task = self.task_mut(at).expect("the caller found it");
        let lease = task.lease().expect("the caller checked its token");
        task.phase = Phase::Pending { not_before: crate::time::LogTime::default() };
        let number = task.granted;
        self.release(at, lease.token, lease.session);
        let worker = self.session(lease.session).map_or_else(|| "".into(), |session| Arc::clone(&session.name));
        self.count_leases(at.run, -1);
        let run = self.run_mut(at.run).expect("the caller found it");
        run.ledger.leased -= 1;
        *run.waiting_mut(at.index) += 1;
        (number, worker)
    }

    fn keep_attempt(&mut self, at: TaskRef, number: u32, worker: &str, mut report: AttemptReport) {
        let run = self.run_mut(at.run).expect("the caller found it");
        let properties = report.detail.iter().flat_map(|detail| &detail.properties);
        let properties: usize = properties.map(|property| property.key.len() + property.value.len()).sum();
        let kept = (report.output_head.len() + report.output_tail.len() + properties) as u64;
        if run.kept_output_bytes + kept > RUN_KEPT_OUTPUT_BYTES_MAX {
            report.output_head.clear();
            report.output_tail.clear();
            report.detail.iter_mut().for_each(|detail| detail.properties.clear());
        } else {
            run.kept_output_bytes += kept;
        }
        let task = self.task_mut(at).expect("the caller found it");
        let (worker, report) = (worker.to_owned(), Some(report));
        task.keep_attempt(Attempt { number, worker, report, ..Attempt::default() });
    }

    /// Records the only result of a pending task, and its consequences for other tasks.
    pub(super) fn record_result(&mut self, context: &mut Context, at: TaskRef, result: TaskResult) {
        let mut open = vec![(at, result)];
        while let Some((at, result)) = open.pop() {
            if self.task(at).is_some_and(|task| task.result().is_some()) {
                continue;
            }
            self.record_one(context, at, result);
            let dependents = self.index.dependents.get(&(at.run, at.index)).cloned().unwrap_or_default();
            for index in dependents {
                let dependent = TaskRef::at(at.run, index);
                if lets_dependents_start(result) {
                    self.dependency_passed(dependent);
                } else {
                    open.push((dependent, TaskResult::Cancelled));
                }
            }
        }
        self.stop_after_failures(context, at.run);
    }

    fn record_one(&mut self, context: &mut Context, at: TaskRef, result: TaskResult) {
        self.probe_of_test_ended(at, result);
        let index = at.index;
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        let task = run.task(index).expect("the caller found it");
        assert!(matches!(task.phase, Phase::Pending { .. }), "only a pending task gets a result");
        self.index.dequeue(at, task);
        self.index.waiting.remove(&(at.run, index));
        self.prefer_none(at);
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        let task = run.task(index).expect("the caller found it");
        let mut moved = None;
        if !matches!(result, TaskResult::Cancelled | TaskResult::Infra) {
            let passed = task.attempts.last().and_then(|attempt| attempt.report.as_ref());
            let duration_us =
                passed.filter(|report| report.outcome() == Outcome::Passed).map_or(0, |report| report.wall_us);
            let key = history::key(&run.project, &task.name);
            let (now, log_index) = (self.stored.log_time, context.at.index);
            let recorded = Recorded { at, result, duration_us, now, log_index };
            moved = self.stored.history.record(key, &recorded);
        }
        let (expected_us, quarantined) = (task.expected_us, task.quarantined);
        self.task_mut(at).expect("the caller found it").phase = Phase::Ended(result);
        self.group_shrinks(at);
        let run = self.run_mut(at.run).expect("the caller found it");
        run.ledger.pending -= 1;
        if !(planted::is(Bug::MiscountLedger) && result == TaskResult::Infra) {
            *run.ledger.count_mut(result) += 1;
        }
        if quarantined || planted::is(Bug::ForgiveAll) && run.ledger.quarantined.is_some() {
            *run.ledger.quarantined.get_or_insert_default().count_mut(result) += 1;
        }
        run.finished.push(index);
        run.expect_no_more(expected_us);
        *self.stored.totals.results.get_or_insert_default().count_mut(result) += 1;
        context.effects.push(Effect::Recorded { task: at });
        if let Some(state) = moved {
            self.test_circuit_moved(context, at, state);
        }
    }

    fn dependency_passed(&mut self, at: TaskRef) {
        let Some(waiting) = self.index.waiting.get_mut(&(at.run, at.index)) else { return };
        *waiting -= 1;
        if *waiting > 0 {
            return;
        }
        self.index.waiting.remove(&(at.run, at.index));
        let run = self.stored.runs.get(&at.run).expect("the caller found it");
        let task = run.task(at.index).expect("dependents are in the same run");
        if matches!(task.phase, Phase::Pending { .. }) {
            self.index.enqueue(at, task, run.is_suite(), self.stored.log_time);
        }
    }

    fn stop_after_failures(&mut self, context: &mut Context, key: u64) {
        let run = self.run(key).expect("the caller found it");
        let max_fail = u64::from(run.options.max_fail);
        if max_fail > 0 && run.cancel.is_none() && run.ledger.failures_that_count() >= max_fail {
            self.cancel(context, key, CancelReason::MaxFail, CancelMode::FinishRunning);
        }
    }

    /// Ends a sealed run if all its tasks have a result.
    pub(super) fn end_run_if_done(&mut self, context: &mut Context, key: u64) {
        let run = self.run_mut(key).expect("the caller found it");
        if run.ended || !run.sealed || run.ledger.unaccounted() > 0 {
            return;
        }
        run.ended = true;
        run.ended_wall_ms = context.wall_ms;
        run.verdict = match run.ledger.verdict(cancel_reason(run)) {
            Verdict::Passed if run.partial => Verdict::Incomplete,
            verdict => verdict,
        };
        self.leave_tenant(key);
        self.index.live.remove(&key);
        self.index.deadlines.retain(|(_, run)| *run != key);
        context.effects.push(Effect::RunEnded { run: key });
    }
}

fn cancel_reason(run: &Run) -> CancelReason {
    run.cancel.map_or(CancelReason::Unspecified, |cancel| cancel.reason)
}
