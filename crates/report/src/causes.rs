//! Groups the failures of a run by their causes.

use std::cmp::Reverse;
use std::collections::HashMap;

use muster_proto::v1::{TaskResult, TaskRow};
use serde::Serialize;
use utoipa::ToSchema;

use crate::cause::{self, Cause};
use crate::limits::{CAUSE_EXAMPLES_MAX, CAUSE_OUTPUTS_BYTES_MAX, CAUSES_MAX};

/// Failures with the same cause.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Cause)]
pub struct Group {
    /// The `cause` of its tasks.
    pub id: String,
    /// The exception, signal or error, in one line.
    pub title: String,
    /// `FILE:LINE`.
    pub place: Option<String>,
    /// Name of the pytest fixture that failed.
    pub fixture: Option<String>,
    /// Exceptions that led to the one in the title, oldest first.
    pub chain: Vec<String>,
    /// Result of all its tasks.
    pub result: &'static str,
    /// True if its tasks are quarantined.
    pub quarantined: bool,
    /// Number of its tasks.
    pub count: u64,
    /// The first few of them.
    pub examples: Vec<Example>,
    /// Beginning and end of the first example's output. Null if the run has too many causes to keep all outputs.
    pub output: Option<String>,
}

/// A task of a cause.
#[derive(Debug, Serialize, ToSchema)]
pub struct Example {
    /// Its index in the run.
    pub index: u32,
    /// Its name.
    pub name: String,
}

/// The causes of a run.
#[derive(Debug, Default)]
pub struct Causes {
    groups: HashMap<String, Group>,
    ungrouped: u64,
    output_bytes: usize,
}

/// The most important causes of a run.
#[derive(Serialize, ToSchema)]
#[schema(as = Causes)]
pub struct CausesJson<'a> {
    /// Those that decide the verdict come first, each kind by falling count.
    pub causes: Vec<&'a Group>,
    /// Number of all causes.
    pub total: usize,
    /// Failures in no group, because the run has more than 10,000 causes.
    pub ungrouped: u64,
}

impl Causes {
    /// Counts a task, and returns its group if it is in one.
    pub fn add(&mut self, row: &TaskRow) -> Option<&Group> {
        let Cause { id, title, place, fixture, chain } = Cause::of(row)?;
        if self.groups.len() >= CAUSES_MAX && !self.groups.contains_key(&id) {
            self.ungrouped += 1;
            return None;
        }
        let group = self.groups.entry(id.clone()).or_insert_with(|| {
            let has_room = self.output_bytes < CAUSE_OUTPUTS_BYTES_MAX;
            let output = has_room.then(|| cause::failed_report(row).map(cause::output).unwrap_or_default());
            self.output_bytes += output.as_ref().map_or(0, String::len);
            let (result, quarantined) = (row.result().word(), row.quarantined);
            Group { id, title, place, fixture, chain, result, quarantined, count: 0, examples: Vec::new(), output }
        });
        group.count += 1;
        if group.examples.len() < CAUSE_EXAMPLES_MAX {
            group.examples.push(Example { index: row.index, name: row.name.clone() });
        }
        Some(group)
    }

    /// Returns the most important causes, `limit` at most.
    pub fn first(&self, limit: usize) -> CausesJson<'_> {
        let mut causes: Vec<&Group> = self.groups.values().collect();
        let is_forgiven = |group: &Group| group.quarantined || group.result == TaskResult::Flaky.word();
        causes.sort_by_key(|group| (is_forgiven(group), Reverse(group.count), group.examples[0].index));
        causes.truncate(limit);
        CausesJson { causes, total: self.groups.len(), ungrouped: self.ungrouped }
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{Attempt, AttemptReport, Outcome, TestDetail};

    use super::*;

