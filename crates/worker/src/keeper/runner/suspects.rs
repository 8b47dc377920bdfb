//! Tests that were running together when their program crashed. Each runs again alone, to find the cause.
//!
//! A race between tests does not happen again then. The run must still fail, as it does with the plain tool.

use std::collections::{BTreeMap, BTreeSet};

use muster_frameworks::runner_protocol::{Outcome, TestResult};
use muster_proto::v1::{Start, TaskRef};

use super::pick::program_of;
use super::waiting::{index_of, run_of};

/// Added to a signal to make an exit code, as shells do.
const SIGNAL_BASE: i32 = 128;

/// For each run and program, the first result of a crash that no test has explained yet, and the indexes of the tests
/// that have not run again.
#[derive(Default)]
pub(super) struct Suspects(BTreeMap<(u64, String), (TestResult, BTreeSet<u32>)>);

impl Suspects {
    /// Notes a result. Returns a failure in its place if all suspects have now passed alone.
    pub(super) fn judge(&mut self, task: TaskRef, program: &str, result: &TestResult) -> Option<TestResult> {
        if self.0.is_empty() && result.crash.is_empty() {
            return None;
        }
        let key = (task.run, program.to_owned());
        if !result.crash.is_empty() {
            self.0.entry(key.clone()).or_insert_with(|| (result.clone(), BTreeSet::new())).1.insert(task.index);
        }
        let (_, left) = self.0.get_mut(&key).filter(|_| result.outcome != Outcome::Suspect)?;
        let has_passed = matches!(result.outcome, Outcome::Passed | Outcome::Skipped);
        if !left.remove(&task.index) || (has_passed && !left.is_empty()) {
            return None;
        }
        let (TestResult { crash, crash_output, exit_code, signal, .. }, _) = self.0.remove(&key)?;
        let message =
            format!("its program ended with {crash} while it ran beside other tests; alone, each of them passes");
        // By the exit code, the coordinator knows that a retry needs the other tests.
        let exit_code = exit_code.or_else(|| Some(SIGNAL_BASE.saturating_add_unsigned(signal)));
        has_passed.then(|| TestResult { outcome: Outcome::Failed, message, exit_code, crash_output, ..result.clone() })
    }

    /// Returns true if this test is a suspect of a crash that is not explained yet.
    pub(super) fn has_crash(&self, start: &Start) -> bool {
        let crash = || self.0.get(&(run_of(start), program_of(start).to_owned()));
        !self.0.is_empty() && crash().is_some_and(|(_, left)| left.contains(&index_of(start)))
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.retain(|(of, _), _| *of != run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which of two suspects is blamed after these results of their second attempts.
    fn blamed(outcomes: [Outcome; 2]) -> [bool; 2] {
        let mut suspects = Suspects::default();
        let suspect = TestResult { outcome: Outcome::Suspect, crash: "signal 11".into(), ..TestResult::default() };
        assert_eq!([0, 1].map(|index| suspects.judge(TaskRef::at(1, index), "p", &suspect)), [None, None]);
        let alone = |index: u32| TestResult { outcome: outcomes[index as usize], ..TestResult::default() };
        [0, 1].map(|index| suspects.judge(TaskRef::at(1, index), "p", &alone(index)).is_some())
    }

    #[test]
    fn only_a_suspect_can_explain_a_crash() {
        let mut suspects = Suspects::default();
        let suspect = TestResult { outcome: Outcome::Suspect, crash: "signal 11".into(), ..TestResult::default() };
        suspects.judge(TaskRef::at(1, 0), "p", &suspect);
        let test = |index| Start { task: Some(TaskRef::at(1, index)), item: "p test".into(), ..Start::default() };
        assert_eq!([0, 1].map(|index| suspects.has_crash(&test(index))), [true, false]);
    }

    #[test]
    fn last_suspect_fails_if_all_pass() {
        assert_eq!(blamed([Outcome::Passed, Outcome::Passed]), [false, true]);
        assert_eq!(blamed([Outcome::Crashed, Outcome::Passed]), [false, false]);
        assert_eq!(blamed([Outcome::Passed, Outcome::Crashed]), [false, false]);
    }
}
