//! One test: whether it is in flight, what it printed, and which of its subtests failed.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_frameworks::parse::{CaseEnd, CaseOutcome};
use muster_frameworks::runner_protocol::{Item, Outcome, TestResult};

use super::attributes::Attributes;
use super::subtest_logs::SubtestLogs;
use crate::limits::{BEGIN_HOLD_MAX, SUBTESTS_NAMED_MAX};
use crate::outputs::Held;
use crate::runner::Runner;

/// Message of the reader for a test whose subtests give the reason for the failure.
const SUBTEST_FAILED: &str = "a subtest failed";
/// End of the line with which Go fails a test for a data race.
const RACE: &[u8] = b": race detected during execution of test";
/// Exit code of a program if a test failed.
pub(super) const EXIT_FAILED: i32 = 1;
/// Maximum difference in microseconds between a duration and its value as rounded by Go.
const ROUNDED_US: u64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The test has not begun in this process.
    Waiting,
    Running,
    /// The test waits for its turn among the parallel tests.
    Paused,
}

/// A test that has not ended.
pub(super) struct Test {
    pub(super) item: Item,
    /// True if all output of the test is kept.
    alone: bool,
    /// True if the keeper knows that the test has begun.
    begun: bool,
    pub(super) stage: Stage,
    /// Start of the current stage.
    since: Instant,
    /// Time for which the test ran before that.
    ran: Duration,
    /// Number of finished rounds, and below it their total time as Go reports it.
    rounds: usize,
    rounds_us: u64,
    /// True if a round has passed. A skipped one does not undo that.
    has_passed: bool,
    /// True if Go has found a data race while the test ran.
    has_race: bool,
    pub(super) held: Held,
    /// Position in the output of parallel tests at which this one continued. `None` if it is not parallel.
    pub(super) continued_at: Option<usize>,
    pub(super) attributes: Attributes,
    subtest_logs: SubtestLogs,
    /// Names of failed subtests without failed subtests of their own.
    failed: Vec<String>,
    failed_more: usize,
    /// Report of the first of these subtests.
    first: Option<CaseEnd>,
}

impl Test {
    pub(super) fn new(item: Item, alone: bool) -> Self {
        Self {
            item,
            alone,
            begun: false,
            stage: Stage::Waiting,
            since: Instant::now(),
            ran: Duration::ZERO,
            rounds: 0,
            rounds_us: 0,
            has_passed: false,
            has_race: false,
            held: Held::default(),
            continued_at: None,
            attributes: Attributes::default(),
            subtest_logs: SubtestLogs::default(),
            failed: Vec::new(),
            failed_more: 0,
            first: None,
        }
    }

    /// Reports the start of the test to the keeper, once.
    pub(super) fn begin(&mut self, runner: &mut Runner) -> io::Result<()> {
        if std::mem::replace(&mut self.begun, true) { Ok(()) } else { runner.begins(self.item.token) }
    }

    /// Returns the time until it is certain that a running test is not parallel. A parallel test says so right after
    /// its start and then waits. The keeper learns of it only when it continues, so that its time limit does not
    /// include the waiting.
    pub(super) fn undecided(&self) -> Option<Duration> {
        let undecided = self.is_running() && !self.begun;
        undecided.then(|| BEGIN_HOLD_MAX.saturating_sub(self.since.elapsed()))
    }

    pub(super) fn is_running(&self) -> bool {
        self.stage == Stage::Running
    }

    pub(super) fn is_in_first_round(&self) -> bool {
        self.rounds == 0
    }

    pub(super) fn goes(&mut self, stage: Stage) {
        if self.is_running() {
            self.ran += self.since.elapsed();
        }
        (self.stage, self.since) = (stage, Instant::now());
    }

    /// Resets the test after its process ended, so that it can run in another one.
    pub(super) fn again(&mut self) {
        std::mem::take(&mut self.held).discard(&self.item);
        (self.stage, self.ran, self.continued_at) = (Stage::Waiting, Duration::ZERO, None);
        (self.rounds, self.rounds_us, self.has_passed, self.has_race) = (0, 0, false, false);
        (self.first, self.failed_more, self.subtest_logs) = (None, 0, SubtestLogs::default());
        self.failed.clear();
    }

