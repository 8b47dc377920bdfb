//! Complete outputs of failed tests. The log keeps only the beginning and the end of an output, but users need all that
//! a framework prints about a failure.

use muster_client::Client;
use muster_frameworks::Framework;
use muster_proto::v1::{OutputRequest, RunSummary, TaskRow};

use super::programs::Invocation;
use crate::exit_code::Failure;
use crate::host::Reader;
use crate::limits::{FAILURE_OUTPUT_BYTES_MAX, PASSED_OUTPUT_BYTES_MAX};
use crate::report::attempt;

/// Property in which a runner reports code coverage.
const COVERAGE: &str = "coverage";

/// Returns true if the tasks of a run are tests of a framework.
pub(super) fn is_framework(run: &RunSummary) -> bool {
    run.options.as_ref().is_some_and(|options| options.framework != Framework::Command.name())
}

/// Selects the output that is shown with the results.
#[derive(Clone, Copy, Default)]
pub(super) struct Shown {
    /// Whether to show the complete output of failed tests. This applies to tests of a framework.
    pub(super) whole: bool,
    /// Whether to show the output of passing tests.
    pub(super) passed: bool,
    /// The code coverage that the tests of a program reach.
    pub(super) coverage: bool,
}

impl Shown {
    pub(super) fn of(run: &RunSummary) -> Self {
        let runner = run.options.as_ref().and_then(|options| options.runner.as_ref());
        let asked = runner.and_then(Invocation::of);
        let passed = asked.as_ref().is_some_and(Invocation::is_verbose);
        Self { whole: is_framework(run), passed, coverage: asked.is_some_and(|asked| asked.says_coverage()) }
    }

    /// Returns true if this test did not fail, and has output to show.
    pub(super) fn includes(self, row: &TaskRow) -> bool {
        bytes_of_passed(row) > 0 && (self.passed || shown_from(row).is_some())
    }

    /// Returns the request for the output that is shown with this result, unless the row has all of it.
    pub(super) fn wanted(self, run_id: &str, row: &TaskRow) -> Option<OutputRequest> {
        if self.includes(row) {
            return wanted_of_passed(run_id, row, PASSED_OUTPUT_BYTES_MAX);
        }
        wanted(run_id, row).filter(|_| self.whole)
    }
}

fn property<'a>(row: &'a TaskRow, key: &str) -> Option<&'a str> {
    let detail = row.attempts.last()?.report.as_ref()?.detail.as_ref()?;
    Some(&detail.properties.iter().find(|property| property.key == key)?.value)
}

/// Returns the offset from which the framework would have printed the output of this test, if its runner says so.
pub(super) fn shown_from(row: &TaskRow) -> Option<usize> {
    property(row, muster_proto::SHOWN_FROM)?.parse().ok()
}

/// Returns the code coverage of a program's tests, which the last of these tests reports.
pub(super) fn covered(row: &TaskRow) -> Option<&str> {
    property(row, COVERAGE)
}

/// Returns the same as a line for people.
pub(super) fn coverage(row: &TaskRow) -> Option<String> {
    let program = row.name.split(' ').next().unwrap_or_default();
    Some(format!("coverage: {} · {program}", covered(row)?))
}

/// Returns the output size, in bytes, of a test that did not fail.
pub(super) fn bytes_of_passed(row: &TaskRow) -> u64 {
    let last = row.attempts.last().filter(|_| !attempt::is_shown(row.result()));
    last.and_then(|last| last.report.as_ref()).map_or(0, |report| report.output_bytes)
}

/// Returns the request for the output of a test that did not fail. Returns `None` if there is no output, or more than
/// `bytes_max`.
fn wanted_of_passed(run_id: &str, row: &TaskRow, bytes_max: u64) -> Option<OutputRequest> {
    let last = row.attempts.last().filter(|_| (1..=bytes_max).contains(&bytes_of_passed(row)))?;
    last.report.as_ref().filter(|report| !report.output_lost)?;
    let (run_id, index, attempt) = (run_id.to_owned(), row.index, last.number);
    Some(OutputRequest { run_id, index, attempt, ..Default::default() })
}

