//! Finds the cause of one failure. The cause depends on the task's row alone, so every report forms the same groups.

use std::sync::LazyLock;

use muster_proto::v1::{AttemptReport, Outcome, TaskRow};
use regex::Regex;

use crate::attempt;
use crate::crash::Crash;
use crate::limits::CAUSE_TITLE_CHARS_MAX;
use crate::pattern::pattern;
use crate::sanitise::{self, Colours};

/// Text that differs between executions of the same failure: addresses, temporary directories, ids, times.
static NOISE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?-u)at 0x[0-9a-f]{6,}|0x[0-9a-f]{10,}|/pytest-\d+/(popen-gw\d+/)?[\w.-]+|/\.?tmp\.?\w{6,}",
        r"|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d\d:\d\d:\d\d([.,]\d+)?|\d+\.\d+ ?m?s\b",
    ))
});
/// First line of an error of rustc, gcc, clang, tsc or the Go compiler.
static COMPILER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?m)^(error\[E[0-9]+\]: .*(\n +--> .*)?|[^ \n]+:[0-9]+(:[0-9]+)?: (fatal )?error: .*",
        r"|[^ \n]+\([0-9,]+\): error TS.*|[^ \n]+\.go:[0-9]+:[0-9]+: .*)",
    ))
});
static FIXTURE: LazyLock<Regex> = LazyLock::new(|| pattern(r"@[a-z_.]*fixture.*\n +(?:async )?def ([^(\n]+)\("));
/// The exception that led to another one, in a traceback of pytest.
static CHAIN: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?m)^E +(.+)\n(?:E.*\n)*\n(?:.+\n\n)?(?:The above exception was|During handling of the above)")
});
/// A line of an exception in a traceback of pytest, or of one within a group.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?m)^E {3}.*|^ {4,}\| [A-Za-z0-9_.]+: .*"));
/// Test names, backtraces and notes about backtraces in the output of Go and Rust.
static HARNESS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?m)^ *(--- [A-Z]{4}:|=== [A-Z]+) .*\n|^thread '.*'( \([0-9]+\))? panicked",
        r"|^stack backtrace:\n( +.*\n)*|^note: .*RUST_BACKTRACE.*\n",
    ))
});

/// The part of a failure that other failures can share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Equal for failures of the same cause. It begins with a letter, so no spreadsheet takes it for a number.
    pub id: String,
    /// The exception, signal or error, in one line.
    pub title: String,
    /// `FILE:LINE`, if it is the same for all failures of this cause.
    pub place: Option<String>,
    /// Name of the pytest fixture that failed.
    pub fixture: Option<String>,
    /// Exceptions that led to the one in the title, oldest first.
    pub chain: Vec<String>,
}

impl Cause {
    /// Returns the cause of a task that failed, was flaky or could not be run; `None` for all other tasks.
    pub fn of(row: &TaskRow) -> Option<Self> {
        if !attempt::is_shown(row.result()) {
            return None;
        }
        let (mut cause, evidence) = match failed_report(row) {
            Some(report) => Self::of_report(&row.name, report),
            None => (Self::titled(sanitise::line(&row.reason).into_owned()), row.reason.clone()),
        };
        // A failure that counts must never hide behind a flaky or quarantined one.
        let key = format!("{} {} {}", row.result().word(), row.quarantined, NOISE.replace_all(&evidence, ""));
        cause.id = format!("c{:012x}", xxhash_rust::xxh3::xxh3_64(key.as_bytes()) >> 16);
        if let Some((end, _)) = cause.title.char_indices().nth(CAUSE_TITLE_CHARS_MAX) {
            cause.title.replace_range(end.., "…");
        }
        Some(cause)
    }

    fn titled(title: String) -> Self {
        Self { id: String::new(), title, place: None, fixture: None, chain: Vec::new() }
    }

