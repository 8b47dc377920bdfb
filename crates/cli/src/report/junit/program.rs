//! Converts a test in a program of cargo, Go or an adapter to a `testcase`. The program is its class.

use std::time::Duration;

use muster_frameworks::programs;
use muster_proto::v1::{AttemptReport, Outcome, TaskRow};

use super::case;
use super::model::{Kind, Status, TestCase};
use crate::report::{attempt, sanitise};

/// Returns the `testcase`. `output` is the complete output of the last unsuccessful attempt, if it was fetched.
pub(super) fn test_case(row: &TaskRow, item: &str, output: Option<&[u8]>) -> TestCase {
    let (program, name) = programs::of_item(item);
    // A whole package of Go has no test name.
    let name = if name.is_empty() { program } else { name };
    let last = row.attempts.last().and_then(|attempt| attempt.report.as_ref());
    let mut test = TestCase::new(sanitise::line(name), status(row));
    test.classname = Some(sanitise::line(program).into());
    if let Some(report) = last {
        test.time = Some(Duration::from_micros(report.wall_us));
        case::add_detail(&mut test, report);
    }
    test.out = match output {
        Some(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        None => last_word(row).map(case::output).unwrap_or_default(),
    };
    case::add_properties(&mut test, row);
    test
}

/// Returns the attempt whose output is shown: the last unsuccessful one, otherwise the last one.
fn last_word(row: &TaskRow) -> Option<&AttemptReport> {
    let shown = attempt::is_shown(row.result()).then(|| attempt::bad_attempts(row)).flatten();
    shown.map(|(bad, _)| bad).or_else(|| row.attempts.last())?.report.as_ref()
}

/// Returns the same status as for a command, but with the test's own message. The printed text appears only once, as
/// the output.
fn status(row: &TaskRow) -> Status {
    let mut status = case::status(row);
    let Some(report) = last_word(row) else { return status };
    let words = || Some(sanitise::line(&report.message).into_owned());
    match status.kind {
        Kind::Skipped if row.reason.is_empty() => status.message = words(),
        Kind::Failure | Kind::Error => {
            if report.outcome() == Outcome::Failed && !report.message.is_empty() {
                status.message = words();
            }
            status.text =
                attempt::place(report).map(|place| format!("{place}: {}", attempt::end(report))).unwrap_or_default();
        }
        Kind::Passed | Kind::Skipped => {}
    }
    status
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{KeyValue, TaskResult, TestDetail};

    use super::super::tests::{executed as row, report_of as report, written_of as written};
    use super::*;

    #[test]
    fn results_are_written_under_program() {
        let mut failed = row(TaskResult::Failed, Outcome::Failed, "not four", b"a part");
        let detail = TestDetail { file: "src/lib.rs".into(), line: 24, ..Default::default() };
        report(&mut failed).detail = Some(detail);
        let mut crashed = row(TaskResult::Crashed, Outcome::Crashed, "", b"last words\n");
        report(&mut crashed).signal = 6;
        let mut again = crashed.attempts[0].clone();
        again.number = 2;
        crashed.attempts.push(again);
        let mut own = row(TaskResult::Passed, Outcome::Passed, "", b"printed\n");
        let properties = vec![KeyValue { key: "own".into(), value: "x".into() }];
        report(&mut own).detail = Some(TestDetail { properties, ..Default::default() });
        let whole: &[u8] = b"all of it\nthread 'tests::fails' panicked\n";
        let text = written(
            "cargo",
            &[
                (failed, "alpha::bin/tool tests::fails", Some(whole)),
                (crashed, "killers::killers b_aborts", None),
                (own, "alpha::ui cases/a b[1].rs", None),
                (row(TaskResult::Skipped, Outcome::Skipped, "needs a moon", b""), "alpha tests::ignored", None),
                (row(TaskResult::TimedOut, Outcome::TimedOut, "", b"so far\n"), "alpha tests::slow", None),
                (row(TaskResult::Passed, Outcome::Passed, "", b""), "", None),
            ],
        );
        insta::assert_snapshot!(text);
    }

    #[test]
    fn only_pytest_tests_get_pytest_names() {
        let named = |framework: &str, item: &str| {
            let text = written(framework, &[(row(TaskResult::Passed, Outcome::Passed, "", b""), item, None)]);
            let document = roxmltree::Document::parse(&text).expect("well-formed XML");
            let case = document.descendants().find(|node| node.has_tag_name("testcase")).expect("one");
            ["classname", "name"].map(|name| case.attribute(name).unwrap_or_default().to_owned())
        };
        assert_eq!(named("go", "sub/deep.v2 TestA"), ["sub/deep.v2", "TestA"]);
        assert_eq!(named("bats", "bats tests/a.bats::it works"), ["bats", "tests/a.bats::it works"]);
        assert_eq!(named("pytest", "tests/test_a.py::it[works well]"), ["tests.test_a", "it[works well]"]);
    }
}
