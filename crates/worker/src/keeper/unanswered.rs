//! Failures that may have ended their run. Only the coordinator knows, so no task starts until it has answered.
//!
//! It takes back the waiting tasks before it acknowledges the failure.

use std::collections::BTreeMap;

use muster_proto::v1::{KeeperExited, Outcome};

use crate::limits::FAILURE_ANSWER_MS_MAX;
use crate::report::outcome;

#[derive(Default)]
pub(super) struct Unanswered {
    /// Number of failed attempts, by run.
    failures: BTreeMap<u64, u32>,
    /// End of the wait for each answer, by token.
    until_ms: BTreeMap<u64, u64>,
}

impl Unanswered {
    /// Call with each ended attempt, and the failure limit of its run.
    pub(super) fn note(&mut self, exited: &KeeperExited, max_fail: u32, now_ms: u64) {
        if max_fail == 0 || !matches!(outcome(exited), Outcome::Failed | Outcome::Crashed | Outcome::TimedOut) {
            return;
        }
        let failures = self.failures.entry(exited.task.unwrap_or_default().run).or_default();
        *failures = failures.saturating_add(1);
        if *failures >= max_fail {
            self.until_ms.insert(exited.token, now_ms + FAILURE_ANSWER_MS_MAX);
        }
    }

    pub(super) fn acknowledge(&mut self, tokens: &[u64]) {
        self.until_ms.retain(|token, _| !tokens.contains(token));
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.failures.remove(&run);
    }

    /// Returns true if tasks must wait.
    pub(super) fn holds_back(&self, now_ms: u64) -> bool {
        self.until_ms.values().any(|until_ms| now_ms < *until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(exit_codes: &[i32], max_fail: u32) -> Unanswered {
        let mut unanswered = Unanswered::default();
        for (token, &exit_code) in (1..).zip(exit_codes) {
            unanswered.note(&KeeperExited { token, exit_code, ..KeeperExited::default() }, max_fail, 0);
        }
        unanswered
    }

    #[test]
    fn only_a_failure_at_the_limit_holds_tasks_back() {
        assert_eq!([0, 1, 2, 3].map(|max_fail| after(&[1, 0, 1], max_fail).holds_back(0)), [false, true, true, false]);
    }

    #[test]
    fn wait_ends_with_the_answer_or_after_some_time() {
        let mut unanswered = after(&[0, 1], 1);
        unanswered.acknowledge(&[1]);
        assert_eq!([1, 0].map(|left| unanswered.holds_back(FAILURE_ANSWER_MS_MAX - left)), [true, false]);
        unanswered.acknowledge(&[2]);
        assert!(!unanswered.holds_back(0));
    }
}
