//! Runs, with their causes and timelines.

use std::ops::ControlFlow;
use std::sync::Arc;

use muster_core::view;
use muster_proto::v1::{ListTasksRequest, RunSummary, TaskResult, TaskState, Verdict};
use muster_report::attempt;
use muster_report::causes::{Causes, CausesJson};
use muster_report::json::RunJson;
use muster_report::timeline::{Attempts, Timeline};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::cache::Version;
use super::problem::{Problem, Reply};
use super::scan;
use super::visitor::{Params, Segments, Visitor, page_limit};
use crate::query;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct RunsQuery {
    /// Only runs that have not ended; with `false`, only those that have.
    live: Option<bool>,
    /// The `next` of the previous page.
    cursor: Option<u64>,
    /// From 1 to 1,000; the default is 100.
    limit: Option<usize>,
}

/// A page of runs.
#[derive(Serialize, ToSchema)]
struct Runs<'a> {
    runs: Vec<RunJson<'a>>,
    /// Cursor of the next page; null on the last one.
    next: Option<u64>,
}

/// Lists runs, newest first.
#[utoipa::path(get, path = "/api/v1/runs", params(RunsQuery), responses((status = 200, description = "A page", body = Runs)))]
pub(super) async fn runs(visitor: Visitor, query: Params<RunsQuery>) -> Reply {
    let RunsQuery { live, cursor, limit } = query?.0;
    let limit = page_limit(limit)?;
    let (found, next) = visitor.app.shared.read(|state| {
        let mut runs = state.runs().rev().filter(|run| {
            cursor.is_none_or(|key| run.key() <= key) && live != Some(run.ended()) && visitor.sight().sees(run)
        });
        let found: Vec<_> = runs.by_ref().take(limit).map(|run| query::brief(view::run_summary(run))).collect();
        (found, runs.next().map(|run| run.key()))
    });
    visitor.reply(Runs { runs: found.iter().map(RunJson::from).collect(), next })
}

/// Returns one run.
#[utoipa::path(get, path = "/api/v1/runs/{run}", params(("run" = String, Path)),
    responses((status = 200, description = "The run", body = RunJson)))]
pub(super) async fn run(visitor: Visitor, id: Segments<String>) -> Reply {
    visitor.reply(RunJson::from(&visitor.run(&id?.0)?.1))
}

/// Returns a value that changes with every task of the run.
pub(super) fn version(run: &RunSummary) -> Version {
    let ledger = run.ledger.unwrap_or_default();
    let counts = [ledger.selected, ledger.ended(), ledger.leased, run.attempts];
    Version { counts, ended: run.verdict() != Verdict::Unspecified }
}

/// Returns the results that have a cause.
pub(super) fn results_with_cause() -> Vec<i32> {
    TaskResult::ALL.into_iter().filter(|result| attempt::is_shown(*result)).map(Into::into).collect()
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct CausesQuery {
    /// The default is all.
    limit: Option<usize>,
}

/// Groups the failures of a run by cause.
#[utoipa::path(get, path = "/api/v1/runs/{run}/causes", params(("run" = String, Path), CausesQuery),
    responses((status = 200, description = "The causes", body = CausesJson)))]
pub(super) async fn causes(visitor: Visitor, id: Segments<String>, query: Params<CausesQuery>) -> Reply {
    let ((key, run), limit) = (visitor.run(&id?.0)?, query?.limit.unwrap_or(usize::MAX));
    let ledger = run.ledger.unwrap_or_default();
    let mut left = ledger.failures() + ledger.flaky + ledger.infra;
    if left == 0 {
        return visitor.reply(Causes::default().first(limit));
    }
    let version = Version { counts: [left; 4], ..version(&run) };
    let request = ListTasksRequest { run_id: run.run_id, results: results_with_cause(), ..Default::default() };
    let grouping = visitor.app.clone().scan(move |shared| {
        let mut causes = Causes::default();
        scan::each_task(shared, request, |row| {
            causes.add(&row);
            left -= 1;
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(causes)
    });
    visitor.reply(visitor.app.causes.get(key.to_string(), version, grouping).await?.first(limit))
}

/// Lays out the attempts of a run's ended tasks by slot and time.
#[utoipa::path(get, path = "/api/v1/runs/{run}/timeline", params(("run" = String, Path)),
    responses((status = 200, description = "The timeline", body = Timeline)))]
pub(super) async fn timeline(visitor: Visitor, id: Segments<String>) -> Reply {
    let (key, run) = visitor.run(&id?.0)?;
    visitor.reply(&*timeline_of(&visitor, key, run).await?)
}

pub(super) async fn timeline_of(visitor: &Visitor, key: u64, run: RunSummary) -> Result<Arc<Timeline>, Problem> {
    let (version, opened_ms, ended_ms) = (version(&run), run.opened_wall_ms, run.ended_wall_ms);
    let request = ListTasksRequest { run_id: run.run_id, state: TaskState::Ended.into(), ..Default::default() };
    let laying_out = visitor.app.clone().scan(move |shared| {
        let mut attempts = Attempts::default();
        scan::each_task(shared, request, |row| {
            attempts.add(&row);
            ControlFlow::Continue(())
        })?;
        Ok(attempts.timeline(opened_ms, ended_ms))
    });
    visitor.app.timelines.get(key.to_string(), version, laying_out).await
}