    fn failure(message: &str, line: u32, output: &str) -> TaskRow {
        let report = AttemptReport {
            outcome: Outcome::Failed.into(),
            exit_code: if line > 0 { -1 } else { 1 },
            message: message.into(),
            output_bytes: output.len() as u64,
            output_head: output.to_owned().into(),
            detail: (line > 0).then(|| TestDetail { file: "a.py".into(), line, ..Default::default() }),
            ..Default::default()
        };
        let attempts = vec![Attempt { report: Some(report), ..Default::default() }];
        TaskRow { name: "test_x".into(), result: TaskResult::Failed.into(), attempts, ..Default::default() }
    }

    fn counts(rows: &[TaskRow]) -> Vec<u64> {
        let mut causes = Causes::default();
        rows.iter().for_each(|row| _ = causes.add(row));
        causes.first(usize::MAX).causes.iter().map(|group| group.count).collect()
    }

    #[test]
    fn noise_does_not_split_a_cause() {
        let one = failure("<Db at 0x7f4dc77a58c0> /tmp/pytest-of-a/pytest-3/test_a0/db after 0.12s", 5, "a\nE   no");
        let other = failure("<Db at 0x7f4dc77a59b0> /tmp/pytest-of-a/pytest-3/test_b0/db after 1.30s", 5, "b\nE   no");
        assert_eq!(counts(&[one, other]), [2]);
    }

    #[test]
    fn value_place_and_chain_split_causes() {
        let chained = "E   KeyError: 'url'\n\na.py:4: KeyError\n\nThe above exception was the direct cause\n";
        let rows = [("2 == 1", 5, ""), ("3 == 1", 5, ""), ("2 == 1", 6, ""), ("2 == 1", 5, chained)];
        assert_eq!(counts(&rows.map(|(message, line, output)| failure(message, line, output))), [1; 4]);
    }

    #[test]
    fn all_lines_of_an_exception_split_causes() {
        for form in ["E       ValueError: 1 error\nE       #\n", "  +-+--- 1 ---\n    | KeyError: #\n"] {
            let rows = ["no user", "wrong price", "no user"].map(|text| failure("error", 5, &form.replace('#', text)));
            assert_eq!(counts(&rows), [2, 1], "{form}");
        }
    }

    #[test]
    fn go_and_rust_need_equal_output_but_for_the_harness() {
        let go = "=== RUN   Test@\n#\n    a.go:5: closed\n--- FAIL: Test@ (0.0@s)\n";
        let rust = "#\n\nthread 't@' (10@) panicked at a.rs:5:1:\nclosed\nstack backtrace:\n   0: t@\n             at a.rs:@\n";
        for (file, form) in [("a.go", go), ("a.rs", rust)] {
            let mut rows = [("1", "no user"), ("2", "wrong price"), ("3", "no user")]
                .map(|(test, text)| failure("closed", 5, &form.replace('@', test).replace('#', text)));
            for report in rows.iter_mut().filter_map(|row| row.attempts[0].report.as_mut()) {
                report.detail.as_mut().expect("made with one").file = file.into();
            }
            assert_eq!(counts(&rows), [2, 1], "{file}");
        }
    }

    #[test]
    fn printed_text_counts_only_for_a_failed_program() {
        let rows =
            |message| ["a", "b"].map(|text| failure(message, 5, &format!("--- Captured stderr call ---\n{text}")));
        assert_eq!(counts(&rows("subprocess.CalledProcessError: exit status 1")), [1, 1]);
        assert_eq!(counts(&rows("ConnectionError")), [2]);
    }

    /// pytest-check ends each report with the same line.
    #[test]
    fn own_report_of_a_plugin_must_be_equal() {
        let rows = |form: &str| ["a", "b", "a"].map(|text| failure("Failed Checks: 1", 5, &form.replace('#', text)));
        assert_eq!(counts(&rows("FAILURE: check #\nFailed Checks: 1")), [2, 1]);
        assert_eq!(counts(&rows("FAILURE: check\n--- Captured stdout call ---\n#")), [3]);
        assert_eq!(counts(&rows("__ ERROR at setup of test_# __\na.py:5: OSError")), [3], "--tb=line");
        assert_eq!(counts(&rows("Traceback (most recent call last):\n  in test_#\nOSError")), [3], "--tb=native");
    }

