//! How pytest ended on the workers. That is not part of the stored verdict, but a coverage limit or a plugin can fail a
//! run there whose tests all passed.

use muster_proto::layout::SESSION_END_INDEX;
use muster_proto::session_end::{
    BUNDLE_VARIABLE, CAN_FAIL_VARIABLE, FORGIVEN, REWRITES_VARIABLE, SessionEnd, TEARDOWN_FAILED,
};
use muster_proto::v1::{CancelReason, JoinedEnd, OutputRequest, RunSummary, Verdict};
use serde::Serialize;
use utoipa::ToSchema;

use crate::sanitise::{self, Colours};

/// Maximum size of the output that is shown, from its end.
const PRINTED_BYTES_MAX: usize = 16 << 10;

/// Reason for a failed end, for people. pytest would have put this error down to its last test.
pub const LATE_TEARDOWN: &str = "the teardown of a fixture failed after its last test";

/// An end of pytest that is not known to be good.
#[derive(Serialize, ToSchema)]
pub struct BadEnd {
    /// True if it fails the run; false if it is unknown.
    pub failed: bool,
    /// A sentence for people.
    pub text: String,
    /// The last lines that pytest printed.
    pub printed: String,
}

/// Returns true if the run has ended and the end of its framework counts.
pub fn matter_for(run: &RunSummary) -> bool {
    run.options.as_ref().is_some_and(|options| options.framework == "pytest")
        && run.verdict() != Verdict::Unspecified
        && count_for(run)
}

/// Returns true if the end of a framework counts for this run. It means nothing if the run was stopped from outside.
pub fn count_for(run: &RunSummary) -> bool {
    matches!(run.cancel_reason(), CancelReason::Unspecified | CancelReason::MaxFail | CancelReason::Framework)
}

/// Returns true if the workers keep their reports for a join. Only those who may see the run's environment can tell.
pub fn can_be_joined(run: &RunSummary) -> bool {
    has_variable(run, BUNDLE_VARIABLE)
}

/// Returns true if the run has a limit of coverage, or the like. As above, not everyone can tell.
pub fn can_fail(run: &RunSummary) -> bool {
    has_variable(run, CAN_FAIL_VARIABLE)
}

/// Returns true if the run writes expected results anew. As above, not everyone can tell.
pub fn rewrites(run: &RunSummary) -> bool {
    has_variable(run, REWRITES_VARIABLE)
}

fn has_variable(run: &RunSummary, name: &str) -> bool {
    let runner = run.options.as_ref().and_then(|options| options.runner.as_ref());
    runner.is_some_and(|runner| runner.env.iter().any(|variable| variable.key == name))
}

/// Makes failed ends unknown if they were not joined, because each of several workers checks a limit against its own tests.
pub fn doubt_unjoined(run: &RunSummary, workers: usize, ends: &mut [BadEnd]) {
    for end in ends.iter_mut().filter(|end| end.failed && workers > 1 && can_be_joined(run)) {
        end.failed = false;
        end.text.push_str(" It saw only that worker's tests: the reports of the workers were not joined.");
    }
}

/// Returns the request for a worker's record. An older coordinator replies that this task does not exist.
pub fn request(run_id: &str, worker: &str) -> OutputRequest {
    OutputRequest { run_id: run_id.into(), index: SESSION_END_INDEX, end_on: worker.into(), ..Default::default() }
}

impl BadEnd {
    /// Returns true if the reason is [`LATE_TEARDOWN`].
    pub fn is_late_teardown(&self) -> bool {
        self.text.contains(LATE_TEARDOWN)
    }

    /// Judges the end with the reports of all workers. Returns `None` for a good end.
    pub fn of_joined(end: &JoinedEnd) -> Option<Self> {
        (!end.failure.is_empty()).then(|| Self {
            failed: true,
            text: match end.failure.ends_with(LATE_TEARDOWN) {
                true => format!("In pytest, {LATE_TEARDOWN}."),
                false => "pytest failed after its last test, with the reports of all workers.".to_owned(),
            },
            printed: plain(&end.printed),
        })
    }

    /// Judges a worker's record, if it could be read. Returns `None` for a good end.
    pub fn of(worker: &str, record: Option<&[u8]>) -> Option<Self> {
        let (worker, end) = (sanitise::line(worker), record.and_then(SessionEnd::read));
        let Some(end) = end.filter(|end| end.signal == 0 && end.exit_code >= 0) else {
            let text =
                format!("It is not known how pytest ended on {worker}, so limits such as coverage are unchecked.");
            return Some(Self { failed: false, text, printed: String::new() });
        };
        let last = &end.printed[end.printed.len().saturating_sub(PRINTED_BYTES_MAX)..];
        (![0, FORGIVEN].contains(&end.exit_code)).then(|| Self {
            failed: true,
            text: match end.exit_code {
                TEARDOWN_FAILED => format!("On {worker}, {LATE_TEARDOWN}."),
                code => format!("pytest failed on {worker} after its last test, with exit code {code}."),
            },
            printed: plain(last),
        })
    }
}

fn plain(printed: &[u8]) -> String {
    sanitise::lines(printed, Colours::Drop).map(|line| line + "\n").collect()
}