    /// Records the end of one round. Returns whether more of the `rounds` follow. After a failed round none does.
    pub(super) fn goes_on(&mut self, end: &mut CaseEnd, rounds: usize) -> bool {
        self.rounds += 1;
        self.rounds_us += end.wall_us.unwrap_or(0);
        if end.wall_us.is_some() {
            end.wall_us = Some(self.rounds_us);
        }
        if self.has_passed && end.outcome == CaseOutcome::Skipped {
            end.outcome = CaseOutcome::Passed;
        }
        self.has_passed = end.outcome == CaseOutcome::Passed;
        let goes_on = self.rounds < rounds && end.outcome != CaseOutcome::Failed;
        if goes_on {
            self.goes(Stage::Waiting);
        }
        goes_on
    }

    /// Returns a provisional result while the test's outcome is unknown. The test's time limit does not count what
    /// follows.
    pub(super) fn pending(&self) -> TestResult {
        TestResult { more: true, ..self.result(Outcome::Suspect) }
    }

    /// Adds output of the test, or of its subtest `id`.
    pub(super) fn output(&mut self, id: &str, bytes: &[u8]) {
        self.has_race |= bytes.trim_ascii_end().ends_with(RACE);
        let mut show = |bytes: &[u8]| self.held.add(&self.item, bytes);
        if self.alone || !id.contains('/') { show(bytes) } else { self.subtest_logs.add(id, bytes, show) }
    }

    /// Writes the output of a test that is being stopped. One that has not begun will use its file again.
    pub(super) fn save_output(&mut self) {
        if self.begun {
            self.keep_output(&mut TestResult::default());
        }
    }

    fn keep_output(&mut self, result: &mut TestResult) {
        self.subtest_logs.release(|bytes| self.held.add(&self.item, bytes));
        std::mem::take(&mut self.held).keep(&self.item, result);
    }

    /// Records the end of a subtest.
    pub(super) fn subtest_ended(&mut self, end: CaseEnd) {
        if end.outcome != CaseOutcome::Failed || end.message == SUBTEST_FAILED {
            return;
        }
        let name = end.id.split_once('/').map_or("", |(_, name)| name);
        if self.failed.len() < SUBTESTS_NAMED_MAX {
            self.failed.push(name.to_owned());
        } else {
            self.failed_more += 1;
        }
        self.first.get_or_insert(end);
    }

    /// Returns the result, after keeping or discarding the test's output.
    pub(super) fn ended(mut self, end: &CaseEnd, cwd: &str) -> (Item, TestResult) {
        let outcome = match end.outcome {
            CaseOutcome::Passed => Outcome::Passed,
            CaseOutcome::Failed => Outcome::Failed,
            CaseOutcome::Skipped => Outcome::Skipped,
        };
        let mut result = self.result(outcome);
        if let Some(go_us) = end.wall_us {
            result.wall_us = result.wall_us.map(|us| us.clamp(go_us.saturating_sub(ROUNDED_US), go_us + ROUNDED_US));
        }
        if outcome != Outcome::Passed {
            let first = self.first.take().filter(|_| outcome == Outcome::Failed);
            let place = first.as_ref().unwrap_or(end);
            (result.file, result.line) = (located(&place.file, cwd), place.line);
            result.message = first.map_or_else(|| end.message.clone(), |first| self.of_subtests(&first.message));
            result.phase = if outcome == Outcome::Failed { "call".to_owned() } else { String::new() };
            // By the exit code, the coordinator knows that a retry needs the other tests.
            result.exit_code = (outcome == Outcome::Failed && self.has_race).then_some(EXIT_FAILED);
        }
        if outcome == Outcome::Failed || self.alone {
            self.keep_output(&mut result);
        } else {
            self.held.discard(&self.item);
        }
        (self.item, result)
    }