    /// Returns the cause without its id, and the text that must be equal within a group.
    fn of_report(name: &str, report: &AttemptReport) -> (Self, String) {
        let by_title = |title: String| (Self::titled(title.clone()), title);
        let (end, output) = (attempt::end(report), output(report));
        if report.outcome() == Outcome::Crashed && report.signal != 0 {
            let Crash { title, place, evidence } = Crash::of(name, report, &output);
            return (Self { place, ..Self::titled(title) }, evidence);
        }
        let end = end.strip_prefix("failed: ").unwrap_or(&end).to_owned();
        // pytest gives the place of the test that asked for the missing fixture.
        if report.outcome() == Outcome::Lost || end.starts_with("error at setup: fixture '") {
            return by_title(end);
        }
        if !report.message.is_empty() && report.detail.as_ref().is_some_and(|detail| detail.line > 0) {
            let fixture = FIXTURE.captures(&output).filter(|_| attempt::is_error(report));
            let cause = Self {
                place: attempt::place(report),
                fixture: fixture.map(|found| found[1].to_owned()),
                chain: CHAIN.captures_iter(&output).map(|found| found[1].to_owned()).collect(),
                ..Self::titled(end)
            };
            let parts = [&cause.title].into_iter().chain(&cause.place).chain(&cause.fixture).chain(&cause.chain);
            let details = Some(details(report, &output)).filter(|details| !details.is_empty());
            let evidence = parts.chain(&details).map(String::as_str).collect::<Vec<_>>().join("\n");
            return (cause, evidence);
        }
        if let Some(error) = COMPILER.find(&output).filter(|_| report.outcome() == Outcome::Failed) {
            return by_title(error.as_str().split_whitespace().collect::<Vec<_>>().join(" "));
        }
        // Nothing says which line matters, so all of them must be equal.
        let evidence = format!("{end}\n{}", output.replace(name, ""));
        let mut lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
        // A runner may have chosen a better line, such as the error above a usage text.
        let has_quote = lines.clone().any(|line| end.strip_suffix(line).is_some_and(|head| head.ends_with(": ")));
        let last = lines.next_back().filter(|line| !has_quote && !end.contains(line));
        (Self::titled(last.map_or_else(|| end.clone(), |last| format!("{end}: {last}"))), evidence)
    }
}

/// Returns the part of an output that tells failures with the same message and place apart.
fn details(report: &AttemptReport, output: &str) -> String {
    let file = report.detail.as_ref().map_or("", |detail| &detail.file);
    if file.ends_with(".go") || file.ends_with(".rs") {
        // The reason may be in any line: a printed diff, a data race, an earlier error or panic.
        return HARNESS.replace_all(output, "").trim().to_owned();
    }
    let (failure, printed) =
        output.split_once("- Captured ").map_or((output, None), |(own, printed)| (own, Some(printed)));
    let has_traceback = EXCEPTION.is_match(output) || failure.contains("Traceback (most recent call last)");
    // A plugin's own report has the place of the test, and often a fixed message.
    let is_own_report = !has_traceback && (file.ends_with(".py") || file.ends_with(".ipynb"));
    // pytest's heading has the name of the test.
    let own_report = failure.lines().filter(|line| is_own_report && !line.contains("_ ERROR at "));
    // Only its output says why a program has failed. But a fixture prints that for its first test alone.
    let ran_program = report.message.contains("CalledProcessError") && !attempt::is_error(report);
    let exceptions = EXCEPTION.find_iter(output).map(|line| line.as_str());
    exceptions.chain(own_report).chain(printed.filter(|_| ran_program)).collect::<Vec<_>>().join("\n")
}

/// Returns true if the id of the task's cause begins with `id`.
pub fn has_cause(row: &TaskRow, id: &str) -> bool {
    Cause::of(row).is_some_and(|cause| cause.id.starts_with(id))
}

/// Returns the report of the last unsuccessful attempt.
pub(crate) fn failed_report(row: &TaskRow) -> Option<&AttemptReport> {
    row.attempts.iter().rfind(|attempt| attempt::is_bad(attempt))?.report.as_ref()
}

/// Returns the beginning and the end of an attempt's output, without colours and safe to show.
pub(crate) fn output(report: &AttemptReport) -> String {
    let (head, tail) = (&report.output_head[..], &report.output_tail[..]);
    let behind_head = (report.output_bytes as usize).saturating_sub(head.len());
    let bytes = match tail.len().checked_sub(behind_head) {
        Some(twice) => [head, &tail[twice..]].concat(),
        None => [head, "\n[…]\n".as_bytes(), tail].concat(),
    };
    sanitise::lines(&bytes, Colours::Drop).map(|line| line + "\n").collect()
}
