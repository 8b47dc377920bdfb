//! The result of a test that cannot run.

use muster_frameworks::runner_protocol::{Item, Outcome, TestResult};

/// Returns the result of a test that could not be executed on this machine.
pub(crate) fn not_here(item: &Item, why: impl Into<String>) -> TestResult {
    TestResult { token: item.token, outcome: Outcome::Env, message: why.into(), ..TestResult::default() }
}