    #[test]
    fn commands_need_equal_output() {
        assert_eq!(counts(&["a\nfailed", "b\nfailed", "a\nfailed"].map(|output| failure("", 0, output))), [2, 1]);
    }

    fn crash(signal: u32, output: &str) -> TaskRow {
        let mut row = failure("", 0, output);
        let report = row.attempts[0].report.as_mut().expect("made with one");
        (report.outcome, report.signal) = (Outcome::Crashed.into(), signal);
        row
    }

    /// Returns the text of Python's faulthandler for a crash in this line.
    fn dump(fault: &str, line: u32, caller: &str) -> String {
        format!(
            "Fatal Python error: {fault}\n\nThread 0x00007f00000000a0 (most recent call first):\n  \
            File \"/lib/threading.py\", line 9 in wait\n\nCurrent thread 0x00007f00000000b0 (most recent call first):\n  \
            File \"/{caller}/image.py\", line {line} in read\n  File \"/t.py\", line 1 in {caller}\n\n\
            Extension modules: {caller} (total: 1)\n"
        )
    }

    #[test]
    fn crashes_of_python_need_the_same_line() {
        let rows =
            [(3, "a"), (4, "b"), (3, "c")].map(|(line, test)| crash(11, &(dump("Bus error", line, test) + test)));
        assert_eq!(counts(&rows), [2, 1]);
        assert_eq!(Cause::of(&rows[0]).unwrap().place.as_deref(), Some("image.py:3"));
    }

    #[test]
    fn abort_for_an_unknown_reason_needs_equal_output() {
        let cases = [("a", "no size"), ("b", "no name"), ("c", "no size")];
        for signal in [4, 5, 6] {
            assert_eq!(counts(&cases.map(|(_, text)| crash(signal, text))), [2, 1]);
        }
        assert_eq!(counts(&cases.map(|(test, text)| crash(6, &(dump("Aborted", 3, test) + text)))), [2, 1]);
    }

    #[test]
    fn earlier_output_does_not_split_other_crashes() {
        assert_eq!(counts(&["a", "b"].map(|text| crash(11, text))), [2]);
        assert_eq!(counts(&["a", "b"].map(|text| crash(6, &format!("{text}\nfatal runtime error: overflow")))), [2]);
    }

    #[test]
    fn title_quotes_only_one_line_of_the_output() {
        let title = |message| Cause::of(&failure(message, 0, "no flag -x\nUsage:\n  -v verbose\n")).unwrap().title;
        assert!(title("it ended: no flag -x").ends_with("it ended: no flag -x"));
        assert!(title("it ended").ends_with("it ended: -v verbose"));
    }

    #[test]
    fn compiler_error_is_one_cause() {
        let rows = ["a", "b"].map(|file| failure("", 0, &format!("cc {file}.c\nx.h:3:1: error: no type\nstop")));
        assert_eq!(counts(&rows), [2]);
        assert_eq!(Cause::of(&rows[0]).unwrap().title, "x.h:3:1: error: no type");
    }

    #[test]
    fn quarantined_failures_hide_no_others() {
        let quarantined = TaskRow { quarantined: true, ..failure("x", 1, "") };
        assert_eq!(counts(&[quarantined.clone(), quarantined, failure("x", 1, "")]), [1, 2]);
    }

    #[test]
    fn causes_beyond_the_limit_are_counted() {
        let mut causes = Causes::default();
        (1..=CAUSES_MAX as u32 + 2).for_each(|line| _ = causes.add(&failure("x", line, "")));
        assert_eq!((causes.first(0).total, causes.first(0).ungrouped), (CAUSES_MAX, 2));
    }
}
