//! Converts a test of pytest to a `testcase`. Names, skips and failures are the same as in a file by pytest's own
//! `junitxml` plugin. Muster's properties are added.

use std::time::Duration;

use muster_frameworks::pytest::listing::{Item, Problem};
use muster_frameworks::pytest::names;
use muster_proto::v1::{AttemptReport, Expectation, Outcome, TaskResult, TaskRow};
use muster_report::ends::LATE_TEARDOWN;

use super::case;
use super::model::{Kind, Status, TestCase};
use super::style::Style;
use crate::report::attempt;

/// Message that pytest uses for a part of the suite that could not be loaded.
const NOT_LOADED: &str = "collection failure";

/// Returns the `testcase`. `output` is the complete output of the last unsuccessful attempt, or of a passed one, if it
/// was fetched.
pub(super) fn test_case(row: &TaskRow, item: &str, output: Option<&[u8]>, style: &Style) -> TestCase {
    let (classname, name) = names::junit_names(item);
    let last = row.attempts.last().and_then(|attempt| attempt.report.as_ref());
    let text = Text::of(attempt::bad_attempts(row).and_then(|(bad, _)| bad.report.as_ref()), output);
    let mut test = TestCase::new(name, status(row, last, &text));
    test.classname = Some(names::xml(&prefixed(&style.options.prefix, &classname)));
    test.time = last.map(|report| duration(report, style));
    let is_left_out = row.result() == TaskResult::Passed && !style.wants_passing_output();
    if !is_left_out {
        [test.out, test.err] = text.captured(style);
    }
    let detail = last.and_then(|report| report.detail.as_ref());
    let (file, line) = style.place(item, detail);
    test.attributes.extend(file.map(|file| ("file".into(), names::xml(&file))));
    test.attributes.extend(line.map(|line| ("line".into(), line.to_string())));
    for own in detail.into_iter().flat_map(|detail| &detail.properties) {
        add_property(&mut test, &own.key, &names::xml(&own.value), style);
    }
    case::add_properties(&mut test, row);
    test
}

/// Returns the `testcase` for a part of the suite that could not be loaded.
pub(super) fn not_loaded(problem: &Problem, style: &Style) -> TestCase {
    let text = names::xml(&console::strip_ansi_codes(&problem.text));
    without_run(&problem.item, Status { text, ..Status::new(Kind::Error, NOT_LOADED) }, style)
}

/// Returns the `testcase` for a teardown that belongs to no test.
pub(super) fn late_teardown(printed: &[u8], style: &Style) -> TestCase {
    let text = names::xml(&console::strip_ansi_codes(&String::from_utf8_lossy(printed)));
    without_run("pytest::teardown", Status { text, ..Status::new(Kind::Error, LATE_TEARDOWN) }, style)
}

/// Returns the `testcase` for a module that was skipped in a suite that could not be loaded.
pub(super) fn skipped_module(module: &Item, style: &Style) -> TestCase {
    let status = Status { text: names::xml(&module.skipped), ..Status::new(Kind::Skipped, "collection skipped") };
    without_run(&module.item, status, style)
}

fn without_run(item: &str, status: Status, style: &Style) -> TestCase {
    let (classname, name) = names::junit_names(item);
    let classname = Some(names::xml(&prefixed(&style.options.prefix, &classname)));
    TestCase { classname, time: Some(Duration::ZERO), ..TestCase::new(name, status) }
}

fn prefixed(prefix: &str, classname: &str) -> String {
    [prefix, classname].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(".")
}

fn duration(report: &AttemptReport, style: &Style) -> Duration {
    let call = report.detail.iter().flat_map(|detail| &detail.properties).find(|own| own.key == names::CALL_SECONDS);
    let call = call.and_then(|own| Duration::try_from_secs_f64(own.value.parse().ok()?).ok());
    match call {
        Some(call) if style.options.duration_report == "call" => call,
        _ => Duration::from_micros(report.wall_us),
    }
}

fn add_property(test: &mut TestCase, key: &str, value: &str, style: &Style) {
    if let Some(name) = key.strip_prefix(names::ATTRIBUTE) {
        match name {
            "name" => test.name = value.into(),
            "classname" => test.classname = Some(value.into()),
            name if style.has_attribute(name) => test.add_attribute(name, value),
            _ => {}
        }
    } else if ![names::CALL_SECONDS, muster_proto::SHOWN_FROM].contains(&key) && !key.starts_with(names::OF_SUITE) {
        test.add_property(names::xml(key), value);
    }
}

