//! Keeps the running Go tests and finds the reasons of failures in their output. Both readers of Go's formats use it.
//!
//! Go's formats report that a test failed, but not why. The reason is in the messages that the test logged.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::go_cases::FailedCases;
use super::text::{file, find, joined, number, one_line, place, without_newline};
use super::{CaseEnd, CaseOutcome, Logged, testify};
use crate::limits::{CASE_MESSAGE_BYTES_MAX, CASE_MESSAGE_LINES_MAX, GO_MESSAGES_MAX, GO_PACKAGES_MAX, GO_TESTS_MAX};

/// Indentation that `testing` gives to the first line of a logged message, and below that to its other lines.
const LOGGED: &[u8] = b"    ";
const LOGGED_ON: &[u8] = b"        ";
/// gomock logs this after the messages that name the calls.
const GOMOCK_ABORTS: &[u8] = b"aborting test due to missing call(s)";

/// Tests that are running.
#[derive(Default)]
pub(super) struct Tests {
    open: BTreeMap<String, Test>,
    /// Counts of those. A package can have thousands of paused tests, too many to search for each line.
    counts: Counts,
    /// Packages with a failed test.
    failed: BTreeSet<String>,
    /// Reason for which the whole program died, and the running test that printed it. If that test ends, the program
    /// did not die.
    death: Option<(Option<String>, String)>,
    /// True if only [`Tests::set_reported`] sets reports. Lines that look like reports are then output.
    told_of_reports: bool,
}

/// Numbers of open tests. A top is a test that is not a subtest.
#[derive(Clone, Copy, Default)]
struct Counts {
    running: isize,
    tops: isize,
    running_tops: isize,
}

impl Counts {
    /// Counts a test in, or out if `step` is -1.
    fn add(&mut self, id: &str, paused: bool, step: isize) {
        let (running, top) = (isize::from(!paused), isize::from(!id.contains('/')));
        self.running += step * running;
        self.tops += step * top;
        self.running_tops += step * running * top;
    }
}

/// An open test.
#[derive(Default)]
struct Test {
    paused: bool,
    /// True if another test of the same name has begun and not ended.
    has_twin: bool,
    /// Outcome of the test, once its line `--- FAIL` or similar was read. The lines after it describe the failure.
    reported: Option<CaseOutcome>,
    subtest_failed: bool,
    /// Last messages that the test logged: the place and the lines of each.
    logged: VecDeque<(String, u32, Vec<Vec<u8>>)>,
    /// True if more lines of the last one can follow.
    logging: bool,
    part: testify::Part,
    cases: FailedCases,
    panic: Option<String>,
    /// Place at which the test called the code that panicked.
    panicked_at: Option<(String, u32)>,
    /// Lines after the report of the test, used if all of the above is missing.
    after: Vec<Vec<u8>>,
}

impl Tests {
    /// Creates the state for a reader that knows which lines are reports.
    pub(super) fn told_of_reports() -> Self {
        Self { told_of_reports: true, ..Self::default() }
    }

    /// Sets the outcome that the following lines describe. With `None`, the test did not end and continues.
    pub(super) fn set_reported(&mut self, id: &str, outcome: Option<CaseOutcome>) {
        if let Some(test) = self.open.get_mut(id) {
            test.reported = outcome;
            if outcome.is_none() {
                (test.panic, test.panicked_at) = (None, None);
                test.after.clear();
            }
        }
    }

    /// Records that a test began.
    pub(super) fn begin(&mut self, id: &str) {
        if self.open.len() < GO_TESTS_MAX {
            let has_twin = self.open.get(id).is_some_and(|test| test.paused);
            self.put(id, Test { has_twin, ..Test::default() });
        }
    }

    fn put(&mut self, id: &str, test: Test) {
        self.take(id);
        self.counts.add(id, test.paused, 1);
        self.open.insert(id.to_owned(), test);
    }

    fn take(&mut self, id: &str) -> Option<Test> {
        self.open.remove(id).inspect(|test| self.counts.add(id, test.paused, -1))
    }

