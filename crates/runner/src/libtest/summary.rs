//! Reads the results of tests from what the harness prints. Only programs without a log need that.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read};

use muster_frameworks::parse::libtest_text::announced_tests;

use super::lost_log::begun_test;

/// Results of tests, as read from the output of their harness.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Summary {
    /// Number of tests that it has announced; `None` if it has not begun.
    pub(super) announced: Option<usize>,
    /// True if it has printed its last line.
    pub(super) is_whole: bool,
    /// The failed tests that it lists at its end, in the order in which they failed.
    pub(super) failed: Vec<String>,
    /// Ignored tests, with their reasons.
    pub(super) ignored: BTreeMap<String, String>,
    /// True for `test NAME ... ok`, false for `FAILED`. Used if the harness died before its summary.
    pub(super) has_passed: BTreeMap<String, bool>,
    /// With one thread, this test was running at the end.
    pub(super) last_named: Option<String>,
}

impl Summary {
    pub(super) fn read(printed: impl Read) -> io::Result<Self> {
        let mut summary = Self::default();
        let (mut sections, mut listed) = (Vec::new(), BTreeSet::new());
        for line in BufReader::new(printed).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            // A test may print such lines too, but the harness has the last word.
            summary.is_whole = line.starts_with("test result: ") || (summary.is_whole && !line.starts_with("test "));
            summary.announced = summary.announced.or_else(|| announced_tests(line.as_bytes()));
            if line == "failures:" {
                listed.clear();
            } else if line.starts_with("test result: ok") {
                summary.failed.clear();
            } else if line.starts_with("test result: FAILED") {
                summary.failed = sections.drain(..).filter(|name| listed.remove(name)).collect();
                summary.failed.extend(std::mem::take(&mut listed));
            } else if let Some(name) = line.strip_prefix("    ").filter(|name| !name.contains(' ')) {
                listed.insert(name.to_owned());
            } else if let Some(name) = line.strip_circumfix("---- ", " stdout ----") {
                sections.push(name.to_owned());
            } else if let Some((name, (_, verdict))) = begun_test(&line).zip(line.split_once(" ... ")) {
                summary.note(name.to_owned(), verdict);
            }
        }
        Ok(summary)
    }

    fn note(&mut self, name: String, verdict: &str) {
        self.last_named = Some(name.clone());
        if let Some(why) = verdict.strip_prefix("ignored") {
            self.ignored.insert(name, why.strip_prefix(", ").unwrap_or_default().to_owned());
        } else if ["ok", "FAILED", "FAIL"].contains(&verdict) {
            self.has_passed.insert(name, verdict == "ok");
        }
    }

    /// Returns true if the result of this test is unknown.
    pub(super) fn lacks(&self, name: &str) -> bool {
        !(self.is_whole || self.has_passed.contains_key(name) || self.ignored.contains_key(name))
    }
}

/// Returns true if a harness has announced its tests in this output.
pub(super) fn has_begun(printed: &[u8]) -> bool {
    printed.split(|byte| *byte == b'\n').any(|line| announced_tests(line).is_some())
}
