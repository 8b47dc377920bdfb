//! Collects the reports of a command about one test, in one case or in many.

use muster_frameworks::parse::{CaseEnd, CaseOutcome, Expected};
use muster_frameworks::runner_protocol::{Expectation, Item, Outcome, TestResult};

use crate::child::End;
use crate::limits::NAMES_TOLD_MAX;
use crate::process_end::how;

/// Summary of several cases, with the details that a result needs.
#[derive(Debug, Default)]
pub(super) struct Tally {
    cases: usize,
    skipped: usize,
    /// Numbers of cases that were expected to fail: those that failed, and those that passed.
    expected: [usize; 2],
    failed: usize,
    /// Names of the first failed cases.
    names: Vec<String>,
    first_failed: Option<CaseEnd>,
    reason: String,
    /// Message of the last case that passed.
    why: String,
    wall_us: Option<u64>,
}

impl Tally {
    pub(super) fn add(&mut self, case: &CaseEnd) {
        self.cases += 1;
        self.wall_us = case.wall_us.map(|wall_us| self.wall_us.unwrap_or(0).saturating_add(wall_us)).or(self.wall_us);
        match case.outcome {
            CaseOutcome::Passed => self.why.clone_from(&case.message),
            CaseOutcome::Skipped => {
                self.skipped += 1;
                if self.reason.is_empty() {
                    self.reason.clone_from(&case.message);
                }
            }
            CaseOutcome::Failed => {
                self.failed += 1;
                if self.names.len() < NAMES_TOLD_MAX {
                    self.names.push(case.id.clone());
                }
                let bare = || CaseEnd { output: Vec::new(), ..case.clone() };
                self.first_failed.get_or_insert_with(bare);
            }
        }
        match case.expectation {
            Some(Expected::XFailed) => self.expected[0] += 1,
            Some(Expected::XPassed) => self.expected[1] += 1,
            None => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cases == 0
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed > 0
    }

    pub(super) fn wall_us(&self) -> Option<u64> {
        self.wall_us
    }

    /// Returns the result according to the cases. There must be at least one.
    pub(super) fn result(&self, item: &Item) -> TestResult {
        let mut result = TestResult { token: item.token, ..TestResult::default() };
        if let Some(first) = &self.first_failed {
            (result.outcome, result.phase) = (Outcome::Failed, "call".to_owned());
            result.message = self.failure(item, first);
            (result.file, result.line) = (first.file.clone(), first.line);
        } else if self.skipped == self.cases {
            (result.outcome, result.message) = (Outcome::Skipped, self.reason.clone());
        } else {
            result.outcome = Outcome::Passed;
            result.expectation = self.expectation();
            if self.cases == 1 {
                result.message.clone_from(&self.why);
            }
        }
        result
    }

    /// Returns the expectation of the cases, if all have the same one.
    fn expectation(&self) -> Option<Expectation> {
        match self.expected {
            [failed, 0] if failed == self.cases => Some(Expectation::Xfailed),
            [0, passed] if passed == self.cases => Some(Expectation::Xpassed),
            _ => None,
        }
    }

    fn failure(&self, item: &Item, first: &CaseEnd) -> String {
        if self.cases == 1 || first.id == item.name() {
            return first.message.clone();
        }
        if self.failed == 1 {
            return format!("{}: {}", short_name(&first.id, item), first.message);
        }
        let more = if self.failed > self.names.len() { ", ..." } else { "" };
        let names: Vec<&str> = self.names.iter().map(|id| short_name(id, item)).collect();
        format!("{} of {} failed: {}{more}", self.failed, self.cases, names.join(", "))
    }
}

/// Removes the class from a case's id if it only repeats the case's name (Jest) or the test's id (Vitest).
fn short_name<'a>(id: &'a str, item: &Item) -> &'a str {
    match id.split_once("::") {
        Some((class, name)) if class == name || class == item.name() => name.trim(),
        _ => id,
    }
}

/// Returns the result of a test with its own process, from everything that is known about it. `skipped_all`: reason why
/// all cases were skipped. `problem`: error in the report.
pub(super) fn judge(
    item: &Item,
    tally: &Tally,
    end: End,
    skipped_all: Option<&str>,
    problem: Option<&str>,
) -> TestResult {
    let failed = |message: String| TestResult {
        token: item.token,
        outcome: Outcome::Failed,
        phase: "call".to_owned(),
        message,
        ..TestResult::default()
    };
    if end.code.is_none() {
        return super::crashed(item, end);
    }
    if tally.has_failed() {
        return tally.result(item);
    }
    match (end.code, problem) {
        (_, Some(problem)) if end.code == Some(0) => failed(problem.to_owned()),
        (_, Some(problem)) => failed(format!("{}: {problem}", how(end))),
        (Some(0), None) if !tally.is_empty() => tally.result(item),
        (Some(0), None) => match skipped_all {
            Some(why) => {
                let (outcome, message) = (Outcome::Skipped, why.to_owned());
                TestResult { token: item.token, outcome, message, ..TestResult::default() }
            }
            None => super::not_here(item, "the framework reported nothing about it (exit code 0)".to_owned()),
        },
        (_, None) if tally.is_empty() => failed(format!("{}, and nothing was reported", how(end))),
        (_, None) => failed(format!("{}, but no reported test failed", how(end))),
    }
}
