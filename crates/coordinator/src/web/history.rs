//! The results of one test in the runs of its project.

use std::ops::ControlFlow;
use std::time::Instant;

use muster_core::{State, view};
use muster_proto::v1::{ListTasksRequest, TaskRow, TaskState};
use muster_report::cause::Cause;
use muster_report::plural::counted;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::limits::HISTORY_SEARCH_MAX;
use super::problem::Reply;
use super::scan;
use super::visitor::{Params, Visitor, page_limit};
use crate::query::QueryError;
use crate::shared::Shared;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct HistoryQuery {
    /// The `project` of a run.
    project: String,
    /// The complete name of the test.
    name: String,
    /// From 1 to 1,000; the default is 100.
    limit: Option<usize>,
}

/// Results of a test, newest first.
#[derive(Default, Serialize, ToSchema)]
struct History {
    results: Vec<PastResult>,
    /// Number of older runs for which the search had no time left.
    unsearched: usize,
    /// Number of runs whose tasks are deleted or unreadable.
    unreadable: usize,
}

/// Result of a test in one run.
#[derive(Serialize, ToSchema)]
struct PastResult {
    run: String,
    index: u32,
    opened_ms: u64,
    result: &'static str,
    /// Title of its cause.
    cause: Option<String>,
    wall_us: Option<u64>,
    worker: String,
    /// Kind of machine: the worker's system, architecture and slots. Its name, if it is no longer connected.
    machine: String,
}

/// Lists the latest results of a test.
#[utoipa::path(get, path = "/api/v1/history", params(HistoryQuery),
    responses((status = 200, description = "The results", body = History)))]
pub(super) async fn history(visitor: Visitor, query: Params<HistoryQuery>) -> Reply {
    let HistoryQuery { project, name, limit } = query?.0;
    let limit = page_limit(limit)?;
    let runs: Vec<String> = visitor.app.shared.read(|state| {
        let runs = state.runs().rev().filter(|run| run.project() == project && visitor.sight().sees(run));
        runs.map(|run| run.id().to_owned()).collect()
    });
    visitor.reply(visitor.app.clone().scan(move |shared| Ok(search(shared, &runs, &name, limit))).await?.0)
}

fn search(shared: &Shared, runs: &[String], name: &str, limit: usize) -> History {
    let (mut history, began) = (History::default(), Instant::now());
    for (searched, run) in runs.iter().enumerate() {
        if history.results.len() == limit {
            break;
        }
        if began.elapsed() > HISTORY_SEARCH_MAX {
            history.unsearched = runs.len() - searched;
            break;
        }
        // A test usually keeps its index from run to run.
        let guess = history.results.last().map_or(0, |last| last.index);
        let found = match find(shared, run, name, guess) {
            Ok(None) if guess > 0 => find(shared, run, name, 0),
            found => found,
        };
        match found {
            Ok(row) => history.results.extend(row.and_then(|row| past_result(shared, run, &row))),
            Err(_) => history.unreadable += 1,
        }
    }
    history
}

fn find(shared: &Shared, run: &str, name: &str, from_index: u32) -> Result<Option<TaskRow>, QueryError> {
    let (run_id, name_contains, state) = (run.to_owned(), name.to_owned(), TaskState::Ended.into());
    let mut found = None;
    scan::each_task(
        shared,
        ListTasksRequest { run_id, name_contains, state, from_index, ..Default::default() },
        |row| {
            found = Some(row).filter(|row| row.name == name);
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        },
    )?;
    Ok(found)
}

fn past_result(shared: &Shared, run: &str, row: &TaskRow) -> Option<PastResult> {
    let last = row.attempts.last();
    let worker = last.map(|last| last.worker.clone()).unwrap_or_default();
    Some(PastResult {
        run: run.to_owned(),
        index: row.index,
        opened_ms: shared.read(|state| state.run_by_id(run).map(view::run_summary))?.opened_wall_ms,
        result: row.result().word(),
        cause: Cause::of(row).map(|cause| cause.title),
        wall_us: last.and_then(|last| last.report.as_ref()).map(|report| report.wall_us).filter(|us| *us > 0),
        machine: shared.read(|state| machine(state, &worker)).unwrap_or_else(|| worker.clone()),
        worker,
    })
}

fn machine(state: &State, worker: &str) -> Option<String> {
    let session = state.sessions().find(|session| session.name() == worker)?;
    let labels = session.labels();
    Some(format!("{} {}, {}", labels.get("os")?, labels.get("arch")?, counted(session.slots(), "slot")))
}
