//! Finds the lines with which the harness begins each test, if tests run one after another.
//!
//! A test may start a harness too, often its own program. The lines of that one are output of the test.

use std::collections::BTreeSet;
use std::ops::Bound;

use muster_frameworks::parse::libtest_text::announced_tests;

use super::output_files::before_verdict;

/// Meaning of a line.
pub(super) enum Turn<'a, 'b> {
    /// A test begins. Has its name, and the rest of the line.
    Begins(&'a str, &'b [u8]),
    /// The line is from a harness that the running test has started.
    Inner,
    Other,
}

pub(super) struct Turns<'a> {
    all: &'a BTreeSet<String>,
    running: Option<&'a str>,
    /// Number of inner harnesses that have not printed their summary.
    depth: usize,
    follows_verdict: bool,
}

impl<'a> Turns<'a> {
    /// `all`: names of the tests of the process.
    pub(super) fn new(all: &'a BTreeSet<String>) -> Self {
        Self { all, running: None, depth: 0, follows_verdict: false }
    }

    pub(super) fn read<'b>(&mut self, line: &'b [u8]) -> Turn<'a, 'b> {
        let follows_verdict = std::mem::replace(&mut self.follows_verdict, before_verdict(line).is_some());
        // An inner harness may die before its summary.
        let is_outer = |name: &str| self.depth == 0 || (follows_verdict && self.next() == Some(name));
        if let Some((name, rest)) = self.begun(line).filter(|(name, _)| is_outer(name)) {
            (self.running, self.depth) = (Some(name), 0);
            return Turn::Begins(name, rest);
        }
        self.depth += usize::from(self.running.is_some() && announced_tests(line).is_some());
        if self.depth == 0 {
            return Turn::Other;
        }
        self.depth -= usize::from(line.starts_with(b"test result: "));
        Turn::Inner
    }

    fn next(&self) -> Option<&'a str> {
        self.all.range::<str, _>((Bound::Excluded(self.running?), Bound::Unbounded)).next().map(String::as_str)
    }

    /// Parses `test NAME ... ` for a test of the process. Other names come from a test, such as one with trybuild.
    fn begun<'b>(&self, line: &'b [u8]) -> Option<(&'a str, &'b [u8])> {
        let line = line.strip_prefix(b"test ")?;
        let at = line.windows(5).position(|window| window == b" ... ")?;
        let said = line[..at].strip_suffix(b" - should panic").unwrap_or(&line[..at]);
        Some((self.all.get(str::from_utf8(said).ok()?)?, &line[at + 5..]))
    }
}
