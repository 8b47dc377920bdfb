//! Failures that may have ended their run. Only the coordinator knows, so no task starts until it has answered.
//!
//! It takes back the waiting tasks before it acknowledges the failure.

use std::collections::BTreeMap;

use muster_proto::v1::{KeeperExited, Outcome};

use crate::limits::FAILURE_ANSWER_MS_MAX;
use crate::report::outcome;

/// The end of the wait for each failure, by token.
#[derive(Default)]
pub(super) struct Unanswered(BTreeMap<u64, u64>);

impl Unanswered {
    /// Call with each ended attempt of a run that has a failure limit.
    pub(super) fn note(&mut self, exited: &KeeperExited, now_ms: u64) {
        if matches!(outcome(exited), Outcome::Failed | Outcome::Crashed | Outcome::TimedOut) {
            self.0.insert(exited.token, now_ms + FAILURE_ANSWER_MS_MAX);
        }
    }

    pub(super) fn acknowledge(&mut self, tokens: &[u64]) {
        self.0.retain(|token, _| !tokens.contains(token));
    }

    /// Returns true if tasks must wait.
    pub(super) fn holds_back(&self, now_ms: u64) -> bool {
        self.0.values().any(|until_ms| now_ms < *until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_holds_tasks_back_until_its_answer_or_the_limit() {
        let exited = |token, exit_code| KeeperExited { token, exit_code, ..KeeperExited::default() };
        let mut unanswered = Unanswered::default();
        unanswered.note(&exited(1, 0), 0);
        assert!(!unanswered.holds_back(0));
        unanswered.note(&exited(2, 1), 0);
        unanswered.acknowledge(&[1]);
        assert!(unanswered.holds_back(0));
        unanswered.acknowledge(&[2]);
        assert!(!unanswered.holds_back(0));
        unanswered.note(&exited(3, 1), 0);
        assert_eq!([1, 0].map(|left| unanswered.holds_back(FAILURE_ANSWER_MS_MAX - left)), [true, false]);
    }
}