fn status(row: &TaskRow, last: Option<&AttemptReport>, text: &Text) -> Status {
    let (Some(last), Some(detail)) = (last, last.and_then(|report| report.detail.as_ref())) else {
        return case::status(row);
    };
    let message = names::xml(&last.message);
    match (row.result(), detail.expectation()) {
        // A test with earlier attempts cannot be marked as skipped, because the format has no place for them.
        (TaskResult::Passed, Expectation::Xfailed) if row.attempts.len() == 1 => skipped("pytest.xfail", &message, ""),
        (TaskResult::Skipped, _) => {
            let place = attempt::place(last).map_or(String::new(), |place| format!("{place}: {message}"));
            skipped("pytest.skip", &message, &place)
        }
        (TaskResult::Failed, _) if last.outcome() == Outcome::Failed => failed(row, last, &message, text),
        _ => case::status(row),
    }
}

fn skipped(label: &'static str, message: &str, text: &str) -> Status {
    Status { text: text.to_owned(), ..Status::new(Kind::Skipped, message).labelled(label) }
}

fn failed(row: &TaskRow, last: &AttemptReport, message: &str, text: &Text) -> Status {
    let phase = last.detail.as_ref().map_or("", |detail| detail.phase.as_str());
    let status = if attempt::is_error(last) {
        // The plugin's message also names the phase.
        let said = message.strip_prefix(&format!("error at {phase}: ")).unwrap_or(message);
        let is_loading = message.starts_with("error while loading: ");
        Status::new(
            Kind::Error,
            if is_loading { NOT_LOADED.into() } else { format!("failed on {phase} with \"{said}\"") },
        )
    } else {
        Status::new(Kind::Failure, message)
    };
    let earlier = attempt::bad_attempts(row).into_iter().flat_map(|(_, earlier)| earlier);
    Status { text: text.traceback.clone(), reruns: earlier.map(case::rerun).collect(), ..status }
}

/// Output of pytest for one test, split into its parts.
#[derive(Debug, Default, PartialEq, Eq)]
struct Text {
    traceback: String,
    /// Captured output: title (`stdout call`), the line that contains the title, and the text.
    sections: Vec<(String, String, String)>,
}

impl Text {
    fn of(report: Option<&AttemptReport>, output: Option<&[u8]>) -> Self {
        let kept = |report: &AttemptReport| case::output(report);
        let text = match output {
            Some(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            None => report.map(kept).unwrap_or_default(),
        };
        Self::apart(&names::xml(&console::strip_ansi_codes(&text)))
    }

    /// Splits the text at lines such as `---- Captured stdout call ----`. Leaves out the test's own heading.
    fn apart(text: &str) -> Self {
        let mut parts = Self::default();
        for (at, line) in text.split_inclusive('\n').enumerate() {
            let heading = line.trim_end();
            if at == 0 && heading.len() > 2 && heading.starts_with("__") && heading.ends_with('_') {
                continue;
            }
            if let Some(title) = captured(heading) {
                parts.sections.push((title.to_owned(), line.to_owned(), String::new()));
                continue;
            }
            match parts.sections.last_mut() {
                Some((_, _, text)) => text.push_str(line),
                None => parts.traceback.push_str(line),
            }
        }
        parts.traceback = parts.traceback.trim_matches('\n').to_owned();
        parts
    }

    /// Returns the texts for `system-out` and `system-err`.
    fn captured(&self, style: &Style) -> [String; 2] {
        let of = |kind: &'static str| self.sections.iter().filter(move |(title, ..)| title.starts_with(kind));
        let text = |kind| of(kind).map(|(_, _, text)| text.as_str()).collect::<String>();
        // For logging, pytest omits the line end after the last line.
        let log = text("log");
        let log = log.strip_suffix('\n').unwrap_or(&log);
        let own = || {
            let is_err = |title: &str| title.starts_with("stderr");
            [false, true].map(|err| {
                let these = self.sections.iter().filter(|(title, ..)| is_err(title) == err);
                these.flat_map(|(_, heading, text)| [heading.as_str(), text]).collect()
            })
        };
        style.captured(log, &text("stdout"), &text("stderr")).unwrap_or_else(own)
    }
}

/// Returns the title in a line: `stdout call` for `---- Captured stdout call ----`.
fn captured(line: &str) -> Option<&str> {
    let bare = line.strip_circumfix("--", "--")?.trim_matches('-').trim();
    bare.strip_prefix("Captured ")
}

#[cfg(test)]
mod tests {
    use muster_frameworks::Framework;
    use muster_proto::v1::{KeyValue, TestDetail};

