//! Tests of an adapter that shared a process when its time was up. Each runs again alone, to find the cause.
//!
//! If all pass then, they were either too slow together, or they hang only together. Their times tell which.

use std::collections::BTreeSet;

use muster_frameworks::runner_protocol::{Outcome, TestResult};
use muster_proto::v1::TaskRef;

const MESSAGE: &str =
    "its process exceeded the time limit while it ran beside other tests; alone, each of them passes quickly";

struct Hang {
    run: u64,
    /// Indexes of the tests that have not run again.
    left: BTreeSet<u32>,
    /// The time limit, less what the other tests took alone.
    unexplained_us: u64,
}

/// Timeouts that no test has explained yet.
#[derive(Default)]
pub(super) struct BatchHangs(Vec<Hang>);

impl BatchHangs {
    pub(super) fn note(&mut self, run: u64, left: BTreeSet<u32>, timeout_ms: u64) {
        self.0.push(Hang { run, left, unexplained_us: timeout_ms.saturating_mul(1_000) });
    }

    /// Notes a result, and the time of its process. Returns a failure in its place if nothing explains the timeout.
    pub(super) fn judge(&mut self, task: TaskRef, result: &TestResult, process_us: u64) -> Option<TestResult> {
        let mut hang = self.take(task)?;
        hang.unexplained_us = hang.unexplained_us.checked_sub(process_us)?;
        if !matches!(result.outcome, Outcome::Passed | Outcome::Skipped) {
            return None;
        }
        hang.left.remove(&task.index);
        if hang.left.is_empty() {
            return Some(TestResult { outcome: Outcome::Failed, message: MESSAGE.to_owned(), ..result.clone() });
        }
        self.0.push(hang);
        None
    }

    /// Call when a test has ended without a result. That explains the timeout of its batch.
    pub(super) fn note_cause(&mut self, task: TaskRef) {
        self.take(task);
    }

    fn take(&mut self, task: TaskRef) -> Option<Hang> {
        let at = self.0.iter().position(|hang| hang.run == task.run && hang.left.contains(&task.index))?;
        Some(self.0.swap_remove(at))
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.retain(|hang| hang.run != run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_tests() -> BatchHangs {
        let mut hangs = BatchHangs::default();
        hangs.note(1, [0, 1].into(), 1_000);
        hangs
    }

    fn is_blamed(hangs: &mut BatchHangs, index: u32, outcome: Outcome, process_ms: u64) -> bool {
        let result = TestResult { outcome, ..TestResult::default() };
        hangs.judge(TaskRef::at(1, index), &result, process_ms * 1_000).is_some()
    }

    #[test]
    fn last_test_fails_only_if_all_pass_within_the_limit() {
        for (first, first_ms, wanted) in
            [(Outcome::Passed, 300, true), (Outcome::Passed, 600, false), (Outcome::Failed, 300, false)]
        {
            let mut hangs = two_tests();
            assert!(!is_blamed(&mut hangs, 0, first, first_ms));
            assert!(!is_blamed(&mut hangs, 7, Outcome::Passed, 5_000), "a test of another batch");
            assert_eq!(is_blamed(&mut hangs, 1, Outcome::Passed, 500), wanted, "{first:?} in {first_ms} ms");
        }
    }

    #[test]
    fn retry_of_the_cause_may_pass() {
        let mut hangs = two_tests();
        hangs.note_cause(TaskRef::at(1, 0));
        assert_eq!([1, 0].map(|index| is_blamed(&mut hangs, index, Outcome::Passed, 1)), [false, false]);
    }
}
