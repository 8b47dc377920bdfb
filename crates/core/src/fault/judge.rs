//! Decides whose fault an ended attempt is, and what happens to its task. `apply/judging.rs` gathers the facts and
//! carries out the judgement.

use muster_proto::outcome::Class;
use muster_proto::v1::{Attempt, Expectation, Outcome, TaskResult};

use super::backoff::backoff_ms;
use super::retry_policy::RetryPolicy;
use crate::planted::{self, Bug};
use crate::state::task::outcome_of;

/// Classes of failures that count against the test.
const TEST_CLASSES: [Class; 3] = [Class::Test, Class::Timeout, Class::Crash];
/// Number of SIGKILL, by which processes are killed from outside.
const SIGKILL: u32 = 9;

/// Everything that a judgement depends on.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Outcome that the worker reported.
    pub outcome: Outcome,
    /// Name of that worker.
    pub worker: &'a str,
    /// The worker is quarantined, or its circuit is not closed.
    pub worker_distrusted: bool,
    /// Attempts of the task. The last one is judged, unless it was returned unstarted: those are not kept.
    pub attempts: &'a [Attempt],
    /// Retry rules of the task.
    pub policy: RetryPolicy<'a>,
    /// The run was cancelled, so nothing is retried.
    pub cancelled: bool,
    /// An earlier failure that this attempt was to check.
    pub unconfirmed: Option<Unconfirmed<'a>>,
    /// Another worker may check this attempt's failure.
    pub may_confirm: bool,
    /// The test fails so often that its circuit allows no retry.
    pub circuit_refuses: bool,
    /// The run may retry no further task, and has not retried this one.
    pub share_spent: bool,
    /// A skip or an expected failure does not undo an earlier failure.
    pub keeps_failures: bool,
    /// Position of the backoff within its span: see [`super::backoff::chance`].
    pub chance: u64,
}

/// A failure that waits for the result of another worker.
#[derive(Clone, Copy, Debug)]
pub struct Unconfirmed<'a> {
    /// Name of the worker on which the test failed.
    pub worker: &'a str,
    /// That worker is quarantined, or its circuit is not closed.
    pub distrusted: bool,
    /// Result of the task, unless another worker refutes the failure.
    pub result: TaskResult,
    /// The task may wait for another worker. If not, the failure is final.
    pub may_wait: bool,
}

/// The decision about an ended attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// Result of the check, if the attempt was to check an earlier failure.
    pub blame: Option<Blame>,
    /// Outcome that the attempt counts as.
    pub counts_as: Outcome,
    /// Next step of the task.
    pub next: Next,
    /// The limit that prevented a retry, if any.
    pub refused_by: Option<RetryLimit>,
}

/// The party at fault after two workers have run a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    /// The test failed on both.
    Test,
    /// The test passed now, and had failed on a distrusted worker.
    EarlierWorker,
    /// The test failed again, but on a distrusted worker. The first failure is still unconfirmed.
    ThisWorker,
}

/// Next step of a task whose attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The task has its result.
    End(TaskResult),
    /// Let another worker check the failure.
    Confirm {
        /// Pause before that, in milliseconds of log time.
        backoff_ms: u64,
    },
    /// Run the task again.
    Retry {
        /// Pause before that, in milliseconds of log time.
        backoff_ms: u64,
        /// Put the task before the others of its priority.
        front: bool,
    },
}

/// A limit on retries besides the task's own budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryLimit {
    /// The circuit of the test.
    TestCircuit,
    /// The share of a run's tasks that may be retried. When a commit breaks everything, retries show nothing and take
    /// workers from other runs. Infrastructure failures do not count: they say nothing about the tests.
    RunShare,
}

/// Judges the last attempt of a task.
pub fn judge(facts: &Facts<'_>) -> Judgement {
    let blame = blame(facts);
    let (counts_as, blamed_worker) = match blame {
        Some(Blame::ThisWorker) => (Outcome::Env, Some(facts.worker)),
        Some(Blame::EarlierWorker) => (facts.outcome, facts.unconfirmed.map(|failure| failure.worker)),
        Some(Blame::Test) | None => (facts.outcome, None),
    };
    let mut next = by_budget(facts, counts_as, Failures { attempts: facts.attempts, blamed_worker });
    if let Some(earlier) = facts.unconfirmed.filter(|_| blame != Some(Blame::Test)) {
        next = while_unconfirmed(next, earlier);
    }
    let refused_by = refusing_limit(facts, counts_as, next);
    if refused_by.is_some() {
        next = Next::End(result_of(counts_as));
    }
    Judgement { blame, counts_as, next, refused_by }
}

