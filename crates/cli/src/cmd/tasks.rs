//! `muster tasks [RUN]`.

use muster_proto::v1::{ListRunsRequest, ListTasksRequest, TaskRow, TaskState};
use muster_report::cause::has_cause;

use super::{Context, resolve};
use crate::args::TasksArgs;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::Reader;
use crate::limits::TABLE_ROWS_MAX;
use crate::out;
use crate::report::json::TaskJson;
use crate::report::table::{Align, Table};
use crate::report::{duration, json_words, sanitise};

pub(crate) async fn tasks(context: &Context, args: TasksArgs) -> CommandResult {
    let mut reader = Reader::open_as(&context.place, args.freshness.stale).await?;
    let run_ids = match &args.run {
        Some(said) => vec![resolve::run_id(context, &mut reader, said).await?],
        None => live(&mut reader).await?,
    };
    let mut request = ListTasksRequest {
        results: args.result.iter().map(|result| (*result).into()).collect(),
        name_contains: args.name.unwrap_or_default(),
        worker: args.worker.unwrap_or_default(),
        ..Default::default()
    };
    request.set_state(args.state.unwrap_or_default());
    let mut rows = Rows::new(context, args.run.is_none());
    for run_id in run_ids {
        (request.run_id, request.from_index) = (run_id, 0);
        loop {
            let page = reader.tasks(&request).await?;
            for row in page.rows.iter().filter(|row| args.cause.as_ref().is_none_or(|id| has_cause(row, id))) {
                match context.json() {
                    true => reader.put_json("task", TaskJson::new(&request.run_id, row))?,
                    false => rows.push(&request.run_id, row)?,
                }
            }
            if page.next_index == 0 {
                break;
            }
            request.from_index = page.next_index;
        }
    }
    if !context.json() {
        rows.finish(&reader.age())?;
    }
    Ok(OK)
}

/// Returns the ids of the live runs, newest first.
async fn live(reader: &mut Reader) -> Result<Vec<String>, Failure> {
    let reply = reader.page_of_runs(ListRunsRequest { live_only: true, ..Default::default() }).await?;
    if reply.more {
        let count = reply.runs.len();
        out::complain(&format!(
            "showing tasks of the newest {count} unfinished runs only; name a run to see its tasks"
        ));
    }
    Ok(reply.runs.into_iter().map(|run| run.run_id).collect())
}

/// A table that is printed in parts, so that a run of any size can be listed.
struct Rows<'a> {
    context: &'a Context,
    /// True if the table lists several runs; each row then names its run.
    several: bool,
    table: Table<7>,
    waiting: usize,
    printed: usize,
}

impl<'a> Rows<'a> {
    fn new(context: &'a Context, several: bool) -> Self {
        Self { context, several, table: Self::empty(several), waiting: 0, printed: 0 }
    }

    fn empty(several: bool) -> Table<7> {
        Table::new([
            (if several { "RUN" } else { "" }, Align::Left),
            ("TASK", Align::Right),
            ("RESULT", Align::Left),
            ("ATTEMPTS", Align::Right),
            ("TOOK", Align::Right),
            ("WORKER", Align::Left),
            ("NAME", Align::Left),
        ])
    }

    fn push(&mut self, run_id: &str, row: &TaskRow) -> Result<(), Failure> {
        let run = if self.several { run_id.to_owned() } else { String::new() };
        let [index, result, attempts, took, worker, name] = cells(row);
        self.table.push([run, index, result, attempts, took, worker, name]);
        self.waiting += 1;
        if self.waiting == TABLE_ROWS_MAX { self.print() } else { Ok(()) }
    }

    fn print(&mut self) -> Result<(), Failure> {
        let screen = self.context.screen;
        let table = std::mem::replace(&mut self.table, Self::empty(self.several));
        self.printed += std::mem::take(&mut self.waiting);
        out::put(&table.show(screen.columns, screen.style))
    }

    /// Prints the remaining rows, and then the age of all rows.
    fn finish(mut self, age: &str) -> Result<(), Failure> {
        if self.waiting > 0 {
            self.print()?;
        }
        let nothing = if self.printed == 0 { "no such tasks\n" } else { "" };
        out::put(&format!("{nothing}{age}"))
    }
}

fn cells(row: &TaskRow) -> [String; 6] {
    let last = row.attempts.last();
    let report = last.and_then(|attempt| attempt.report.as_ref());
    let word = match row.state() {
        TaskState::Ended => row.result().word(),
        state => json_words::task_state(state),
    };
    let worker = if row.lease_worker.is_empty() { last.map_or("", |last| &last.worker) } else { &row.lease_worker };
    [
        row.index.to_string(),
        if row.quarantined { format!("{word} (quarantined)") } else { word.to_owned() },
        row.attempts.len().to_string(),
        report.map_or_else(String::new, |report| duration::show_us(report.wall_us)),
        sanitise::line(worker).into_owned(),
        sanitise::line(&row.name).into_owned(),
    ]
}
