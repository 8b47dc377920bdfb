//! Writes JSON for machines. Each line is one object with the format's version `v` and its `type`. Strings are exact.
//! Control and bidi characters in them are written as `\uXXXX`, so a line is also safe on a terminal.

use std::io::{self, Write};

use muster_proto::v1::{
    Attempt, CircuitState, Expectation, Ledger, Outcome, Quarantine, QuarantinedResults, RunSummary, TaskRow,
    TaskState, TestDetail, Verdict, WorkerRow,
};
use muster_proto::version::REPORT_FORMAT;
use serde::Serialize;
use serde_json::ser::{CompactFormatter, Formatter};
use utoipa::ToSchema;

use crate::cause::Cause;
use crate::sanitise::is_unsafe;

/// Writes one line: `v`, `type`, then the fields of `body`.
///
/// # Errors
/// Fails if `out` fails.
pub fn write_line(out: &mut impl Write, kind: &str, body: impl Serialize) -> io::Result<()> {
    #[derive(Serialize)]
    struct Line<'a, T> {
        v: u32,
        r#type: &'a str,
        #[serde(flatten)]
        body: T,
    }
    let mut line = Vec::with_capacity(256);
    let mut serializer = serde_json::Serializer::with_formatter(&mut line, VisibleFormatter(CompactFormatter));
    Line { v: REPORT_FORMAT, r#type: kind, body }.serialize(&mut serializer)?;
    line.push(b'\n');
    out.write_all(&line)
}

/// Formats compact JSON and escapes all characters that a terminal would interpret.
struct VisibleFormatter(CompactFormatter);

impl Formatter for VisibleFormatter {
    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, fragment: &str) -> io::Result<()> {
        let mut rest = fragment;
        while let Some(at) = rest.find(is_unsafe) {
            self.0.write_string_fragment(out, &rest[..at])?;
            let Some(c) = rest[at..].chars().next() else { break };
            for unit in c.encode_utf16(&mut [0; 2]) {
                write!(out, "\\u{unit:04x}")?;
            }
            rest = &rest[at + c.len_utf8()..];
        }
        self.0.write_string_fragment(out, rest)
    }
}

/// Data that was read, with a mark if it may be out of date.
#[derive(Serialize)]
pub struct ReadJson<T> {
    /// The data.
    #[serde(flatten)]
    pub body: T,
    /// Index of the last log entry that the data includes. Missing unless the data may be out of date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_as_of: Option<u64>,
}

/// A run.
#[derive(Serialize, ToSchema)]
#[schema(as = Run)]
pub struct RunJson<'a> {
    run: &'a str,
    project: &'a str,
    description: &'a str,
    framework: &'a str,
    client: &'a str,
    verdict: &'static str,
    /// Exit code of `run`; null while the run continues.
    exit_code: Option<u8>,
    cancel_reason: Option<&'static str>,
    sealed: bool,
    /// True if the client went silent before it had sent all tasks. The run was then closed with the tasks that it had.
    abandoned: bool,
    ledger: LedgerJson,
    opened_ms: u64,
    ended_ms: Option<u64>,
    attempts: u64,
    attempts_repeated: u64,
    /// Failures that were checked on another worker, and how many of them failed there too.
    suspected: u64,
    confirmed: u64,
    /// Attempts whose failure was blamed on the worker.
    reclassed: u64,
    /// Tasks that were repeated after a failure, and failures that were not repeated because there were too many.
    retried: u64,
    retries_refused: u64,
    task_time_us: u64,
}

