//! The spans of a run, its tasks and their attempts, from the stored results.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_core::trace::Trace;
use muster_proto::v1::{RunSummary, TaskRow};
use muster_report::attempt;
use muster_report::cause::Cause;
use opentelemetry::trace::{SpanContext, SpanKind, Status, TraceFlags, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::trace::SpanData;

fn at(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

fn span(trace: &Trace, id: u64, parent: u64, name: String, time: Range<SystemTime>, error: Option<String>) -> SpanData {
    SpanData {
        span_context: SpanContext::new(trace.id.into(), id.into(), TraceFlags::SAMPLED, false, TraceState::NONE),
        parent_span_id: parent.into(),
        parent_span_is_remote: parent != 0 && parent == trace.parent_span,
        span_kind: SpanKind::Internal,
        name: name.into(),
        start_time: time.start,
        end_time: time.end,
        attributes: Vec::new(),
        dropped_attributes_count: 0,
        events: Default::default(),
        links: Default::default(),
        status: error.map_or(Status::Unset, Status::error),
        instrumentation_scope: InstrumentationScope::builder("muster").build(),
    }
}

pub(super) fn of_run(trace: &Trace, run: &RunSummary) -> SpanData {
    let error = (run.exit_code() != 0).then(|| format!("exit code {}", run.exit_code()));
    let attributes = vec![
        KeyValue::new("muster.run", run.run_id.clone()),
        KeyValue::new("muster.verdict", run.verdict().word()),
        KeyValue::new("test.suite.name", run.project.clone()),
    ];
    let time = at(run.opened_wall_ms)..at(run.ended_wall_ms);
    SpanData { attributes, ..span(trace, trace.run_span, trace.parent_span, "muster run".into(), time, error) }
}

/// Returns the spans of a task's attempts, and the task's own span, which covers them.
pub(super) fn of_task(trace: &Trace, run: &RunSummary, row: &TaskRow) -> Vec<SpanData> {
    let (id, mut spans) = (trace.span(row.index, 0), Vec::new());
    let mut start = at(run.ended_wall_ms);
    for attempt in row.attempts.iter().rev() {
        let Some(report) = &attempt.report else { continue };
        // A lost attempt has no times. It stands at the start of the next one.
        if report.started_wall_ms > 0 {
            start = at(report.started_wall_ms);
        }
        let (name, time) =
            (format!("attempt {}", attempt.number), start..start + Duration::from_micros(report.wall_us));
        let error = attempt::is_bad(attempt).then(|| attempt::end(report));
        let attributes = vec![
            KeyValue::new("muster.worker", attempt.worker.clone()),
            KeyValue::new("muster.outcome", report.outcome().word()),
        ];
        spans
            .push(SpanData { attributes, ..span(trace, trace.span(row.index, attempt.number), id, name, time, error) });
    }
    let (end, cause) = (spans.iter().map(|span| span.end_time).fold(start, Ord::max), Cause::of(row));
    let mut attributes =
        vec![KeyValue::new("test.case.name", row.name.clone()), KeyValue::new("muster.result", row.result().word())];
    attributes.extend(cause.as_ref().map(|cause| KeyValue::new("muster.cause", cause.id.clone())));
    let error = cause.filter(|_| !row.result().is_green()).map(|cause| cause.title);
    spans.push(SpanData { attributes, ..span(trace, id, trace.run_span, row.name.clone(), start..end, error) });
    spans
}