fn blame(facts: &Facts<'_>) -> Option<Blame> {
    let earlier = facts.unconfirmed?;
    match facts.outcome {
        Outcome::Passed if earlier.distrusted => Some(Blame::EarlierWorker),
        outcome if outcome.is_failure() && facts.worker_distrusted => Some(Blame::ThisWorker),
        outcome if outcome.is_failure() => Some(Blame::Test),
        _ => None,
    }
}

fn by_budget(facts: &Facts<'_>, outcome: Outcome, failures: Failures<'_>) -> Next {
    if let Some(result) = standing_failure(facts) {
        return Next::End(result);
    }
    let class = match (outcome, outcome.class()) {
        (Outcome::Passed, _) if TEST_CLASSES.iter().any(|class| failures.count(*class) > 0) => {
            return Next::End(TaskResult::Flaky);
        }
        (Outcome::Passed, _) => return Next::End(TaskResult::Passed),
        (Outcome::Skipped, _) => return Next::End(TaskResult::Skipped),
        (_, None | Some(Class::Preempted | Class::Infra)) if facts.cancelled => {
            return Next::End(TaskResult::Cancelled);
        }
        // The attempt was given up or taken away, which costs the task nothing.
        (_, None | Some(Class::Preempted)) => return Next::Retry { backoff_ms: 0, front: true },
        (_, Some(class)) => class,
    };
    let policy = &facts.policy;
    let report = facts.attempts.last().and_then(|attempt| attempt.report.as_ref());
    let report = report.expect("a failed attempt is kept");
    let backoff_ms = backoff_ms(failures.count(class), policy.options(), facts.chance);
    let never = policy.never(class, report) && !planted::is(Bug::RetryNever);
    if facts.may_confirm && !never {
        return Next::Confirm { backoff_ms };
    }
    let spent = |class| failures.count(class) > policy.budget(class) + u32::from(planted::is(Bug::RetryOffByOne));
    let (result, is_spent) = match class {
        Class::Infra => (TaskResult::Infra, spent(class)),
        // The confirmed failure may be of another class, whose budget is spent.
        _ => (result_of(outcome), TEST_CLASSES.into_iter().any(spent)),
    };
    if facts.cancelled || is_spent || never || !policy.repeats(class, report) {
        return Next::End(result);
    }
    Next::Retry { backoff_ms, front: false }
}

/// Returns the result of an earlier failure, if the last attempt was skipped or failed as expected. That does not show
/// that the test can pass: a worker may lack what it needs, or the failure itself may cause the skip.
fn standing_failure(facts: &Facts<'_>) -> Option<TaskResult> {
    let detail = || facts.attempts.last()?.report.as_ref()?.detail.as_ref();
    let is_xfail = || detail().is_some_and(|detail| detail.expectation() == Expectation::Xfailed);
    if !facts.keeps_failures || !(facts.outcome == Outcome::Skipped || facts.outcome == Outcome::Passed && is_xfail()) {
        return None;
    }
    let distrusted = facts.unconfirmed.filter(|failure| failure.distrusted).map(|failure| failure.worker);
    let is_of_test = |attempt: &&Attempt| match outcome_of(attempt) {
        Outcome::Crashed if attempt.report.as_ref().is_some_and(|report| report.signal == SIGKILL) => false,
        // The test has now ended in time.
        Outcome::TimedOut if facts.outcome == Outcome::Passed => false,
        outcome => outcome.is_failure() && distrusted != Some(&attempt.worker),
    };
    facts.attempts.iter().rfind(is_of_test).map(|attempt| result_of(outcome_of(attempt)))
}

/// Makes the earlier failure final if it can no longer be checked.
fn while_unconfirmed(next: Next, earlier: Unconfirmed<'_>) -> Next {
    match next {
        Next::End(TaskResult::Cancelled | TaskResult::Infra) => Next::End(earlier.result),
        Next::Retry { .. } | Next::Confirm { .. } if !earlier.may_wait => Next::End(earlier.result),
        next => next,
    }
}

fn refusing_limit(facts: &Facts<'_>, outcome: Outcome, next: Next) -> Option<RetryLimit> {
    match next {
        _ if !outcome.is_failure() => None,
        Next::Retry { .. } | Next::Confirm { .. } if facts.circuit_refuses => Some(RetryLimit::TestCircuit),
        Next::Retry { .. } if facts.share_spent => Some(RetryLimit::RunShare),
        _ => None,
    }
}

/// Failed attempts of a task. Those on a blamed worker count as infrastructure failures.
#[derive(Clone, Copy)]
struct Failures<'a> {
    attempts: &'a [Attempt],
    blamed_worker: Option<&'a str>,
}