impl<'a> From<&'a RunSummary> for RunJson<'a> {
    fn from(run: &'a RunSummary) -> Self {
        let options = run.options.as_ref();
        let ended = run.verdict() != Verdict::Unspecified;
        Self {
            run: &run.run_id,
            project: &run.project,
            description: options.map_or("", |options| &options.description),
            framework: options.map_or("", |options| &options.framework),
            client: &run.client,
            verdict: run.verdict().word(),
            exit_code: ended.then(|| run.exit_code()),
            cancel_reason: crate::json_words::cancel_reason(run.cancel_reason()),
            sealed: run.sealed,
            abandoned: run.abandoned,
            ledger: run.ledger.unwrap_or_default().into(),
            opened_ms: run.opened_wall_ms,
            ended_ms: ended.then_some(run.ended_wall_ms),
            attempts: run.attempts,
            attempts_repeated: run.attempts_repeated,
            suspected: run.suspected,
            confirmed: run.confirmed,
            reclassed: run.reclassed,
            retried: run.retried,
            retries_refused: run.retries_refused,
            task_time_us: run.task_time_us,
        }
    }
}

/// All terms of the ledger.
#[derive(Serialize, ToSchema)]
#[schema(as = Ledger)]
pub struct LedgerJson {
    selected: u64,
    passed: u64,
    flaky: u64,
    skipped: u64,
    failed: u64,
    timed_out: u64,
    crashed: u64,
    infra: u64,
    cancelled: u64,
    unaccounted: u64,
    pending: u64,
    leased: u64,
    suspect: u64,
    /// Results of quarantined tests, which the other counts include; null if no quarantined test is selected.
    quarantined: Option<QuarantinedJson>,
}

/// Results of quarantined tests.
#[derive(Serialize, ToSchema)]
#[schema(as = Quarantined)]
struct QuarantinedJson {
    selected: u64,
    passed: u64,
    flaky: u64,
    skipped: u64,
    failed: u64,
    timed_out: u64,
    crashed: u64,
    infra: u64,
    cancelled: u64,
}

impl From<QuarantinedResults> for QuarantinedJson {
    fn from(results: QuarantinedResults) -> Self {
        let QuarantinedResults { selected, passed, flaky, skipped, failed, timed_out, crashed, infra, cancelled } =
            results;
        Self { selected, passed, flaky, skipped, failed, timed_out, crashed, infra, cancelled }
    }
}

impl From<Ledger> for LedgerJson {
    fn from(ledger: Ledger) -> Self {
        Self {
            selected: ledger.selected,
            passed: ledger.passed,
            flaky: ledger.flaky,
            skipped: ledger.skipped,
            failed: ledger.failed,
            timed_out: ledger.timed_out,
            crashed: ledger.crashed,
            infra: ledger.infra,
            cancelled: ledger.cancelled,
            unaccounted: ledger.unaccounted(),
            pending: ledger.pending,
            leased: ledger.leased,
            suspect: ledger.suspect,
            quarantined: ledger.quarantined.map(QuarantinedJson::from),
        }
    }
}

/// A task with its attempts.
#[derive(Serialize, ToSchema)]
#[schema(as = Task)]
pub struct TaskJson<'a> {
    run: &'a str,
    index: u32,
    name: &'a str,
    state: &'static str,
    /// Null while the task has no result.
    result: Option<&'static str>,
    reason: &'a str,
    /// Id of the cause, which similar failures share; null if nothing went wrong.
    cause: Option<String>,
    quarantined: bool,
    /// Owner, end date and reason of the quarantine; null if the test is not quarantined.
    quarantine: Option<QuarantineJson<'a>>,
    expected_us: u64,
    worker: &'a str,
    attempts: Vec<AttemptJson<'a>>,
}

impl<'a> TaskJson<'a> {
    /// Converts a row of the run `run`.
    pub fn new(run: &'a str, row: &'a TaskRow) -> Self {
        Self {
            run,
            index: row.index,
            name: &row.name,
            state: crate::json_words::task_state(row.state()),
            result: (row.state() == TaskState::Ended).then(|| row.result().word()),
            reason: &row.reason,
            cause: Cause::of(row).map(|cause| cause.id),
            quarantined: row.quarantined,
            quarantine: row.quarantine.as_ref().map(QuarantineJson::from),
            expected_us: row.expected_us,
            worker: &row.lease_worker,
            attempts: row.attempts.iter().map(AttemptJson::from).collect(),
        }
    }
}

