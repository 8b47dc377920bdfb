//! Converts a task to a `testcase`. This applies to commands, and to tests without further details.

use std::time::Duration;

use muster_frameworks::pytest::names;
use muster_proto::v1::{Attempt, AttemptReport, Outcome, Quarantine, TaskResult, TaskRow};

use super::model::{Kind, Rerun, Status, TestCase};
use crate::report::{attempt, sanitise};

pub(super) fn test_case(row: &TaskRow) -> TestCase {
    let last = row.attempts.last();
    let mut case = TestCase::new(sanitise::line(&row.name), status(row));
    if let Some(report) = last.and_then(|attempt| attempt.report.as_ref()) {
        (case.time, case.out) = (Some(Duration::from_micros(report.wall_us)), output(report));
    }
    add_properties(&mut case, row);
    case
}

/// Returns the `testcase` for an error that belongs to no test.
pub(super) fn run_error(name: &str, why: &str) -> TestCase {
    let text = names::xml(&console::strip_ansi_codes(why));
    let status = Status::new(Kind::Error, text.lines().next().unwrap_or_default());
    let case = TestCase::new(name, Status { text, ..status });
    TestCase { classname: Some("muster".to_owned()), time: Some(Duration::ZERO), ..case }
}

/// Adds the framework's details of a test: its location, and the properties that the test recorded.
pub(super) fn add_detail(case: &mut TestCase, report: &AttemptReport) {
    let Some(detail) = &report.detail else { return };
    if !detail.file.is_empty() {
        case.add_attribute("file", names::xml(&detail.file));
    }
    if detail.line > 0 {
        case.add_attribute("line", detail.line.to_string());
    }
    for own in detail.properties.iter().filter(|own| own.key != muster_proto::SHOWN_FROM) {
        case.add_property(names::xml(&own.key), names::xml(&own.value));
    }
}

/// Marks the failure of a quarantined test as skipped and keeps its result as the message. Such a failure does not make
/// the verdict failed, so readers of the file must not count it either.
pub(super) fn forgive(case: &mut TestCase, row: &TaskRow) {
    let Some(quarantine) = row.quarantine.as_ref().filter(|_| row.result().is_failure()) else { return };
    let Quarantine { owner, until, reason } = quarantine;
    let why = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
    let Status { message, text, .. } = std::mem::take(&mut case.status);
    let said = message.map_or(String::new(), |message| format!(", {message}"));
    let message = format!("quarantined by {owner} until {until}{why}: {}{said}", row.result().word());
    case.status = Status { text, ..Status::new(Kind::Skipped, sanitise::line(&message)).labelled("quarantined") };
}

/// Adds muster's own data, for which the format has no field.
pub(super) fn add_properties(case: &mut TestCase, row: &TaskRow) {
    let last = row.attempts.last();
    case.add_property("muster.index", row.index.to_string());
    case.add_property("muster.result", row.result().word());
    case.add_property("muster.attempts", row.attempts.len().to_string());
    if let Some(cause) = muster_report::cause::Cause::of(row) {
        case.add_property("muster.cause", cause.id);
    }
    if let Some(Quarantine { owner, until, .. }) = &row.quarantine {
        case.add_property("muster.quarantined", sanitise::line(&format!("{owner}, until {until}")));
    }
    if let Some(last) = last {
        case.add_property("muster.worker", &last.worker);
        let outcome = last.report.as_ref().map_or(Outcome::Unspecified, AttemptReport::outcome);
        if let Some(class) = outcome.class() {
            case.add_property("muster.class", format!("{class:?}").to_lowercase());
        }
    }
}

/// Returns the status of a task: its last attempt, followed by the earlier unsuccessful ones.
pub(super) fn status(row: &TaskRow) -> Status {
    let bad: Vec<&Attempt> = row.attempts.iter().filter(|attempt| attempt::is_bad(attempt)).collect();
    let result = row.result();
    if matches!(result, TaskResult::Passed | TaskResult::Flaky) {
        return Status { reruns: bad.into_iter().map(rerun).collect(), ..Status::default() };
    }
    if matches!(result, TaskResult::Skipped | TaskResult::Cancelled) {
        return Status::new(Kind::Skipped, &row.reason).labelled(result.word());
    }
    let kind = kind(result.is_failure());
    let Some((last, earlier)) = bad.split_last() else {
        let reason = if row.reason.is_empty() { "no result was recorded" } else { &row.reason };
        return Status::new(kind, reason).labelled(result.word());
    };
    let report = last.report.clone().unwrap_or_default();
    let (text, reruns) = (output(&report), earlier.iter().copied().map(rerun).collect());
    Status { text, reruns, ..Status::new(kind, attempt::end(&report)).labelled(result.word()) }
}

/// Returns a failure if the test itself is at fault. Everything else is an error, including a missing result.
fn kind(is_own_fault: bool) -> Kind {
    if is_own_fault { Kind::Failure } else { Kind::Error }
}

pub(super) fn rerun(attempt: &Attempt) -> Rerun {
    let report = attempt.report.clone().unwrap_or_default();
    let kind = kind(matches!(report.outcome(), Outcome::Failed | Outcome::TimedOut | Outcome::Crashed));
    let status = Status::new(kind, attempt::end(&report)).labelled(report.outcome().word());
    Rerun { status, time: Duration::from_micros(report.wall_us), output: output(&report) }
}

/// Returns the part of the output that was kept.
pub(super) fn output(report: &AttemptReport) -> String {
    let kept = report.output_head.len() + report.output_tail.len();
    let left_out = usize::try_from(report.output_bytes).unwrap_or(usize::MAX).saturating_sub(kept);
    let mut text = String::from_utf8_lossy(&report.output_head).into_owned();
    if left_out > 0 && kept > 0 {
        text.push_str(&format!("\n[{left_out} bytes left out]\n"));
    }
    text.push_str(&String::from_utf8_lossy(&report.output_tail));
    text
}