impl Failures<'_> {
    fn count(self, class: Class) -> u32 {
        let class_of = |attempt: &Attempt| match outcome_of(attempt) {
            outcome if outcome.is_failure() && self.blamed_worker == Some(&attempt.worker) => Some(Class::Infra),
            outcome => outcome.class(),
        };
        let count = self.attempts.iter().filter(|attempt| class_of(attempt) == Some(class)).count();
        u32::try_from(count).expect("bounded by TASK_ATTEMPTS_KEPT_MAX")
    }
}

/// Returns the result of a task whose last attempt ended with this outcome, if that is final.
pub(crate) fn result_of(outcome: Outcome) -> TaskResult {
    match outcome {
        Outcome::TimedOut => TaskResult::TimedOut,
        Outcome::Crashed => TaskResult::Crashed,
        _ => TaskResult::Failed,
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{AttemptReport, RunOptions};

    use super::*;

    const ON_W1: Unconfirmed<'static> =
        Unconfirmed { worker: "w1", distrusted: false, result: TaskResult::Failed, may_wait: true };

    /// Judges an attempt on w2 after a failure on w1, with two retries of each class.
    fn second(outcome: Outcome, change: impl FnOnce(&mut Facts<'_>)) -> Judgement {
        let attempts = [("w1", Outcome::Failed), ("w2", outcome)].map(|(worker, outcome)| Attempt {
            worker: worker.into(),
            report: Some(AttemptReport { outcome: outcome.into(), ..Default::default() }),
            ..Default::default()
        });
        let options = RunOptions { retries: 2, infra_retries: 2, ..Default::default() };
        let mut facts = Facts {
            outcome,
            worker: "w2",
            worker_distrusted: false,
            attempts: &attempts,
            policy: RetryPolicy::of(&options, None),
            cancelled: false,
            unconfirmed: Some(ON_W1),
            may_confirm: false,
            circuit_refuses: false,
            share_spent: false,
            keeps_failures: true,
            chance: 0,
        };
        change(&mut facts);
        judge(&facts)
    }

    #[test]
    fn distrusted_worker_makes_no_flake() {
        assert_eq!(second(Outcome::Passed, |_| ()).next, Next::End(TaskResult::Flaky));
        let judged =
            second(Outcome::Passed, |facts| facts.unconfirmed = Some(Unconfirmed { distrusted: true, ..ON_W1 }));
        assert_eq!((judged.blame, judged.next), (Some(Blame::EarlierWorker), Next::End(TaskResult::Passed)));
    }

    #[test]
    fn distrusted_worker_confirms_nothing() {
        assert_eq!(second(Outcome::Failed, |_| ()).blame, Some(Blame::Test));
        let judged = second(Outcome::Failed, |facts| facts.worker_distrusted = true);
        assert_eq!((judged.blame, judged.counts_as), (Some(Blame::ThisWorker), Outcome::Env));
    }

    #[test]
    fn skip_keeps_a_failure_of_the_test() {
        assert_eq!(second(Outcome::Skipped, |_| ()).next, Next::End(TaskResult::Failed));
        let distrusted = |facts: &mut Facts<'_>| facts.unconfirmed = Some(Unconfirmed { distrusted: true, ..ON_W1 });
        assert_eq!(second(Outcome::Skipped, distrusted).next, Next::End(TaskResult::Skipped));
        assert_eq!(second(Outcome::Skipped, |facts| facts.keeps_failures = false).next, Next::End(TaskResult::Skipped));
    }

    #[test]
    fn skip_keeps_a_crash_unless_it_was_a_kill() {
        for (signal, result) in [(11, TaskResult::Crashed), (SIGKILL, TaskResult::Skipped)] {
            let attempts = [(Outcome::Crashed, signal), (Outcome::Skipped, 0)].map(|(outcome, signal)| Attempt {
                report: Some(AttemptReport { outcome: outcome.into(), signal, ..Default::default() }),
                ..Default::default()
            });
            let attempts = Vec::from(attempts).leak();
            assert_eq!(second(Outcome::Skipped, |facts| facts.attempts = attempts).next, Next::End(result));
        }
    }

    #[test]
    fn limits_spare_lost_attempts() {
        let limited = |facts: &mut Facts<'_>| (facts.circuit_refuses, facts.share_spent) = (true, true);
        assert_eq!(second(Outcome::Failed, limited).refused_by, Some(RetryLimit::TestCircuit));
        assert!(matches!(second(Outcome::Lost, limited).next, Next::Retry { .. }));
    }
}
