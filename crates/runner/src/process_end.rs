//! Puts the end of a process into the results of its tests.

use muster_frameworks::runner_protocol::{Outcome, TestResult};

use crate::child::End;

/// Describes the end of a process for people, for example `exit code 3`.
pub(crate) fn how(end: End) -> String {
    end.code.map_or_else(|| format!("signal {}", end.signal), |code| format!("exit code {code}"))
}

/// Adds to the result how the process ended that the test crashed.
pub(crate) fn ended_with(result: TestResult, end: End) -> TestResult {
    TestResult { exit_code: end.code, signal: end.signal, core_dumped: end.core_dumped, ..result }
}

/// Gives a suspect the last output of its process, unless that was killed from outside.
pub(crate) fn with_crash_output(result: TestResult, printed: &[u8]) -> TestResult {
    let printed = if result.crash.is_empty() { &[] } else { printed };
    TestResult { crash_output: String::from_utf8_lossy(printed).into_owned(), ..result }
}

/// Returns the result of a test that was not alone when its process ended. If all such tests pass alone, one fails.
pub(crate) fn suspect(result: TestResult, end: End) -> TestResult {
    let message = format!("it was running with other tests when their process ended with {}", how(end));
    let crash = if end.is_own() { how(end) } else { String::new() };
    ended_with(TestResult { outcome: Outcome::Suspect, message, crash, ..result }, end)
}