    /// Returns true if two tests of this name have begun and not ended.
    pub(super) fn has_twin(&self, id: &str) -> bool {
        self.open.get(id).is_some_and(|test| test.has_twin)
    }

    /// Records that a test is paused or continues.
    pub(super) fn set_paused(&mut self, id: &str, paused: bool) {
        if let Some(test) = self.take(id) {
            self.put(id, Test { paused, ..test });
        }
    }

    /// Returns true if the test has begun and not ended.
    pub(super) fn is_open(&self, id: &str) -> bool {
        self.open.contains_key(id)
    }

    /// Returns true if any test is running.
    pub(super) fn is_any_running(&self) -> bool {
        self.counts.running > 0
    }

    /// Returns true if another test is running that is not a subtest.
    pub(super) fn is_running_beside(&self, id: Option<&str>) -> bool {
        self.beside(id).running_tops > 0
    }

    /// Returns true if any test except this one and its subtests has begun and not ended.
    pub(super) fn is_open_beside(&self, id: Option<&str>) -> bool {
        self.beside(id).tops > 0
    }

    fn beside(&self, id: Option<&str>) -> Counts {
        let mut counts = self.counts;
        if let Some((id, test)) = id.and_then(|id| self.open.get_key_value(id)) {
            counts.add(id, test.paused, -1);
        }
        counts
    }

    /// Reads output of a test, or of no known test: a line or a part of one.
    pub(super) fn output(&mut self, id: Option<&str>, text: &[u8]) {
        let (line, by_text) = (without_newline(text), !self.told_of_reports);
        match id.and_then(|id| Some((id, self.open.get_mut(id)?))) {
            Some((id, test)) if test.reported == Some(CaseOutcome::Failed) || !is_death(line) => {
                test.output(id, line, by_text);
            }
            test if is_death(line) && self.death.is_none() => {
                let by = test.filter(|(_, test)| test.reported.is_none()).map(|(id, _)| id.to_owned());
                self.death = Some((by, one_line(line)));
            }
            _ => {}
        }
    }

    /// Reads output that may belong to this test. Only logged messages are used.
    pub(super) fn log(&mut self, id: &str, text: &[u8]) {
        self.open.get_mut(id).into_iter().for_each(|test| test.log(without_newline(text)));
    }

    /// Ends a test and returns its result.
    pub(super) fn end(&mut self, id: String, outcome: CaseOutcome, wall_us: Option<u64>) -> CaseEnd {
        let test = self.take(&id).unwrap_or_default();
        if test.has_twin {
            let logged = if outcome == CaseOutcome::Passed { test.logged.clone() } else { VecDeque::new() };
            self.put(&id, Test { paused: true, logged, ..Test::default() });
        }
        self.death.take_if(|(by, _)| by.as_ref() == Some(&id));
        if outcome == CaseOutcome::Failed
            && let Some(parent) = self.parent(&id)
        {
            parent.subtest_failed = true;
        }
        let mut end = CaseEnd::new(id, outcome);
        end.wall_us = wall_us;
        match outcome {
            CaseOutcome::Passed => {}
            CaseOutcome::Failed => test.explain(&mut end),
            CaseOutcome::Skipped => {
                test.explain_logged(&mut end);
            }
        }
        end
    }

    /// Ends the tests with this id prefix for which only an output line reported the outcome. If the program dies of a
    /// panic, test2json waits for more and does not end them. Subtests come first.
    pub(super) fn end_reported(&mut self, prefix: &str) -> Vec<CaseEnd> {
        let reported = |(id, test): (&String, &Test)| Some((id.clone(), test.reported?));
        let ended: Vec<_> = self.open.iter().filter(|(id, _)| id.starts_with(prefix)).filter_map(reported).collect();
        ended.into_iter().rev().map(|(id, outcome)| self.end(id, outcome, None)).collect()
    }

