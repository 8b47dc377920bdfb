//! Limits retry storms: only a share of a run's tasks may be repeated because their tests failed. When a commit breaks
//! everything, repeating everything shows nothing and takes workers from other runs.
//!
//! Attempts that were lost, preempted or handed back do not count. They say nothing about the tests, come in bursts
//! when a worker is lost, and have their own budgets.

use muster_proto::v1::{Outcome, TaskRef};

use super::Context;
use super::suspects::result_of;
use crate::State;
use crate::effect::Effect;
use crate::fault::retry::Next;
use crate::planted::{self, Bug};

impl State {
    /// Returns the decision after an attempt, unless it is a retry and the run has no retries left. The failure is
    /// final then.
    pub(super) fn within_share(&mut self, context: &mut Context, at: TaskRef, outcome: Outcome, next: Next) -> Next {
        if !outcome.is_failure() || !matches!(next, Next::Again { .. }) {
            return next;
        }
        let run = self.run_mut(at.run).expect("the caller found it");
        let has_one = run.task(at.index).is_some_and(|task| task.retried);
        if has_one {
            return next;
        }
        if run.retries_left() == 0 && !planted::is(Bug::UnboundedRetries) {
            run.retries_refused += 1;
            if run.retries_refused == 1 {
                context.effects.push(Effect::RetriesSpent { run: at.run });
            }
            self.stored.totals.retries_refused_by_share += 1;
            return Next::End(result_of(outcome));
        }
        run.retried += 1;
        self.task_mut(at).expect("the caller found it").retried = true;
        next
    }
}
