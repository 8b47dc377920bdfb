//! Results in the format of `go test -json`. A test ends as its task has; its subtests are read from its output.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_frameworks::parse::{CaseOutcome, Event, Format, GoNote, Reader};
use muster_proto::v1::{AttemptReport, TaskResult, TaskRow};
use serde::Serialize;

use super::attempt;

/// Name of the package that fails if the run does so for another reason than a test.
const RUN_PACKAGE: &str = "muster";

#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Line<'a> {
    time: &'a str,
    action: &'a str,
    package: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    test: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    output: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    elapsed: Option<f64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    key: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    value: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    path: &'a str,
}

#[derive(Default)]
struct Package {
    path: String,
    /// Start of its first test and end of its last one.
    span: Option<(SystemTime, SystemTime)>,
    has_failed: bool,
    /// False if all its tests were cancelled.
    has_run: bool,
}

/// Takes the tasks package by package.
pub(crate) struct GoJson<W> {
    out: W,
    time: SystemTime,
    package: Package,
    /// Name of the current test; empty if the task is a whole package.
    test: String,
    reader: Box<dyn Reader>,
    /// Subtests that have begun and not ended.
    open: BTreeSet<String>,
    has_failure: bool,
}

impl<W: Write> GoJson<W> {
    pub(crate) fn new(out: W) -> Self {
        let (time, package, reader) = (SystemTime::now(), Package::default(), Format::GoText.reader());
        Self { out, time, package, test: String::new(), reader, open: BTreeSet::new(), has_failure: false }
    }

    pub(crate) fn begin_task(&mut self, package: &str, test: &str, report: Option<&AttemptReport>) -> io::Result<()> {
        let is_new = package != self.package.path;
        if is_new {
            self.end_package()?;
            self.package = Package { path: package.to_owned(), ..Package::default() };
        }
        if let Some(report) = report.filter(|report| report.started_wall_ms > 0) {
            self.time = UNIX_EPOCH + Duration::from_millis(report.started_wall_ms);
            let end = self.time + Duration::from_micros(report.wall_us);
            let (first, last) = self.package.span.unwrap_or((self.time, end));
            self.package.span = Some((first.min(self.time), last.max(end)));
        }
        if is_new {
            self.act("start", "", None)?;
        }
        (self.test, self.reader) = (test.to_owned(), Format::GoText.reader());
        if test.is_empty() { Ok(()) } else { self.act("run", test, None) }
    }

    /// Adds output of the current task, cut at any position.
    pub(crate) fn add_output(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut events = Vec::new();
        self.reader.read(bytes, &mut events);
        events.into_iter().try_for_each(|event| self.event(event))
    }

    pub(crate) fn end_task(&mut self, row: &TaskRow, report: Option<&AttemptReport>) -> io::Result<()> {
        let mut events = Vec::new();
        self.reader.end(&mut events);
        events.into_iter().try_for_each(|event| self.event(event))?;
        let (test, action) = (std::mem::take(&mut self.test), action_of(row));
        let wall_us = report.map_or(0, |report| report.wall_us);
        self.time += Duration::from_micros(wall_us);
        // In this order, a subtest ends before its parent.
        while let Some(subtest) = self.open.pop_last() {
            self.act(action, &subtest, Some(0))?;
        }
        if let Some(remark) = remark(row, report) {
            self.print(&test, &format!("muster: {remark}\n"))?;
        }
        self.package.has_failed |= action == "fail";
        self.package.has_run |= row.result() != TaskResult::Cancelled;
        if test.is_empty() { Ok(()) } else { self.act(action, &test, Some(wall_us)) }
    }

    /// Adds a line of the current package.
    pub(crate) fn add_line(&mut self, line: &str) -> io::Result<()> {
        self.print("", &format!("{line}\n"))
    }

    /// Ends the stream. Behind a pipe the exit code is often lost, so a red run always has a failed package.
    pub(crate) fn finish(mut self, exit_code: u8, troubles: &[&str]) -> io::Result<()> {
        self.end_package()?;
        if !troubles.is_empty() || (exit_code != 0 && !self.has_failure) {
            self.package = Package { path: RUN_PACKAGE.to_owned(), span: None, has_failed: true, has_run: true };
            self.act("start", "", None)?;
            troubles.iter().try_for_each(|line| self.add_line(line))?;
            self.add_line(&format!("the run has ended with exit code {exit_code}"))?;
            self.end_package()?;
        }
        self.out.flush()
    }