    /// Returns the test that runs this subtest. The name of a subtest can contain slashes itself.
    fn parent(&mut self, id: &str) -> Option<&mut Test> {
        let name = id.rmatch_indices('/').map(|(at, _)| &id[..at]).find(|name| self.open.contains_key(*name))?;
        self.open.get_mut(name)
    }

    /// Returns true if a test in flight is a parent of this one.
    pub(super) fn has_parent(&mut self, id: &str) -> bool {
        self.parent(id).is_some()
    }

    /// Remembers that a test of this package failed.
    pub(super) fn note_failed(&mut self, package: &str) {
        if self.failed.len() < GO_PACKAGES_MAX {
            self.failed.insert(package.to_owned());
        }
    }

    /// Returns true if no test of the package failed, as far as failures are remembered.
    pub(super) fn is_without_failure(&self, package: &str) -> bool {
        self.failed.len() < GO_PACKAGES_MAX && !self.failed.contains(package)
    }

    /// Takes the reason for which the program died while tests were in flight.
    pub(super) fn death(&mut self) -> Option<String> {
        self.death.take_if(|_| !self.open.is_empty()).map(|(_, death)| death)
    }
}

/// Returns true for a panic outside of tests, a time limit or a deadlock.
fn is_death(line: &[u8]) -> bool {
    line.starts_with(b"panic: ") || line.starts_with(b"fatal error: ")
}

impl Test {
    /// With `by_text`, a line that looks like the test's report is treated as one.
    fn output(&mut self, id: &str, line: &[u8], by_text: bool) {
        if line.starts_with(b"=== ") {
            self.logging = false;
            return;
        }
        if let Some(outcome) = reported(id, line).filter(|_| by_text || self.reported.is_some()) {
            (self.logging, self.reported) = (false, Some(outcome));
            return;
        }
        if let Some(last) = self.logged.back_mut()
            && self.logging
            && let Some(more) = line.strip_prefix(LOGGED_ON)
        {
            match script_failure(more).filter(|_| self.part == testify::Part::Other) {
                Some(failure) => (*last, self.part) = (failure, testify::Part::LeftOut),
                None => self.part.read(more).into_iter().for_each(|reason| keep(&mut last.2, reason)),
            }
            return;
        }
        self.logging = false;
        if self.reported == Some(CaseOutcome::Failed) {
            self.explanation(line);
        }
        self.cases.read(line);
        self.log(line);
    }

    fn log(&mut self, line: &[u8]) {
        if let Some((file, line, text)) = logged(line).filter(|(.., text)| *text != GOMOCK_ABORTS) {
            if self.logged.len() == GO_MESSAGES_MAX {
                self.logged.pop_front();
            }
            self.logged.push_back((file, line, vec![bounded(text)]));
            (self.logging, self.part) = (true, testify::Part::Other);
        }
    }

    /// Reads a line after `--- FAIL`: part of a panic, or the output of an example.
    fn explanation(&mut self, line: &[u8]) {
        if self.panic.is_none() {
            match line.strip_prefix(b"panic: ") {
                Some(why) => {
                    let end = find(why, b" [recovered").unwrap_or(why.len());
                    self.panic = Some(one_line(&[b"panic: ", &why[..end]].concat()));
                }
                None => keep(&mut self.after, line),
            }
        } else if self.panicked_at.is_none() {
            self.panicked_at = frame_of_test(line);
        }
    }

    fn explain(self, end: &mut CaseEnd) {
        if let Some(panic) = self.panic {
            (end.file, end.line) = self.panicked_at.unwrap_or_default();
            end.message = panic;
        } else if self.subtest_failed {
            // Messages that the test itself logged are rarely the reason.
            end.message = "a subtest failed".into();
        } else if !self.cases.explain(end) && !self.explain_logged(end) {
            let after = joined(self.after.iter().map(Vec::as_slice));
            end.message = if after.is_empty() { "failed".into() } else { after };
        }
    }

