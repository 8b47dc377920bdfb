//! Tests of a suite whose process was killed from outside. Later tests may need them, so checks repeat them.

use std::collections::BTreeMap;

use super::process::Runner;

/// For each run, the tests that were in flight when their process died. True if a check may repeat the test.
#[derive(Default)]
pub(super) struct Killed(BTreeMap<u64, BTreeMap<String, bool>>);

impl Killed {
    /// Notes the death of a runner. Only a first kill says nothing about the test.
    pub(super) fn note(&mut self, runner: &Runner, signal: u32) {
        let tests = self.0.entry(runner.run).or_default();
        if runner.current.is_empty() {
            // It may have died while it repeated one of them.
            tests.values_mut().for_each(|is_safe| *is_safe = false);
        }
        for current in &runner.current {
            let is_kill = signal == libc::SIGKILL.unsigned_abs();
            tests.entry(current.start.item.clone()).and_modify(|is_safe| *is_safe = false).or_insert(is_kill);
        }
    }

    pub(super) fn to_repeat(&self, run: u64) -> Vec<String> {
        self.0.get(&run).into_iter().flatten().filter(|(_, is_safe)| **is_safe).map(|(item, _)| item.clone()).collect()
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}
