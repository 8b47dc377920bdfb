//! OpenTelemetry traces of runs. They are off unless the user names a collector.

mod exporter;
mod spans;

use muster_core::trace::{TRACE_VARIABLE, TRACEPARENT, Trace};
use muster_proto::v1::{EnvVar, ListTasksRequest, RunOptions, Verdict};
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::TraceContextExt;
use opentelemetry_sdk::propagation::TraceContextPropagator;

use self::exporter::{Exporter, setting};
use crate::exit_code::Failure;
use crate::host::{ProjectDir, Reader};
use crate::out;

fn is_on() -> bool {
    let is = |name, word| std::env::var(name).is_ok_and(|value| value.trim().eq_ignore_ascii_case(word));
    setting("ENDPOINT").is_some() && !is("OTEL_SDK_DISABLED", "true") && !is("OTEL_TRACES_EXPORTER", "none")
}

/// Gives a new run its trace, below this process's own `TRACEPARENT`. A rerun loses the trace of the earlier run.
pub(crate) fn begin(options: &mut RunOptions) {
    if is_on() || Trace::of(&options.env).is_some() {
        options.env.retain(|variable| variable.key != TRACE_VARIABLE && variable.key != TRACEPARENT);
    }
    if !is_on() {
        return;
    }
    let carrier =
        std::collections::HashMap::from([("traceparent".into(), std::env::var(TRACEPARENT).unwrap_or_default())]);
    let parent = TraceContextPropagator::new().extract(&carrier).span().span_context().clone();
    let id = if parent.is_valid() { u128::from_be_bytes(parent.trace_id().to_bytes()) } else { rand::random() };
    let trace = Trace { id, run_span: rand::random(), parent_span: u64::from_be_bytes(parent.span_id().to_bytes()) };
    let variables = [(TRACE_VARIABLE, trace.to_string()), (TRACEPARENT, trace.traceparent(trace.run_span))];
    options.env.extend(variables.map(|(key, value)| EnvVar { key: key.into(), value: value.into() }));
}

/// Sends the spans of an ended run. A collector's problem is a warning, and never changes the exit code.
pub(crate) async fn export(place: &ProjectDir, run_id: &str, verdict: Verdict) {
    if is_on()
        && let Err(failure) = Box::pin(send_all(place, run_id, verdict)).await
    {
        out::complain(&format!("the trace of this run is missing or incomplete: {failure}"));
    }
}

async fn send_all(place: &ProjectDir, run_id: &str, verdict: Verdict) -> Result<(), Failure> {
    let mut reader = Reader::open(place).await?;
    let mut run = reader.get_with_environment(run_id).await?;
    run.set_verdict(verdict);
    let Some(trace) = run.options.as_ref().and_then(|options| Trace::of(&options.env)) else { return Ok(()) };
    let exporter = Exporter::new().map_err(Failure::incomplete)?;
    let mut request = ListTasksRequest { run_id: run_id.to_owned(), ..Default::default() };
    let mut batch = vec![spans::of_run(&trace, &run)];
    loop {
        let page = reader.tasks(&request).await?;
        batch.extend(page.rows.iter().flat_map(|row| spans::of_task(&trace, &run, row)));
        exporter.send(std::mem::take(&mut batch)).await.map_err(Failure::incomplete)?;
        if page.next_index == 0 {
            return Ok(());
        }
        request.from_index = page.next_index;
    }
}
