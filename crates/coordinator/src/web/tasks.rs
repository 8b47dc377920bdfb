//! The tasks of a run: filtered, sorted and in pages.

use std::ops::ControlFlow;

use muster_proto::v1::{ListTasksRequest, TaskRow, WhyRequest};
use muster_report::cause::has_cause;
use muster_report::json::{TaskJson, WhyJson};
use muster_report::json_words::{parse_result, parse_state};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::problem::{Problem, Reply};
use super::visitor::{Params, Segments, Visitor, page_limit};
use super::{runs, scan};
use crate::query::{self, QueryError};
use crate::shared::Shared;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Sort {
    #[default]
    Index,
    Duration,
    Attempts,
}

impl Sort {
    fn key(self, row: &TaskRow) -> u64 {
        let last = row.attempts.last().and_then(|attempt| attempt.report.as_ref());
        match self {
            Self::Index => 0,
            Self::Duration => !last.map_or(0, |report| report.wall_us),
            Self::Attempts => !(row.attempts.len() as u64),
        }
    }
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct TasksQuery {
    /// Only these results, separated by commas.
    result: Option<String>,
    /// Only this state: `pending`, `leased`, `suspect`, `ended`.
    state: Option<String>,
    /// Only names that contain this text.
    name: Option<String>,
    /// Only tasks that this worker runs or has run.
    worker: Option<String>,
    /// Only failures with this cause.
    cause: Option<String>,
    /// `duration` and `attempts` begin with the largest.
    #[param(inline)]
    sort: Option<Sort>,
    /// The `next` of the previous page.
    cursor: Option<String>,
    /// Number of tasks to skip.
    offset: Option<usize>,
    /// From 1 to 1,000; the default is 100.
    limit: Option<usize>,
}

impl TasksQuery {
    fn filter(&self) -> Result<ListTasksRequest, Problem> {
        let words = self.result.iter().flat_map(|words| words.split(','));
        let results: Result<Vec<i32>, _> = words.map(|word| parse_result(word.trim()).map(Into::into)).collect();
        let results = results.map_err(|why| Problem::invalid(format!("result is {why}")))?;
        let state = self.state.as_deref().map(parse_state).transpose();
        Ok(ListTasksRequest {
            results: if results.is_empty() && self.cause.is_some() { runs::results_with_cause() } else { results },
            state: state.map_err(|why| Problem::invalid(format!("state is {why}")))?.unwrap_or_default().into(),
            name_contains: self.name.clone().unwrap_or_default(),
            worker: self.worker.clone().unwrap_or_default(),
            ..Default::default()
        })
    }

    /// Returns the sort key and index at which the page begins. Unlike a position, they stay right while tasks end.
    fn cursor(&self) -> Result<(u64, u32), Problem> {
        let parts = self.cursor.as_deref().unwrap_or("0-0").split_once('-');
        let cursor = parts.and_then(|(key, index)| key.parse().ok().zip(index.parse().ok()));
        cursor.ok_or_else(|| Problem::invalid("cursor must be the `next` of an earlier answer"))
    }
}

/// A page of tasks.
#[derive(Serialize, ToSchema)]
struct Tasks<'a> {
    tasks: Vec<TaskJson<'a>>,
    /// Number of tasks that match the filter.
    total: usize,
    /// Cursor of the next page; null on the last one.
    next: Option<String>,
}

/// Lists the tasks of a run.
#[utoipa::path(get, path = "/api/v1/runs/{run}/tasks", params(("run" = String, Path), TasksQuery),
    responses((status = 200, description = "A page", body = Tasks)))]
pub(super) async fn tasks(visitor: Visitor, id: Segments<String>, query: Params<TasksQuery>) -> Reply {
    let ((key, run), query, app) = (visitor.run(&id?.0)?, query?.0, &visitor.app);
    let (filter, cursor, limit) = (query.filter()?, query.cursor()?, page_limit(query.limit)?);
    let (sort, offset, cause) = (query.sort.unwrap_or_default(), query.offset.unwrap_or(0), query.cause);
    let (total, page): (usize, Vec<(u64, u32)>) = if sort == Sort::Index && filter == ListTasksRequest::default() {
        let total = run.ledger.unwrap_or_default().selected as u32;
        (total as usize, (cursor.1..total).skip(offset).take(limit + 1).map(|index| (0, index)).collect())
    } else {
        let key = format!("{key} {sort:?} {cause:?} {filter:?}");
        let filter = ListTasksRequest { run_id: run.run_id.clone(), ..filter };
        let selecting = app.clone().scan(move |shared| select(shared, filter, cause.as_deref(), sort));
        let all = app.selections.get(key, runs::version(&run), selecting).await?;
        let rest = &all[all.partition_point(|task| *task < cursor)..];
        (all.len(), rest.iter().skip(offset).take(limit + 1).copied().collect())
    };
    let rows = scan::rows(&app.shared, &run.run_id, page.iter().take(limit).map(|task| task.1).collect()).await?;
    let next = page.get(limit).map(|(key, index)| format!("{key}-{index}"));
    visitor.reply(Tasks { tasks: rows.iter().map(|row| TaskJson::new(&run.run_id, row)).collect(), total, next })
}

fn select(
    shared: &Shared,
    filter: ListTasksRequest,
    cause: Option<&str>,
    sort: Sort,
) -> Result<Vec<(u64, u32)>, QueryError> {
    let mut selected = Vec::new();
    scan::each_task(shared, filter, |row| {
        if cause.is_none_or(|id| has_cause(&row, id)) {
            selected.push((sort.key(&row), row.index));
        }
        ControlFlow::Continue(())
    })?;
    selected.sort_unstable();
    Ok(selected)
}

/// Returns one task, with the explanation of `muster why`.
#[utoipa::path(get, path = "/api/v1/runs/{run}/tasks/{index}", params(("run" = String, Path), ("index" = u32, Path)),
    responses((status = 200, description = "The task", body = WhyJson)))]
pub(super) async fn task(visitor: Visitor, path: Segments<(String, u32)>) -> Reply {
    let ((run_id, index), shared) = (path?.0, &visitor.app.shared);
    visitor.run(&run_id)?;
    let request = WhyRequest { run_id, index };
    let why = shared.resolve(shared.read(|state| query::why_task(state, &request))?).await?;
    visitor.reply(WhyJson { lines: &why.lines, task: TaskJson::new(&request.run_id, &why.row.unwrap_or_default()) })
}
