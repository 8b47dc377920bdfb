//! Programs whose process ended before their last test. The remaining tests lack what the earlier ones had left in it,
//! and so do retries. So a failure, a crash, a skip or the pass of a retry is checked among those. After the loss of a
//! worker, the coordinator may ask to repeat them at once, so that each pass is true.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use muster_frameworks::programs;
use muster_frameworks::runner_protocol::{Outcome, TestResult};
use muster_proto::limits::COMPANY_BYTES_MAX;
use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::pick::program_of;
use super::process::{Runner, held_by};
use super::waiting::run_of;
use crate::limits::{CHECKED_SKIPS_MAX, CHECKED_TESTS_MAX, COMPANY_CHECKS_MAX, QUICK_PROGRAM_US};

#[derive(Default)]
struct Program {
    /// Names of the last tests that passed, were killed, or wait for their check. Later tests may need any of them.
    company: VecDeque<String>,
    bytes: usize,
    /// Time of the tests that have passed.
    passed_us: u64,
    /// Tokens of the retries that have passed alone, and wait for their check.
    passed_alone: BTreeSet<u64>,
    /// True if a first attempt has ended here. So the names that come with a retry are known already.
    has_run_here: bool,
    /// True after a kill from outside.
    was_killed: bool,
    /// True after a test has ended its process, or has reached its time limit.
    was_stopped: bool,
    /// Number of kills of each test that has not passed since.
    kills: BTreeMap<String, u32>,
    /// Number of checks of each test since its last reported failure.
    checks: BTreeMap<String, u32>,
}

impl Program {
    fn add(&mut self, name: String) {
        self.bytes += name.len();
        self.company.push_back(name);
        while self.bytes > COMPANY_BYTES_MAX {
            self.bytes -= self.company.pop_front().map_or(self.bytes, |name| name.len());
        }
    }

    fn note_pass(&mut self, name: String, wall_us: u64) {
        self.passed_us = self.passed_us.saturating_add(wall_us);
        self.kills.remove(&name);
        self.add(name);
    }

    fn note_kill(&mut self, name: String) {
        self.was_killed = true;
        let kills = self.kills.entry(name.clone()).or_default();
        *kills = kills.saturating_add(1);
        self.add(name);
    }

    /// Returns true if this result may come from the lack of earlier tests.
    fn doubts(&self, start: &Start, result: &TestResult) -> bool {
        // Most retries fail in the same place, and are not worth repeating the program.
        let is_retry = !start.last_failure.is_empty();
        let is_apart = if is_retry { fails_otherwise(start, result) } else { self.was_stopped };
        let is_worth_it = match result.outcome {
            Outcome::Skipped => self.is_quick(result) && self.has_room(start, CHECKED_SKIPS_MAX),
            _ => self.has_room(start, CHECKED_TESTS_MAX),
        };
        self.was_killed || (is_apart && is_worth_it)
    }

    /// Returns the tests to check the pass of a retry with. One of them may have caused the failure.
    fn check_pass(&mut self, start: &Start, result: &TestResult) -> Option<Vec<String>> {
        let is_doubted =
            !start.last_failure.is_empty() && self.is_quick(result) && self.has_room(start, CHECKED_TESTS_MAX);
        let company = is_doubted.then(|| self.check(name_of(start))).flatten()?;
        self.passed_alone.insert(start.token);
        Some(company)
    }

    fn is_quick(&self, result: &TestResult) -> bool {
        self.passed_us.saturating_add(result.wall_us.unwrap_or(0)) <= QUICK_PROGRAM_US
    }

    fn has_room(&self, start: &Start, tests_max: usize) -> bool {
        self.checks.len() < tests_max || self.checks.contains_key(&name_of(start))
    }

    /// Returns the tests to check a failure with; `None` if there is no check.
    fn check(&mut self, name: String) -> Option<Vec<String>> {
        let checks = self.checks.entry(name.clone()).or_default();
        *checks += 1;
        // A killed test may be the cause of its kill, and would end every check.
        let kills_max = u32::from(*checks == 1);
        let is_safe = |other: &&String| self.kills.get(*other).is_none_or(|kills| *kills <= kills_max);
        let company: Vec<String> = self.company.iter().filter(is_safe).cloned().collect();
        if *checks > COMPANY_CHECKS_MAX || company.is_empty() {
            return None;
        }
        self.add(name);
        Some(company)
    }
}

/// Programs whose tests share one process, by run and name.
#[derive(Default)]
pub(in super::super) struct Interrupted(BTreeMap<u64, BTreeMap<String, Program>>);

impl Interrupted {
    fn of(&mut self, start: &Start) -> &mut Program {
        self.0.entry(run_of(start)).or_default().entry(program_of(start).to_owned()).or_default()
    }