    fn explain_logged(&self, end: &mut CaseEnd) -> bool {
        let of = |(file, line, lines): &(String, u32, Vec<Vec<u8>>)| {
            let message = joined(lines.iter().map(Vec::as_slice));
            let message = if message.is_empty() { one_line(format!("{file}:{line}").as_bytes()) } else { message };
            Logged { message, file: file.clone(), line: *line }
        };
        end.earlier = self.logged.iter().map(of).collect();
        let Some(last) = end.earlier.pop() else { return false };
        (end.message, end.file, end.line) = (last.message, last.file, last.line);
        true
    }
}

fn bounded(line: &[u8]) -> Vec<u8> {
    line[..line.len().min(CASE_MESSAGE_BYTES_MAX)].to_vec()
}

fn keep(lines: &mut Vec<Vec<u8>>, line: &[u8]) {
    if lines.len() < CASE_MESSAGE_LINES_MAX && !line.trim_ascii().is_empty() {
        lines.push(bounded(line));
    }
}

/// Returns the outcome of the test if this line reports it: `--- FAIL: TestX (0.00s)`. The id can have a package before
/// the name.
fn reported(id: &str, line: &[u8]) -> Option<CaseOutcome> {
    let (word, rest) = line.trim_ascii_start().strip_prefix(b"--- ")?.split_at_checked(b"FAIL: ".len())?;
    let outcome = match word {
        b"PASS: " => CaseOutcome::Passed,
        b"FAIL: " => CaseOutcome::Failed,
        b"SKIP: " => CaseOutcome::Skipped,
        _ => return None,
    };
    let name = rest.split(u8::is_ascii_whitespace).next().filter(|name| !name.is_empty())?;
    let before = id.as_bytes().strip_suffix(name)?;
    (before.is_empty() || before.ends_with(b"::")).then_some(outcome)
}

/// Returns true if a message of `t.Log` or the like begins with this line.
pub fn is_go_log(line: &[u8]) -> bool {
    logged(line)
        .is_some_and(|(name, ..)| line.strip_prefix(LOGGED).is_some_and(|rest| rest.starts_with(name.as_bytes())))
}

/// Parses `    file_test.go:12: text`, also after output without a newline.
fn logged(line: &[u8]) -> Option<(String, u32, &[u8])> {
    let extension = find(line, b".go:")?;
    let begin = line[..extension].iter().rposition(u8::is_ascii_whitespace)? + 1;
    if begin == extension || !line[..begin].ends_with(LOGGED) {
        return None;
    }
    let name = &line[begin..extension + b".go".len()];
    let (line_number, text) = number_before_colon(&line[extension + b".go:".len()..])?;
    let name = file(name);
    (!name.is_empty()).then_some((name, line_number, text))
}

fn number_before_colon(text: &[u8]) -> Option<(u32, &[u8])> {
    let colon = find(text, b":")?;
    Some((number(&text[..colon])?, text[colon + 1..].trim_ascii()))
}

/// Returns the place in a stack line if it is in a test file: `\t/p/b_test.go:4 +0xa5`.
fn frame_of_test(line: &[u8]) -> Option<(String, u32)> {
    const FILE: &[u8] = b"_test.go";
    let text = line.strip_prefix(b"\t")?;
    let path = find(text, b"_test.go:")? + FILE.len();
    let digits = text[path + 1..].split(u8::is_ascii_whitespace).next()?;
    let (file, line) = (file(&text[..path]), number(digits)?);
    (!file.is_empty()).then_some((file, line))
}

/// Returns true if this is a benchmark, which is not a test.
pub(super) fn is_benchmark(id: &str) -> bool {
    id.starts_with("Benchmark")
}

/// Parses `FAIL: testdata/a.txtar:3: TEXT`. testscript logs it after the variables and commands of the script.
fn script_failure(line: &[u8]) -> Option<(String, u32, Vec<Vec<u8>>)> {
    let rest = line.strip_prefix(b"FAIL: ")?;
    let at = find(rest, b": ")?;
    let (file, line) = place(&rest[..at]).filter(|(file, _)| file.ends_with(".txt") || file.ends_with(".txtar"))?;
    Some((file, line, vec![bounded(&rest[at + 2..])]))
}

#[cfg(test)]
mod tests;