/// A task with the explanation of its state.
#[derive(Serialize, ToSchema)]
#[schema(as = Why)]
pub struct WhyJson<'a> {
    /// Sentences for people, the most important first.
    pub lines: &'a [String],
    /// The task.
    #[serde(flatten)]
    pub task: TaskJson<'a>,
}

/// Quarantine of a test, because of which its failures do not make the verdict failed.
#[derive(Serialize, ToSchema)]
#[schema(as = Quarantine)]
struct QuarantineJson<'a> {
    owner: &'a str,
    until: &'a str,
    reason: &'a str,
}

impl<'a> From<&'a Quarantine> for QuarantineJson<'a> {
    fn from(Quarantine { owner, until, reason }: &'a Quarantine) -> Self {
        Self { owner, until, reason }
    }
}

/// An attempt that has ended.
#[derive(Serialize, ToSchema)]
#[schema(as = Attempt)]
pub struct AttemptJson<'a> {
    attempt: u32,
    worker: &'a str,
    outcome: &'static str,
    /// Outcome that the worker reported, if the failure was blamed on the worker; null otherwise.
    reclassed_from: Option<&'static str>,
    exit_code: Option<i32>,
    signal: Option<u32>,
    message: String,
    started_ms: u64,
    wall_us: u64,
    user_us: u64,
    sys_us: u64,
    memory_peak_kib: u64,
    output_bytes: u64,
    output_lost: bool,
    /// Beginning and end of the output, kept only if the attempt did not pass. Bytes that are not UTF-8 are replaced.
    output_head: String,
    output_tail: String,
    metrics: Vec<MetricJson>,
    /// Null if no framework ran the attempt.
    detail: Option<DetailJson>,
}

/// Details of an attempt from its test framework.
#[derive(Serialize, ToSchema)]
#[schema(as = Detail)]
struct DetailJson {
    /// Phase in which the test did not pass: `setup`, `call`, `teardown`. Null if it passed.
    phase: Option<String>,
    file: Option<String>,
    line: Option<u32>,
    /// `xfailed`, `xpassed`, or null.
    expectation: Option<&'static str>,
    /// Properties that the test itself set, in their order.
    properties: Vec<(String, String)>,
}

impl From<&TestDetail> for DetailJson {
    fn from(detail: &TestDetail) -> Self {
        let text = |text: &String| (!text.is_empty()).then(|| text.clone());
        Self {
            phase: text(&detail.phase),
            file: text(&detail.file),
            line: (detail.line > 0).then_some(detail.line),
            expectation: match detail.expectation() {
                Expectation::Unspecified => None,
                Expectation::Xfailed => Some("xfailed"),
                Expectation::Xpassed => Some("xpassed"),
            },
            properties: detail
                .properties
                .iter()
                .filter(|own| own.key != muster_proto::SHOWN_FROM)
                .map(|own| (own.key.clone(), own.value.clone()))
                .collect(),
        }
    }
}

#[derive(Serialize, ToSchema)]
#[schema(as = Metric)]
struct MetricJson {
    name: String,
    value: f64,
    unit: String,
}

impl<'a> From<&'a Attempt> for AttemptJson<'a> {
    fn from(attempt: &'a Attempt) -> Self {
        let report = attempt.report.clone().unwrap_or_default();
        let metrics = report.metrics.iter().map(|metric| MetricJson {
            name: metric.name.clone(),
            value: metric.value,
            unit: metric.unit.clone(),
        });
        Self {
            attempt: attempt.number,
            worker: &attempt.worker,
            outcome: report.outcome().word(),
            reclassed_from: (attempt.reclassed_from() != Outcome::Unspecified).then(|| attempt.reclassed_from().word()),
            exit_code: (report.exit_code >= 0).then_some(report.exit_code),
            signal: (report.signal > 0).then_some(report.signal),
            message: report.message.clone(),
            started_ms: report.started_wall_ms,
            wall_us: report.wall_us,
            user_us: report.user_us,
            sys_us: report.sys_us,
            memory_peak_kib: report.memory_peak_kib,
            output_bytes: report.output_bytes,
            output_lost: report.output_lost,
            output_head: String::from_utf8_lossy(&report.output_head).into_owned(),
            output_tail: String::from_utf8_lossy(&report.output_tail).into_owned(),
            metrics: metrics.collect(),
            detail: report.detail.as_ref().map(DetailJson::from),
        }
    }
}