    use super::super::tests::{executed, report_of, written_of};
    use super::*;

    fn row(result: TaskResult, outcome: Outcome, message: &str, phase: &str, output: &[u8]) -> TaskRow {
        let mut row = executed(result, outcome, message, output);
        let (file, phase) = ("tests/test_a.py".into(), phase.into());
        report_of(&mut row).detail = Some(TestDetail { phase, file, line: 12, ..Default::default() });
        row
    }

    fn detail(row: &mut TaskRow) -> &mut TestDetail {
        row.attempts[0].report.as_mut().and_then(|report| report.detail.as_mut()).expect("made with one")
    }

    fn written(rows: &[(TaskRow, &str)]) -> String {
        let rows: Vec<_> = rows.iter().map(|(row, item)| (row.clone(), *item, None)).collect();
        written_of(Framework::Pytest.name(), &rows)
    }

    #[test]
    fn results_match_pytest_junit_format() {
        let failing =
            b"____ test_fail ____\n\n>   assert 1 == 2\nE   assert 1 == 2\n\ntests/test_a.py:12: AssertionError\n\
            ---- Captured stdout call ----\nprinted\n---- Captured stderr call ----\nwarned\n";
        let mut xfailed = row(TaskResult::Passed, Outcome::Passed, "known", "", b"");
        detail(&mut xfailed).set_expectation(Expectation::Xfailed);
        let mut xpassed = row(TaskResult::Passed, Outcome::Passed, "", "", b"");
        detail(&mut xpassed).set_expectation(Expectation::Xpassed);
        detail(&mut xpassed).properties.push(KeyValue { key: "own".into(), value: "a\u{7}".into() });
        let mut crashed = row(TaskResult::Crashed, Outcome::Crashed, "killed by SIGKILL", "", b"last words\n");
        crashed.attempts[0].report.as_mut().expect("made with one").signal = 9;
        let text = written(&[
            (row(TaskResult::Passed, Outcome::Passed, "", "", b""), "tests/test_a.py::TestA::test_pass[x-1]"),
            (row(TaskResult::Failed, Outcome::Failed, "assert 1 == 2", "call", failing), "tests/test_a.py::test_fail"),
            (row(TaskResult::Failed, Outcome::Failed, "no db", "setup", b"E  no db\n"), "tests/test_a.py::test_setup"),
            (
                row(TaskResult::Failed, Outcome::Failed, "error at teardown: left", "teardown", b"E  left\n"),
                "tests/test_a.py::test_down",
            ),
            (row(TaskResult::Skipped, Outcome::Skipped, "no gpu", "setup", b""), "tests/test_a.py::test_skip"),
            (xfailed, "tests/test_a.py::test_xfail"),
            (xpassed, "tests/test_a.py::test_xpass"),
            (crashed, "tests/test_a.py::test_crash"),
        ]);
        insta::assert_snapshot!(text);
    }

    #[test]
    fn last_attempt_precedes_earlier_ones() {
        let mut twice = row(TaskResult::Failed, Outcome::Failed, "assert 1", "call", b"E  one\n");
        let mut second = twice.attempts[0].clone();
        second.number = 2;
        second.report.as_mut().expect("made with one").message = "assert 2".into();
        twice.attempts.push(second);
        let text = written(&[(twice, "t.py::a")]);
        let parsed = roxmltree::Document::parse(&text).expect("well-formed XML");
        let message = |name: &str| {
            let found = parsed.descendants().find(|node| node.has_tag_name(name)).expect(name);
            found.attribute("message").expect("it has one").to_owned()
        };
        assert_eq!((message("failure").as_str(), message("rerunFailure").as_str()), ("assert 2", "failed: assert 1"));
    }

    #[test]
    fn traceback_excludes_captured_output() {
        let text =
            Text::apart("E  x\n--- Captured log setup ---\nl\n--- Captured stderr teardown ---\ne\n--- no section\n");
        let [out, err] = text.captured(&Style::default());
        assert_eq!((text.traceback.as_str(), out.as_str()), ("E  x", "--- Captured log setup ---\nl\n"));
        assert_eq!(err, "--- Captured stderr teardown ---\ne\n--- no section\n");
    }
}