    /// Returns a message such as `a, b failed: first reason`.
    fn of_subtests(&self, reason: &str) -> String {
        let more = if self.failed_more > 0 { format!(" and {} more", self.failed_more) } else { String::new() };
        format!("{}{more} failed: {reason}", self.failed.join(", "))
    }

    /// Returns the result of a test that did not end by itself, with all its output.
    pub(super) fn gone(mut self, outcome: Outcome, message: &str) -> TestResult {
        let mut result = self.result(outcome);
        message.clone_into(&mut result.message);
        self.keep_output(&mut result);
        result
    }

    fn result(&self, outcome: Outcome) -> TestResult {
        let running = if self.is_running() { self.since.elapsed() } else { Duration::ZERO };
        let wall_us = u64::try_from((self.ran + running).as_micros()).ok();
        TestResult {
            token: self.item.token,
            outcome,
            wall_us,
            properties: self.attributes.properties(),
            ..TestResult::default()
        }
    }
}

/// Returns the path of a file relative to the run's directory. Go names the files of a package without their directory.
fn located(file: &str, cwd: &str) -> String {
    let path = Path::new(cwd).join(file);
    if file.is_empty() || !(file.starts_with('/') || path.is_file()) {
        return file.to_owned();
    }
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(&path).to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(id: &str, outcome: CaseOutcome, message: &str) -> CaseEnd {
        CaseEnd {
            id: id.to_owned(),
            outcome,
            message: message.to_owned(),
            file: "x_test.go".to_owned(),
            line: 7,
            output: Vec::new(),
            wall_us: Some(20_000),
            expectation: None,
            earlier: Vec::new(),
        }
    }

    #[test]
    fn last_round_or_failure_ends_a_test() {
        let mut test = Test::new(Item::default(), false);
        let mut rounds = |outcome| {
            let mut end = end("T", outcome, "");
            (test.goes_on(&mut end, 3), end.wall_us)
        };
        assert_eq!(
            [rounds(CaseOutcome::Passed), rounds(CaseOutcome::Skipped)],
            [(true, Some(20_000)), (true, Some(40_000))]
        );
        assert_eq!(rounds(CaseOutcome::Passed), (false, Some(60_000)));
        let mut end = end("T", CaseOutcome::Failed, "");
        assert!(!Test::new(Item::default(), false).goes_on(&mut end, 3));
    }

    #[test]
    fn failure_names_subtests_and_reason() {
        let mut test = Test::new(Item::default(), false);
        test.subtest_ended(end("T/a/b", CaseOutcome::Failed, "got 1"));
        test.subtest_ended(end("T/a", CaseOutcome::Failed, SUBTEST_FAILED));
        test.subtest_ended(end("T/c", CaseOutcome::Failed, "got 2"));
        test.subtest_ended(end("T/d", CaseOutcome::Passed, ""));
        let (_, result) = test.ended(&end("T", CaseOutcome::Failed, SUBTEST_FAILED), "/");
        assert_eq!((result.message.as_str(), result.line), ("a/b, c failed: got 1", 7));
        assert_eq!(result.wall_us, Some(15_000), "what Go says, but for its rounding");
    }

    #[test]
    fn only_so_many_subtests_are_named() {
        let mut test = Test::new(Item::default(), false);
        for number in 0..=SUBTESTS_NAMED_MAX + 1 {
            test.subtest_ended(end(&format!("T/{number}"), CaseOutcome::Failed, "x"));
        }
        let (_, result) = test.ended(&end("T", CaseOutcome::Failed, SUBTEST_FAILED), "/");
        assert!(result.message.ends_with(" and 2 more failed: x"), "{}", result.message);
    }

    #[test]
    fn files_are_named_as_seen_from_here() {
        let here = std::env::current_dir().expect("a directory");
        let here = here.to_str().expect("text");
        assert_eq!(located("lib.rs", &format!("{here}/src")), "src/lib.rs");
        assert_eq!(located(&format!("{here}/src/x_test.go"), "/"), "src/x_test.go");
        assert_eq!(located("elsewhere.go", "/"), "elsewhere.go");
    }
}