    fn event(&mut self, event: Event) -> io::Result<()> {
        match event {
            Event::Started { id } if self.is_subtest(&id) && self.open.insert(id.clone()) => self.act("run", &id, None),
            Event::Ended(end) if self.open.remove(&end.id) => {
                let action = match end.outcome {
                    CaseOutcome::Passed => "pass",
                    CaseOutcome::Failed => "fail",
                    CaseOutcome::Skipped => "skip",
                };
                self.act(action, &end.id, end.wall_us)
            }
            Event::Output { id, bytes } => {
                let test = id.filter(|id| self.open.contains(id)).unwrap_or_else(|| self.test.clone());
                GoNote::of(&bytes, &test).map_or(Ok(()), |note| self.note(&test, note))?;
                self.print(&test, &String::from_utf8_lossy(&bytes))
            }
            _ => Ok(()),
        }
    }

    /// Returns false for other names: a test may print the output of another test program.
    fn is_subtest(&self, id: &str) -> bool {
        self.test.is_empty() || id.strip_prefix(&self.test).is_some_and(|rest| rest.starts_with('/'))
    }

    fn end_package(&mut self) -> io::Result<()> {
        let Package { path, span, has_failed, has_run } = &self.package;
        if path.is_empty() {
            return Ok(());
        }
        if !has_run {
            return self.act("skip", "", Some(0));
        }
        let took = span.and_then(|(first, last)| last.duration_since(first).ok()).unwrap_or_default();
        let (word, action) = if *has_failed { ("FAIL", "fail") } else { ("ok  ", "pass") };
        self.has_failure |= has_failed;
        self.add_line(&format!("{word}\t{path}\t{:.3}s", took.as_secs_f64()))?;
        self.act(action, "", u64::try_from(took.as_micros()).ok())
    }

    fn act(&mut self, action: &str, test: &str, elapsed_us: Option<u64>) -> io::Result<()> {
        let elapsed = elapsed_us.map(|us| (us / 1_000) as f64 / 1e3);
        self.write(Line { action, test, elapsed, ..Line::default() })
    }

    fn note(&mut self, test: &str, note: GoNote<'_>) -> io::Result<()> {
        self.write(match note {
            GoNote::Attribute { key, value } => Line { action: "attr", test, key, value, ..Line::default() },
            GoNote::Artifacts(path) => Line { action: "artifacts", test, path, ..Line::default() },
        })
    }

    fn print(&mut self, test: &str, output: &str) -> io::Result<()> {
        self.write(Line { action: "output", test, output, ..Line::default() })
    }

    fn write(&mut self, line: Line<'_>) -> io::Result<()> {
        let time = humantime::format_rfc3339_micros(self.time).to_string();
        serde_json::to_writer(&mut self.out, &Line { time: &time, package: &self.package.path, ..line })?;
        self.out.write_all(b"\n")
    }
}

/// Returns true for a failure that does not fail the run. Readers of the stream must not count it either.
pub(crate) fn is_excused(row: &TaskRow) -> bool {
    row.quarantined && row.result().is_failure()
}

fn action_of(row: &TaskRow) -> &'static str {
    match row.result() {
        TaskResult::Passed | TaskResult::Flaky => "pass",
        TaskResult::Skipped | TaskResult::Cancelled => "skip",
        _ if is_excused(row) => "skip",
        _ => "fail",
    }
}

/// Explains a result that Go does not have.
fn remark(row: &TaskRow, report: Option<&AttemptReport>) -> Option<String> {
    let (word, why) = (row.result().word(), report.map_or_else(|| row.reason.clone(), attempt::end));
    match row.result() {
        _ if is_excused(row) => Some(format!("quarantined, {word}: {why}")),
        TaskResult::Flaky => Some(format!("flaky: passed in attempt {}", row.attempts.len())),
        TaskResult::Passed | TaskResult::Skipped | TaskResult::Failed => None,
        _ => Some(format!("{word}: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_that_has_not_run_is_skipped() {
        let mut out = Vec::new();
        let mut json = GoJson::new(&mut out);
        for (package, result) in
            [("a", TaskResult::Skipped), ("a", TaskResult::Cancelled), ("b", TaskResult::Cancelled)]
        {
            json.begin_task(package, "TestIt", None).expect("written");
            json.end_task(&TaskRow { result: result.into(), ..TaskRow::default() }, None).expect("written");
        }
        json.finish(0, &[]).expect("written");
        let out = String::from_utf8(out).expect("JSON");
        assert!(
            out.contains(r#""pass","Package":"a","Elapsed""#) && out.contains(r#""skip","Package":"b","Elapsed""#),
            "{out}"
        );
    }
}
