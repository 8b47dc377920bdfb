//! Go's `-json`: prints the stored results and outputs of a run that has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{self, BufWriter, Stdout};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_frameworks::go::import_path;
use muster_frameworks::{described, programs};
use muster_proto::v1::{Attempt, ListTasksRequest, OutputRequest, RunSummary, TaskRow, TaskSpec};

use super::output_batches::OutputBatches;
use super::{Context, outputs};
use crate::exit_code::Failure;
use crate::host::Reader;
use crate::limits::{FAILURE_OUTPUT_BYTES_MAX, OUTPUTS_AT_ONCE_MAX};
use crate::report::attempt;
use crate::report::go_json::{GoJson, is_excused};

struct Printer<'a> {
    run_id: &'a str,
    reader: Reader,
    json: GoJson<BufWriter<Stdout>>,
    /// Import paths by the name of the program.
    packages: BTreeMap<String, String>,
    /// Workers that have not given an output. Each further try would wait again.
    silent: BTreeSet<String>,
}

/// Prints all tests. `troubles` are the other reasons why the run is not green.
pub(super) async fn print(context: &Context, run: &RunSummary, code: u8, troubles: &[&str]) -> Result<(), Failure> {
    let (mut reader, json) = (Reader::open(&context.place).await?, GoJson::new(BufWriter::new(io::stdout())));
    // The summary of a watcher lacks the programs.
    let packages = packages(&reader.get(&run.run_id).await?);
    let mut printer = Printer { run_id: &run.run_id, reader, json, packages, silent: BTreeSet::new() };
    let mut request = ListTasksRequest { run_id: run.run_id.clone(), with_specs: true, ..Default::default() };
    let mut batches = OutputBatches::default();
    loop {
        let page = printer.reader.tasks(&request).await?;
        for (rows, specs) in page.rows.chunks(OUTPUTS_AT_ONCE_MAX).zip(page.specs.chunks(OUTPUTS_AT_ONCE_MAX)) {
            let wanted = |row: &TaskRow| printer.short_output(row);
            let read = batches.read(rows, wanted, |wanted| outputs::read_once(&printer.reader, wanted)).await;
            for ((row, spec), output) in rows.iter().zip(specs).zip(read) {
                printer.task(row, spec, output).await.map_err(|error| Failure::output(&error))?;
            }
        }
        if page.next_index == 0 {
            return printer.json.finish(code, troubles).map_err(|error| Failure::output(&error));
        }
        request.from_index = page.next_index;
    }
}

/// Returns the import paths. The programs of an old run are gone, so its packages keep muster's names.
fn packages(run: &RunSummary) -> BTreeMap<String, String> {
    let named = run.options.iter().flat_map(|options| &options.runner).flat_map(|runner| &runner.programs);
    let warn = |error: &io::Error| crate::out::complain(&format!("-json lacks the import paths: {error}"));
    let all = named.flat_map(|program| match program.argv.first() {
        Some(dir) if program.dialect == described::DIALECT => {
            described::all(Path::new(dir)).inspect_err(warn).unwrap_or_default()
        }
        _ => vec![program.clone()],
    });
    all.filter_map(|program| Some((program.name, import_path(Path::new(&program.cwd))?))).collect()
}

impl Printer<'_> {
    /// Returns the request for an output that the row lacks, and that is short enough to be read ahead.
    fn short_output(&self, row: &TaskRow) -> Option<OutputRequest> {
        let last = deciding(row).filter(|last| !is_excused(row) && !self.silent.contains(&last.worker))?;
        let report = last.report.as_ref()?;
        let kept = (report.output_head.len() + report.output_tail.len()) as u64;
        (kept + 1..=FAILURE_OUTPUT_BYTES_MAX).contains(&report.output_bytes).then(|| self.request(row, last))
    }

    fn request(&self, row: &TaskRow, last: &Attempt) -> OutputRequest {
        OutputRequest { run_id: self.run_id.to_owned(), index: row.index, attempt: last.number, ..Default::default() }
    }

    /// `output`: the whole output, if it was read ahead.
    async fn task(&mut self, row: &TaskRow, spec: &TaskSpec, output: Option<Vec<u8>>) -> io::Result<()> {
        let (program, test) = programs::of_item(&spec.item);
        let package = match spec.command.as_ref().filter(|_| spec.item.is_empty()) {
            Some(whole) => import_path(Path::new(OsStr::from_bytes(&whole.cwd))).unwrap_or_else(|| row.name.clone()),
            None => self.packages.get(program).map_or(program, String::as_str).to_owned(),
        };
        let report = deciding(row).and_then(|last| last.report.as_ref());
        self.json.begin_task(&package, test, report)?;
        // Some readers count the failures that they find in the output.
        match output {
            _ if is_excused(row) => {}
            Some(output) => self.json.add_output(&output)?,
            None => self.output(row).await?,
        }
        self.json.end_task(row, report)?;
        // The output of a whole package has this line already.
        let covered = outputs::covered(row).filter(|_| !test.is_empty());
        covered.map_or(Ok(()), |covered| self.json.add_line(&format!("coverage: {covered}")))
    }

    async fn output(&mut self, row: &TaskRow) -> io::Result<()> {
        let Some((last, report)) = deciding(row).and_then(|last| Some((last, last.report.as_ref()?))) else {
            return Ok(());
        };
        let kept = [&report.output_head[..], &report.output_tail[..]].concat();
        if report.output_bytes <= kept.len() as u64 {
            return self.json.add_output(&kept);
        }
        if !self.silent.contains(&last.worker) {
            let request = self.request(row, last);
            let mut written = Ok(());
            let mut sink = |bytes: &[u8]| {
                written = self.json.add_output(bytes);
                written.as_ref().copied().map_err(Failure::output)
            };
            let Err(failure) = self.reader.output(request, &mut sink).await else { return Ok(()) };
            written?;
            crate::out::complain(&format!("-json lacks output and subtests from worker {}: {failure}", last.worker));
            self.silent.insert(last.worker.clone());
        }
        self.json.add_output(b"muster: the whole output of this test cannot be read\n")?;
        self.json.add_output(&report.output_tail)
    }
}

/// Returns the attempt that gave the task its result. A failure stands even if a later attempt was skipped or lost.
fn deciding(row: &TaskRow) -> Option<&Attempt> {
    let failed = attempt::bad_attempts(row).filter(|_| row.result().is_failure());
    failed.map(|(bad, _)| bad).or_else(|| row.attempts.last())
}
