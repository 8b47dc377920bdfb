//! `muster report RUN`: writes a stored run as HTML, Markdown, JUnit, JSON or CSV.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use muster_proto::v1::{ListTasksRequest, RunSummary, Verdict};
use muster_report::causes::{Causes, CausesJson};
use muster_report::ends::{self, BadEnd};
use muster_report::json::{RunJson, TaskJson, write_line};
use muster_report::page;
use muster_report::timeline::{Attempts, Timeline};
use serde::Serialize;

use super::{Context, outputs, reporting, resolve};
use crate::args::report::WriteReportArgs;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::Reader;
use crate::out;
use crate::report::file::ReportFile;
use crate::report::markdown;
use crate::report::rows::{self, Row};

/// Content of `--json`.
#[derive(Serialize)]
struct JsonReport<'a> {
    run: RunJson<'a>,
    #[serde(flatten)]
    causes: CausesJson<'a>,
    ends: &'a [BadEnd],
    tasks: Vec<TaskJson<'a>>,
}

/// Data inside the page of `--html`.
#[derive(Serialize)]
struct PageData<'a> {
    run: RunJson<'a>,
    causes: CausesJson<'a>,
    ends: &'a [BadEnd],
    timeline: Timeline,
    rows: &'a [Row],
    addresses: &'a [String],
}

pub(crate) async fn report(context: &Context, args: &WriteReportArgs) -> CommandResult {
    let paths: Vec<&PathBuf> =
        [&args.html, &args.markdown, &args.junit, &args.json, &args.csv].into_iter().flatten().collect();
    if let Some((_, twice)) = paths.iter().enumerate().find(|(at, path)| paths[..*at].contains(path)) {
        return Err(Failure::usage(format!("{} is named for two reports: give each its own file", twice.display())));
    }
    let mut reader = Reader::open(&context.place).await?;
    let run_id = resolve::run_id(context, &mut reader, &args.run).await?;
    let mut run = reader.get(&run_id).await?;
    let prints_json = paths.is_empty() && context.json();
    let (mut causes, mut attempts, mut rows, mut tasks) =
        (Causes::default(), Attempts::default(), Vec::new(), Vec::new());
    let request = ListTasksRequest { run_id: run_id.clone(), ..Default::default() };
    let collect = |row, _| {
        causes.add(&row);
        attempts.add(&row);
        rows.push(Row::of(&row));
        tasks.extend((prints_json || args.json.is_some()).then_some(row));
        Ok(())
    };
    reader.each_task(request, collect).await?;
    let timeline = attempts.timeline(run.opened_wall_ms, run.ended_wall_ms);
    let ends = &bad_ends(&mut reader, &run, &timeline.workers).await;
    if ends.iter().any(|end| end.failed) {
        run.set_verdict(Verdict::Failed);
    }

    let tasks = tasks.iter().map(|row| TaskJson::new(&run_id, row)).collect();
    let json = JsonReport { run: RunJson::from(&run), causes: causes.first(usize::MAX), ends, tasks };
    let summary = markdown::summary(&run, &causes, ends, &context.hints(&run_id));
    if paths.is_empty() {
        if prints_json { out::put_json("report", &json)? } else { out::put(&summary)? }
    }
    write("--markdown", args.markdown.as_deref(), &run, |file| file.write_all(summary.as_bytes()))?;
    write("--json", args.json.as_deref(), &run, |mut file| write_line(&mut file, "report", &json))?;
    write("--csv", args.csv.as_deref(), &run, |file| rows::write_csv(file, &rows))?;
    write("--html", args.html.as_deref(), &run, |file| {
        let addresses = context.place.cluster.as_ref().map(|endpoints| endpoints.addresses()).unwrap_or_default();
        let data = PageData { run: json.run, causes: json.causes, ends, timeline, rows: &rows, addresses };
        file.write_all(page::with_data(&data)?.as_bytes())
    })?;
    if let Some(path) = &args.junit {
        let mut junit = reporting::junit(path, &run_id)?.0;
        if let Some(end) = ends.iter().find(|end| end.is_late_teardown()) {
            junit.add_late_teardown(end.printed.as_bytes());
        }
        let written = reporting::write_junit(context, junit, &run).await;
        written.map_err(|why| Failure::incomplete(format!("cannot write --junit {}: {why}", path.display())))?;
    }
    Ok(OK)
}

async fn bad_ends(reader: &mut Reader, run: &RunSummary, workers: &[String]) -> Vec<BadEnd> {
    if let Some(joined) = &run.joined_end {
        return Vec::from_iter(BadEnd::of_joined(joined));
    }
    let mut bad = Vec::new();
    for worker in workers.iter().filter(|_| ends::matter_for(run)) {
        bad.extend(BadEnd::of(worker, outputs::read(reader, ends::request(&run.run_id, worker)).await.as_deref()));
    }
    ends::doubt_unjoined(run, workers.len(), &mut bad);
    bad
}

fn write(
    option: &str,
    path: Option<&Path>,
    run: &RunSummary,
    content: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), Failure> {
    let Some(path) = path else { return Ok(()) };
    let text = |error| format!("cannot write {option} {}: {error}", path.display());
    let file = ReportFile::create(path, &run.run_id).map_err(|error| Failure::usage(text(error)))?;
    file.finish(content).map_err(|error| Failure::incomplete(text(error)))
}
