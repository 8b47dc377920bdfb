//! Ids of a traced run's spans. Workers and the client that exports the spans compute the same ids without a message.

use std::fmt;

use muster_proto::v1::EnvVar;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Variable in a run's environment that holds its [`Trace`].
pub const TRACE_VARIABLE: &str = "MUSTER_TRACE";
/// Variable from which programs read their parent span.
pub const TRACEPARENT: &str = "TRACEPARENT";

/// The trace of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Id of the trace.
    pub id: u128,
    /// Id of the run's span.
    pub run_span: u64,
    /// Id of the span above the run, such as that of a CI job; 0 = none.
    pub parent_span: u64,
}

impl Trace {
    /// Returns the trace of the run with this environment, if it is traced.
    pub fn of(env: &[EnvVar]) -> Option<Self> {
        let value = &env.iter().find(|variable| variable.key == TRACE_VARIABLE)?.value;
        let mut ids = std::str::from_utf8(value).ok()?.split('-').map(|id| u128::from_str_radix(id, 16).ok());
        Some(Self { id: ids.next()??, run_span: ids.next()?? as u64, parent_span: ids.next()?? as u64 })
    }

    /// Returns the id of an attempt's span. Attempt 0 is the task itself.
    pub fn span(&self, task: u32, attempt: u32) -> u64 {
        xxh3_64_with_seed(&(u64::from(task) << 32 | u64::from(attempt)).to_le_bytes(), self.run_span).max(1)
    }

    /// Returns the W3C `traceparent` of a span.
    pub fn traceparent(&self, span: u64) -> String {
        format!("00-{:032x}-{span:016x}-01", self.id)
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}-{:016x}-{:016x}", self.id, self.run_span, self.parent_span)
    }
}
