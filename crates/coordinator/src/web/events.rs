//! A run's results as server-sent events. An event's id counts the results up to it. The log gives them the same order
//! on every node, so a reader can resume on any node.

use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::{StreamExt, stream};
use muster_core::State;
use muster_proto::v1::{Ledger, Verdict};
use muster_report::attempt;
use muster_report::json::{ReadJson, RunJson, TaskJson};
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::IntoParams;

use super::limits::{STREAM_LIFE_MAX, STREAM_POLL, STREAM_RETRY, STREAM_SCAN_MAX};
use super::problem::{Problem, Reply};
use super::visitor::{Params, Segments, Visitor};
use crate::limits::WATCH_ROWS_MAX;
use crate::net::places::Place;
use crate::query::{self, Answer, QueryError};

/// Id of the last event.
const END: &str = "end";

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct EventsQuery {
    /// Number of results to skip. The header `Last-Event-ID` takes precedence.
    after: Option<u64>,
    /// Only results that have a cause.
    failures: Option<bool>,
    /// With `false`, the answer ends when it has caught up, and so frees its connection.
    follow: Option<bool>,
}

/// Streams `result` (a task), `progress` and `run_ended` (the run), and `problem`.
#[utoipa::path(get, path = "/api/v1/runs/{run}/events", params(("run" = String, Path), EventsQuery), responses(
    (status = 200, description = "The events", content_type = "text/event-stream", body = String),
    (status = 204, description = "The reader already has the last event")))]
pub(super) async fn events(
    visitor: Visitor,
    id: Segments<String>,
    query: Params<EventsQuery>,
    headers: HeaderMap,
) -> Reply {
    let (run, query) = (visitor.run(&id?.0)?.1, query?.0);
    let cursor = match headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default()) {
        None => query.after.unwrap_or(0),
        Some(END) => return Ok(StatusCode::NO_CONTENT.into_response()),
        Some(id) => id.parse().map_err(|_| Problem::invalid("Last-Event-ID must be the id of an event"))?,
    };
    let recorded = run.ledger.unwrap_or_default().ended();
    if cursor > recorded && visitor.stale_as_of.is_none() {
        return Err(Problem::invalid(format!("event {cursor} is beyond the {recorded} results of the run")));
    }
    let full = || Problem::new(StatusCode::TOO_MANY_REQUESTS, "too many event streams are open; try again");
    let reader = Reader {
        _place: visitor.app.streams.take(visitor.sight().name()).ok_or_else(full)?,
        // A node that is cut off sends its reader away, so that a load balancer can choose another one.
        follows: query.follow != Some(false) && visitor.app.hosted && visitor.stale_as_of.is_none(),
        only_failures: query.failures == Some(true),
        visitor,
        run_id: run.run_id,
        cursor,
        ledger: None,
        until: Instant::now() + STREAM_LIFE_MAX,
    };
    let batches = stream::unfold(reader, async |mut reader| {
        if Instant::now() >= reader.until || reader.visitor.app.shared.end().is_some() {
            return None;
        }
        let batch = reader.next().await.unwrap_or_else(|problem| {
            reader.until = Instant::now();
            vec![Event::default().event("problem").json_data(problem)]
        });
        Some((stream::iter(batch), reader))
    });
    let first = stream::iter([Ok(Event::default().retry(STREAM_RETRY).id(cursor.to_string()))]);
    Ok(Sse::new(first.chain(batches.flatten())).keep_alive(KeepAlive::default()).into_response())
}

struct Reader {
    visitor: Visitor,
    run_id: String,
    cursor: u64,
    /// The counts that were last sent.
    ledger: Option<Ledger>,
    only_failures: bool,
    follows: bool,
    until: Instant,
    _place: Place,
}

/// Ids and task indices of the next events, and the cursor behind them.
type Upcoming = (Vec<(u64, u32)>, u64);

impl Reader {
    async fn next(&mut self) -> Result<Vec<Result<Event, axum::Error>>, Problem> {
        if self.ledger.is_some_and(|ledger| ledger.ended() <= self.cursor) {
            tokio::time::sleep(STREAM_POLL).await;
        }
        let (shared, run) = (&self.visitor.app.shared, self.visitor.run(&self.run_id)?.1);
        let (recorded, mut events) = (run.ledger.unwrap_or_default().ended(), Vec::new());
        if self.cursor < recorded {
            let (wanted, cursor) = shared.resolve(shared.read(|state| self.upcoming(state))?).await?;
            let rows = super::scan::rows(shared, &self.run_id, wanted.iter().map(|event| event.1).collect()).await?;
            for ((id, _), row) in wanted.iter().zip(&rows) {
                if !self.only_failures || attempt::is_shown(row.result()) {
                    let event = Event::default().event("result").id(id.to_string());
                    events.push(event.json_data(TaskJson::new(&self.run_id, row)));
                }
            }
            self.cursor = cursor;
        }
        let data = ReadJson { body: RunJson::from(&run), stale_as_of: self.visitor.stale_as_of };
        let ended = self.cursor >= recorded && run.verdict() != Verdict::Unspecified;
        if ended {
            events.push(Event::default().event("run_ended").id(END).json_data(data));
        } else if self.ledger != run.ledger || !self.follows {
            events.push(Event::default().event("progress").id(self.cursor.to_string()).json_data(data));
        }
        self.ledger = run.ledger;
        if ended || self.cursor >= recorded && !(self.follows && shared.leads()) {
            self.until = Instant::now();
        }
        Ok(events)
    }

    fn upcoming(&self, state: &State) -> Result<Answer<Upcoming>, QueryError> {
        let (run, mut cursor) = (query::run(state, &self.run_id)?, self.cursor);
        if let Some(archived) = query::archived(run) {
            return Ok(Answer::archived(move |archive| {
                let wanted: Vec<_> =
                    (cursor + 1..).zip(archive.finished_from(&archived, cursor)?).take(WATCH_ROWS_MAX).collect();
                let last = wanted.last().map(|event| event.0);
                Ok((wanted, last.ok_or_else(|| QueryError::Lost("results are missing from the archive".into()))?))
            }));
        }
        let failed = |index| run.task(index).and_then(|task| task.result()).is_some_and(attempt::is_shown);
        let numbered =
            (cursor + 1..).zip(run.finished_from(cursor)).take(STREAM_SCAN_MAX).inspect(|event| cursor = event.0);
        let wanted = numbered.filter(|event| !self.only_failures || failed(event.1)).take(WATCH_ROWS_MAX).collect();
        Ok(Answer::Ready((wanted, cursor)))
    }
}
