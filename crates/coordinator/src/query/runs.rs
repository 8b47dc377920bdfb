//! Summaries of runs.

use muster_core::state::Run;
use muster_core::{State, view};
use muster_proto::Message;
use muster_proto::limits::PAGE_ROWS_MAX;
use muster_proto::v1::{ListRunsReply, ListRunsRequest, RunSummary};

use super::{Answer, QueryError, archived, brief, run};
use crate::archive::ArchiveError;
use crate::limits::PAGE_BYTES_MAX;
use crate::query::rows::PageBudget;

/// Returns the summary of one run, with its options and their environment. If that was lost with the run's archive,
/// the summary says so.
///
/// # Errors
/// [`QueryError::NotFound`] if the run does not exist; [`ArchiveError::Unreachable`] while its archive is so.
pub fn get_run(state: &State, run_id: &str) -> Result<Answer<RunSummary>, QueryError> {
    let run = run(state, run_id)?;
    let summary = view::run_summary(run);
    let Some(run) = archived(run).filter(|_| state.archives_environments()) else { return Ok(Answer::Ready(summary)) };
    Ok(Answer::archived(move |archive| match archive.summary(&run) {
        // The rest of the state's summary can be newer, as with a joined end.
        Ok(ended) => Ok(RunSummary { options: ended.options, ..summary }),
        Err(error @ ArchiveError::Unreachable(_)) => Err(error.into()),
        Err(error) => Ok(RunSummary { environment_lost: error.to_string(), ..brief(summary) }),
    }))
}

/// Returns summaries without environments of the runs for which `shown` returns true, newest first.
pub fn list_runs(state: &State, request: &ListRunsRequest, shown: impl Fn(&Run) -> bool) -> ListRunsReply {
    let asked = if request.limit == 0 { PAGE_ROWS_MAX } else { request.limit.min(PAGE_ROWS_MAX) };
    let mut budget = PageBudget::new(asked as usize, PAGE_BYTES_MAX);
    let mut reply = ListRunsReply::default();
    for run in state.runs().rev().filter(|run| (!request.live_only || !run.ended()) && shown(run)) {
        if budget.is_spent() {
            reply.more = true;
            break;
        }
        let summary = brief(view::run_summary(run));
        budget.take(summary.encoded_len());
        reply.runs.push(summary);
    }
    reply
}