    /// Takes the names of the tests that ran on another worker out of a lease: after its loss, or for a retry.
    pub(in super::super) fn resume(&mut self, start: &mut Start) {
        if !start.confirms && !start.company.is_empty() {
            let names = std::mem::take(&mut start.company);
            let program = self.of(start);
            if program.has_run_here && !start.last_failure.is_empty() {
                return;
            }
            program.was_killed |= start.last_failure.is_empty();
            program.passed_us = program.passed_us.max(start.company_us);
            // The nearest ones come first, and are dropped last.
            names.into_iter().rev().for_each(|name| program.add(name));
        }
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

impl Keeper {
    fn shared_program(&mut self, start: &Start) -> Option<&mut Program> {
        self.program(start).is_some_and(|program| program.together).then(|| self.runners.interrupted.of(start))
    }

    /// Notes a test of Go that waits for its next round. Later tests may need it, although it has no result yet.
    pub(super) fn note_first_round(&mut self, start: &Start, result: &TestResult) {
        let is_waiting = result.more && result.outcome == Outcome::Suspect;
        // Rust has no rounds. Its tests get such a result before they run, if they have no log.
        if is_waiting && !start.has_locks && self.program(start).is_none_or(|program| program.dialect != "libtest") {
            self.runners.interrupted.of(start).add(name_of(start));
        }
    }

    /// Notes that this runner was killed.
    pub(super) fn note_kill(&mut self, runner: &Runner) {
        let Some(program) = held_by(runner).next().and_then(|start| self.shared_program(start)) else { return };
        program.was_killed = true;
        runner.current.iter().for_each(|current| program.note_kill(name_of(&current.start)));
    }

    /// Notes that the runner's program has died, or that muster has stopped it.
    pub(super) fn note_stop(&mut self, runner: &Runner) {
        if let Some(program) = held_by(runner).next().and_then(|start| self.shared_program(start)) {
            program.was_stopped = true;
            // A test that was running may hang again, so checks leave it out.
            program.kills.extend(runner.running().map(|current| (name_of(&current.start), u32::MAX)));
        }
    }

    /// Call at the end of a runner. If it has died in a check, the remaining tests must not meet the same company again.
    pub(super) fn abandon_check(&mut self, runner: &mut Runner) {
        for start in runner.fed.iter_mut().filter(|_| runner.companion_ms.is_some()) {
            start.company.clear();
            if !start.confirms {
                // If it fails again, it gets another check.
                self.runners.doubtful.remove(&(runner.run, start.token));
            }
        }
    }

    /// Returns a pass if the check of a retry's pass has found a new failure. Some tests cannot run twice.
    pub(super) fn pass_despite_check(&mut self, start: &Start, result: &TestResult) -> Option<TestResult> {
        let has_passed =
            !start.last_failure.is_empty() && self.shared_program(start)?.passed_alone.remove(&start.token);
        // With an exit code, the whole program has failed, as after a leak or a data race.
        let is_new = result.outcome == Outcome::Failed && result.exit_code.is_none() && fails_otherwise(start, result);
        (has_passed && is_new).then(|| TestResult {
            outcome: Outcome::Passed,
            message: format!(
                "it passed alone, and then failed in a new place among the other tests: {}",
                result.message
            ),
            ..result.clone()
        })
    }

    /// Notes the result of a test. Returns the tests to check it with, if it may have failed for lack of them.
    pub(super) fn lacking_company(
        &mut self,
        start: &Start,
        result: &TestResult,
        was_checked: bool,
    ) -> Option<Vec<String>> {
        // The failure of a suspect explains a crash, which a later pass must not undo.
        let explains_crash = result.outcome != Outcome::Skipped && self.runners.suspects.has_crash(start);
        let is_final = was_checked || start.confirms || result.after_tests || explains_crash;
        // Rust's tests are ignored by an attribute, but those of Go may skip themselves for lack of another one.
        let skips_itself = self.program(start).is_some_and(|program| program.dialect != "libtest");
        let program = self.shared_program(start)?;
        program.has_run_here |= start.last_failure.is_empty();
        if was_checked && result.outcome == Outcome::Failed {
            // Its retry may need checks of its own.
            program.checks.insert(name_of(start), 0);
        }
        match result.outcome {
            // It has a process of its own, and a repetition would lack its locks.
            Outcome::Passed if start.has_locks => {}
            Outcome::Passed if !is_final && let Some(company) = program.check_pass(start, result) => {
                return Some(company);
            }
            // A check adds no test that has not been counted.
            Outcome::Passed => program.note_pass(name_of(start), result.wall_us.filter(|_| !was_checked).unwrap_or(0)),
            Outcome::Crashed if result.signal == libc::SIGKILL.unsigned_abs() => program.note_kill(name_of(start)),
            Outcome::Suspect if result.crash.is_empty() => program.note_kill(name_of(start)),
            Outcome::Suspect => program.was_stopped = true,
            Outcome::Skipped if !skips_itself => {}
            // A suspect that crashes alone is the cause of the crash. A test whose check was abandoned runs alone too.
            Outcome::Crashed if start.isolate && !program.checks.contains_key(&name_of(start)) => {}
            Outcome::Failed | Outcome::Crashed | Outcome::Skipped if !is_final && program.doubts(start, result) => {
                return program.check(name_of(start));
            }
            _ => {}
        }
        None
    }
}

/// Takes the names of a lost worker's tests that this batch repeats. They are named once, because one of them may hang.
pub(super) fn take_to_repeat(batch: &mut [Start]) -> Vec<String> {
    let tests = batch.iter_mut().flat_map(|start| std::mem::take(&mut start.group_before));
    let names: BTreeSet<String> = tests.map(|test| programs::of_item(&test.item).1.to_owned()).collect();
    names.into_iter().collect()
}

/// Returns true if the test fails, crashes or skips itself now, and its last attempt has failed in another way.
pub(super) fn fails_otherwise(start: &Start, result: &TestResult) -> bool {
    match result.outcome {
        _ if start.last_failure.is_empty() => false,
        Outcome::Failed => start.last_failure != format!("{}:{}", result.file, result.line),
        Outcome::Crashed => !start.has_crashed,
        outcome => outcome == Outcome::Skipped,
    }
}

fn name_of(start: &Start) -> String {
    programs::of_item(&start.item).1.to_owned()
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::EarlierTest;

    use super::*;

    #[test]
    fn checks_lose_killed_tests_and_then_end() {
        let mut program = Program::default();
        program.note_pass("sound".into(), 0);
        for name in ["once", "twice", "twice"] {
            program.note_kill(name.into());
        }
        assert_eq!(program.check("fails".into()).expect("a check"), ["sound", "once"]);
        assert_eq!(program.check("fails".into()).expect("a check"), ["sound", "fails"]);
        assert!((0..COMPANY_CHECKS_MAX).any(|_| program.check("fails".into()).is_none()));
    }

    #[test]
    fn only_the_rest_repeats_lost_tests_and_once() {
        let group_before = vec![EarlierTest { item: "program passed".into(), ..EarlierTest::default() }];
        let confirmation = Start { item: "program failed".into(), confirms: true, ..Start::default() };
        let mut rest =
            Start { item: "program lost".into(), company: vec!["passed".into()], group_before, ..Start::default() };
        Interrupted::default().resume(&mut rest);
        let mut rest = [rest];
        assert!(take_to_repeat(&mut [confirmation]).is_empty());
        assert_eq!(take_to_repeat(&mut rest), ["passed"]);
        assert!(take_to_repeat(&mut rest).is_empty());
    }

    #[test]
    fn long_program_is_not_repeated_for_a_pass_or_a_skip() {
        let test = |last: &str| Start { item: "program test".into(), last_failure: last.into(), ..Start::default() };
        let result = |outcome| TestResult { outcome, wall_us: Some(1), ..TestResult::default() };
        for (wall_us, is_checked) in [(QUICK_PROGRAM_US - 1, true), (QUICK_PROGRAM_US, false)] {
            let mut program = Program { was_stopped: true, ..Program::default() };
            program.note_pass("sound".into(), wall_us);
            assert!(program.doubts(&test(""), &result(Outcome::Failed)));
            assert_eq!(program.doubts(&test(""), &result(Outcome::Skipped)), is_checked);
            assert_eq!(program.check_pass(&test(""), &result(Outcome::Passed)), None);
            assert_eq!(program.check_pass(&test("a.go:1"), &result(Outcome::Passed)).is_some(), is_checked);
        }
    }

    #[test]
    fn only_a_kill_allows_any_number_of_checks() {
        let mut program = Program { was_stopped: true, ..Program::default() };
        program.note_pass("sound".into(), 0);
        let result = TestResult { outcome: Outcome::Failed, ..TestResult::default() };
        let test = |name: &str| Start { item: format!("program {name}"), ..Start::default() };
        for name in (0..CHECKED_TESTS_MAX).map(|number| number.to_string()) {
            assert!(program.doubts(&test(&name), &result) && program.check(name).is_some());
        }
        assert!(program.doubts(&test("0"), &result) && !program.doubts(&test("more"), &result));
        program.note_kill("killed".into());
        assert!(program.doubts(&test("more"), &result));
    }
}
