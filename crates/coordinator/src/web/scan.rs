//! Reads many tasks of a run, without holding the state for long.

use std::ops::ControlFlow;

use muster_core::view;
use muster_proto::v1::{ListTasksRequest, TaskRow};

use super::problem::Problem;
use crate::query::rows::fitted;
use crate::query::tasks::Filter;
use crate::query::{self, Answer, QueryError};
use crate::shared::Shared;

/// Visits the tasks that `request` selects, in index order, until `visit` breaks. Blocks.
pub(super) fn each_task(
    shared: &Shared,
    mut request: ListTasksRequest,
    mut visit: impl FnMut(TaskRow) -> ControlFlow<()>,
) -> Result<(), QueryError> {
    while let Answer::Ready(page) = shared.read(|state| query::list_tasks(state, &request))? {
        if page.rows.into_iter().try_for_each(&mut visit).is_break() || page.next_index == 0 {
            return Ok(());
        }
        request.from_index = page.next_index;
    }
    // Pages do not end where the archive's blocks end, so they would unpack most blocks twice.
    let run = shared.read(|state| query::run(state, &request.run_id).map(query::archived))?;
    let (run, filter) = (run.ok_or_else(|| query::no_run(&request.run_id))?, Filter::new(&request)?);
    let mut next = request.from_index;
    loop {
        let block = shared.archive().tasks_around(&run, next)?;
        let Some(last) = block.last().map(|task| task.row.index).filter(|last| *last >= next) else { return Ok(()) };
        let mut rows = block.into_iter().map(|task| task.row).filter(|row| row.index >= next && filter.wants_row(row));
        if rows.try_for_each(&mut visit).is_break() {
            return Ok(());
        }
        next = last + 1;
    }
}

/// Returns the tasks with these indices, in the same order.
pub(super) async fn rows(shared: &Shared, run_id: &str, indices: Vec<u32>) -> Result<Vec<TaskRow>, Problem> {
    let lost = |index: &u32| QueryError::Lost(format!("task {index} is missing from the run"));
    let answer = shared.read(|state| {
        let run = query::run(state, run_id)?;
        let Some(archived) = query::archived(run) else {
            let row = |index: &u32| view::task_row(state, run, *index).map(fitted).ok_or_else(|| lost(index));
            return indices.iter().map(row).collect::<Result<_, _>>().map(Answer::Ready);
        };
        Ok(Answer::archived(move |archive| {
            let mut found = query::results::rows_at(archive, &archived, &indices)?;
            indices.iter().map(|index| found.remove(index).map(fitted).ok_or_else(|| lost(index))).collect()
        }))
    })?;
    Ok(shared.resolve(answer).await?)
}
