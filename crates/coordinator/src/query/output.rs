//! Finds the output of an attempt, and describes what to expect in its file.

use std::path::PathBuf;

use muster_core::{State, view};
use muster_proto::changes::{CONTENTS_ATTEMPT, LIST_ATTEMPT};
use muster_proto::layout::{DataDir, SESSION_END_INDEX};
use muster_proto::session_end::BUNDLE_ATTEMPT;
use muster_proto::v1::{AttemptReport, Outcome, OutputRequest, TaskRef, TaskRow};

use super::tasks::{archived_row, no_such_task};
use super::{Answer, QueryError, archived, run};

/// The output of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputFile {
    /// The file with its complete output.
    pub path: PathBuf,
    /// Description for users: "attempt 1 of task \"a\"".
    pub what: String,
    /// Task that the output belongs to.
    pub task: TaskRef,
    /// Name of the worker that ran or runs the attempt.
    pub worker: String,
    /// Number of the attempt.
    pub attempt: u32,
    /// True if the attempt still holds its lease. The file may grow, or may not exist yet.
    pub live: bool,
    /// Number of bytes written, once the attempt has ended and its report contains the number.
    pub bytes: Option<u64>,
    /// True if the attempt ended without having been started. Then there is no output.
    pub never_started: bool,
    /// True if the report says that the complete output could not be kept.
    pub incomplete: bool,
}

impl OutputFile {
    /// Returns the error for a file that is missing although it should exist.
    pub fn lost(&self) -> QueryError {
        QueryError::Lost(format!("output lost: {} has no file {}", self.what, self.path.display()))
    }

    /// Returns true if the attempt has ended and printed nothing. Then the file may be missing.
    pub fn is_empty(&self) -> bool {
        self.bytes == Some(0) && !self.incomplete
    }

    /// Returns the error for an output that the worker does not have.
    pub fn lost_at_worker(&self, why: &str) -> QueryError {
        QueryError::Lost(format!("output lost: worker {}, which ran {}, {why}", self.worker, self.what))
    }

    /// Like [`OutputFile::cut`], for a file on the worker's machine.
    pub fn cut_at_worker(&self, found: u64) -> QueryError {
        let (what, worker) = (&self.what, &self.worker);
        match self.bytes {
            Some(bytes) if bytes > found => {
                QueryError::Lost(format!("output lost: worker {worker} holds {found} of the {bytes} bytes of {what}"))
            }
            _ => QueryError::Lost(format!("output lost: {what} may have written more than what worker {worker} kept")),
        }
    }

    /// Returns the error for a file that is shorter than the output that the report names.
    pub fn cut(&self, found: u64) -> QueryError {
        let (what, path) = (&self.what, self.path.display());
        match self.bytes {
            Some(bytes) if bytes > found => {
                QueryError::Lost(format!("output lost: {path} holds {found} of the {bytes} bytes of {what}"))
            }
            _ => QueryError::Lost(format!("output lost: {what} may have written more than what was kept in {path}")),
        }
    }
}

/// Finds the output of an attempt. Attempt 0 means the newest one.
///
/// # Errors
/// [`QueryError::NotFound`] if the run, the task or the attempt does not exist.
pub fn output_file(state: &State, data: &DataDir, request: &OutputRequest) -> Result<Answer<OutputFile>, QueryError> {
    let run = run(state, &request.run_id)?;
    let (data, request) = (data.clone(), request.clone());
    if !request.end_on.is_empty() {
        return Ok(Answer::Ready(session_end(&data, run.key(), request.end_on, request.attempt)));
    }
    let at = TaskRef::at(run.key(), request.index);
    if let Some(archived) = archived(run) {
        return Ok(Answer::archived(move |archive| {
            let row = archived_row(archive, &archived, at.index)?;
            let row = row.ok_or_else(|| no_such_task(&request.run_id, at.index))?;
            find(&data, at, &request, &row, None)
        }));
    }
    let row = view::task_row(state, run, at.index).ok_or_else(|| no_such_task(&request.run_id, at.index))?;
    let leased = run.task(at.index).filter(|task| task.lease().is_some()).map(|task| task.granted());
    find(&data, at, &request, &row, leased).map(Answer::Ready)
}

/// Returns the output file that describes the end of the run's framework on a worker. Only the reader of the file knows
/// when it is complete. Other attempts select the worker's reports, or the files that its tests have changed.
fn session_end(data: &DataDir, run: u64, worker: String, attempt: u32) -> OutputFile {
    let attempt = if matches!(attempt, BUNDLE_ATTEMPT | LIST_ATTEMPT | CONTENTS_ATTEMPT) { attempt } else { 0 };
    let task = TaskRef::at(run, SESSION_END_INDEX);
    OutputFile {
        path: data.output(task, attempt),
        what: "the end of its framework".to_owned(),
        task,
        worker,
        attempt,
        live: true,
        bytes: None,
        never_started: false,
        incomplete: false,
    }
}

fn find(
    data: &DataDir,
    at: TaskRef,
    request: &OutputRequest,
    row: &TaskRow,
    leased: Option<u32>,
) -> Result<OutputFile, QueryError> {
    let newest = leased.or_else(|| row.attempts.last().map(|attempt| attempt.number));
    let Some(newest) = newest else {
        let name = &row.name;
        return Err(QueryError::NotFound(format!("task {name:?} has no attempt yet, and so no output")));
    };
    let number = if request.attempt == 0 { newest } else { request.attempt };
    let ended = row.attempts.iter().find(|attempt| attempt.number == number);
    if ended.is_none() && leased != Some(number) {
        let name = &row.name;
        return Err(QueryError::NotFound(format!("task {name:?} has no attempt {number}; the newest is {newest}")));
    }
    let report = ended.and_then(|attempt| attempt.report.as_ref());
    let worker = ended.map_or(&row.lease_worker, |attempt| &attempt.worker);
    Ok(OutputFile {
        path: data.output(at, number),
        what: format!("attempt {number} of task {:?}", row.name),
        task: at,
        worker: worker.clone(),
        attempt: number,
        live: ended.is_none(),
        bytes: report.filter(|report| !report.output_lost).map(|report| report.output_bytes),
        never_started: report.is_some_and(never_started),
        incomplete: report.is_some_and(|report| report.output_lost),
    })
}

fn never_started(report: &AttemptReport) -> bool {
    let without_process = matches!(report.outcome(), Outcome::Returned | Outcome::Cancelled | Outcome::Env);
    without_process && report.started_wall_ms == 0 && report.output_bytes == 0
}