/// A worker.
#[derive(Serialize, ToSchema)]
#[schema(as = Worker)]
pub struct WorkerJson<'a> {
    name: &'a str,
    session: u64,
    slots: u32,
    leased: u32,
    /// True if the worker has no open stream. Only the leader knows this.
    away: bool,
    draining: bool,
    /// `closed`, `open`, `half_open`.
    circuit: &'static str,
    /// Reason why the circuit is not closed.
    circuit_reason: &'a str,
    /// Remaining time that the circuit stays open, in milliseconds; null unless it is open.
    circuit_left_ms: Option<u64>,
    quarantined: bool,
    quarantine_reason: &'a str,
    /// Number of the worker's failures that another worker has not checked yet.
    doubted: u32,
    labels: std::collections::BTreeMap<&'a str, &'a str>,
    resources: std::collections::BTreeMap<&'a str, u64>,
}

impl<'a> From<&'a WorkerRow> for WorkerJson<'a> {
    fn from(worker: &'a WorkerRow) -> Self {
        Self {
            name: &worker.name,
            session: worker.session,
            slots: worker.slots,
            leased: worker.leased,
            away: worker.away,
            draining: worker.draining,
            circuit: crate::json_words::circuit_state(worker.circuit()),
            circuit_reason: &worker.circuit_reason,
            circuit_left_ms: (worker.circuit() == CircuitState::Open).then_some(worker.circuit_left_ms),
            quarantined: worker.quarantined,
            quarantine_reason: &worker.quarantine_reason,
            doubted: worker.doubted,
            labels: worker.labels.iter().map(|label| (label.key.as_str(), label.value.as_str())).collect(),
            resources: worker.resources.iter().map(|resource| (resource.name.as_str(), resource.amount)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Serialize)]
    struct Body<'a> {
        text: &'a str,
    }

    fn line(text: &str) -> String {
        let mut out = Vec::new();
        write_line(&mut out, "test", Body { text }).expect("memory takes everything");
        String::from_utf8(out).expect("JSON is UTF-8")
    }

    proptest! {
        #[test]
        fn json_strings_are_terminal_safe(text in "(\\PC|\\x1b|\u{9b}|\u{202e}|\u{e0041}|\n|\"|.){0,30}") {
            let line = line(&text);
            let back: serde_json::Value = serde_json::from_str(&line).expect("valid JSON");
            prop_assert_eq!(back["text"].as_str(), Some(text.as_str()));
            prop_assert!(!line.trim_end().chars().any(is_unsafe), "{:?}", line);
        }
    }

    #[test]
    fn attempt_detail_has_framework_data() {
        let mut detail = TestDetail { phase: "setup".into(), file: "t/a.py".into(), line: 3, ..Default::default() };
        detail.set_expectation(Expectation::Xpassed);
        detail.properties.push(muster_proto::v1::KeyValue { key: "k".into(), value: "v".into() });
        let json = serde_json::to_string(&DetailJson::from(&detail)).expect("it is plain data");
        let expected = r#"{"phase":"setup","file":"t/a.py","line":3,"expectation":"xpassed","properties":[["k","v"]]}"#;
        assert_eq!(json, expected);
        let json = serde_json::to_string(&DetailJson::from(&TestDetail::default())).expect("it is plain data");
        assert_eq!(json, r#"{"phase":null,"file":null,"line":null,"expectation":null,"properties":[]}"#);
    }

    #[test]
    fn json_lines_start_with_version() {
        assert_eq!(line("x"), "{\"v\":1,\"type\":\"test\",\"text\":\"x\"}\n");
    }
}