/// Returns the request for the complete output of a failure. Returns `None` if the row holds all of it, or if it is too
/// large.
pub(super) fn wanted(run_id: &str, row: &TaskRow) -> Option<OutputRequest> {
    if !attempt::is_shown(row.result()) {
        return None;
    }
    let (last, _) = attempt::bad_attempts(row)?;
    let report = last.report.as_ref()?;
    let kept = (report.output_head.len() + report.output_tail.len()) as u64;
    let is_cut = report.output_bytes > kept && report.output_bytes <= FAILURE_OUTPUT_BYTES_MAX && !report.output_lost;
    is_cut.then(|| OutputRequest {
        run_id: run_id.to_owned(),
        index: row.index,
        attempt: last.number,
        ..Default::default()
    })
}

/// Returns the request for the complete output of a test, even if the test passed. Returns `None` if it printed
/// nothing, or too much.
pub(super) fn printed(run_id: &str, row: &TaskRow) -> Option<OutputRequest> {
    wanted_of_passed(run_id, row, FAILURE_OUTPUT_BYTES_MAX).or_else(|| wanted(run_id, row))
}

/// Reads the output from a coordinator. If that fails, the caller shows the beginning and the end, and how to read the
/// rest.
pub(super) async fn ask(client: &Client, wanted: OutputRequest) -> Option<Vec<u8>> {
    let read = async {
        let mut bytes = Vec::new();
        client.output(wanted).await?.read_to_end(&mut bytes).await?;
        Ok::<_, muster_client::ClientError>(bytes)
    };
    read.await.inspect_err(|error| tracing::debug!(%error, "cannot read the complete output")).ok()
}

/// Same as [`ask`], but reads from the source that `reader` has now. Several of these can run at once.
pub(super) async fn read_once(reader: &Reader, wanted: OutputRequest) -> Option<Vec<u8>> {
    reader.output_once(wanted).await.inspect_err(|error| tracing::debug!(%error, "cannot read an output")).ok()
}

/// Same as [`read_once`], but tries again, and looks for another source.
pub(super) async fn read(reader: &mut Reader, wanted: OutputRequest) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut sink = |more: &[u8]| {
        bytes.extend_from_slice(more);
        Ok::<_, Failure>(())
    };
    let read = reader.output(wanted, &mut sink).await;
    read.inspect_err(|error| tracing::debug!(%error, "cannot read the complete output")).ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskResult;

    use super::*;
    use crate::report::human::tests::{failed_row, row_with};

    #[test]
    fn only_cut_failure_output_is_fetched() {
        let with = |bytes: u64| {
            let mut row = failed_row(7, "t", -1, b"part");
            row.attempts[0].report.as_mut().expect("made with one").output_bytes = bytes;
            wanted("r", &row).map(|request| (request.index, request.attempt))
        };
        assert_eq!((with(4), with(5)), (None, Some((7, 1))));
        assert_eq!((with(FAILURE_OUTPUT_BYTES_MAX).is_some(), with(FAILURE_OUTPUT_BYTES_MAX + 1)), (true, None));
        assert_eq!(wanted("r", &row_with(1, "t", TaskResult::Passed, &[(1, 0)])), None);
    }

    #[test]
    fn passing_output_request_is_limited() {
        let mut row = failed_row(7, "t", 0, b"part");
        row.set_result(TaskResult::Passed);
        row.attempts[0].report.as_mut().expect("made with one").output_bytes = 100;
        assert_eq!(bytes_of_passed(&row), 100);
        assert_eq!([99, 100].map(|most| wanted_of_passed("r", &row, most).is_some()), [false, true]);
        row.set_result(TaskResult::Failed);
        assert_eq!((bytes_of_passed(&row), wanted_of_passed("r", &row, 100)), (0, None));
    }
}
