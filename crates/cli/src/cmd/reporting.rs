//! The reports of one command, from its arguments. They are created before anything runs, so that a wrong path is
//! reported early.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::Path;

use muster_frameworks::Framework;
use muster_frameworks::pytest::listing::Listing;
use muster_proto::v1::{
    AttemptReport, ListTasksRequest, Outcome, OutputRequest, RunOptions, RunSummary, TaskRow, Verdict,
};
use muster_report::ends::LATE_TEARDOWN;

use super::output_batches::OutputBatches;
use super::outputs::{self, is_framework};
use super::programs::Invocation;
use super::{Context, go_json};
use crate::args::run::ReportArgs;
use crate::exit_code::{COLLECT, FAILED, Failure, INCOMPLETE, NOTHING_SELECTED, OK, USAGE};
use crate::host::Reader;
use crate::limits::{JUNIT_OUTPUT_BYTES_MAX, OUTPUTS_AT_ONCE_MAX};
use crate::out;
use crate::report::human::Human;
use crate::report::junit::{Junit, Style};
use crate::report::ndjson::Ndjson;
use crate::report::warnings::Warnings;
use crate::report::{Event, Reports};

/// Reports that receive events, and the file that is written at the end.
pub(crate) struct Reporting {
    pub(crate) reports: Reports,
    junit: Option<(Junit, String)>,
    /// Outcome of adding the results to that file, once this is done.
    junit_filled: Option<Result<(), Failure>>,
    go_json: bool,
    /// True if a test has died with its process, or was lost with it.
    has_deaths: bool,
    /// True if a test has failed with a panic, which ends a process of Go.
    has_panics: bool,
    run_id: String,
    /// Reasons why the run is not green although its results are: exit code and message.
    spoiled: Vec<(u8, String)>,
}

impl Reporting {
    /// Makes them.
    ///
    /// # Errors
    /// A usage error when a file cannot be created.
    pub(crate) fn create(context: &Context, args: &ReportArgs, run_id: &str, fresh: bool) -> Result<Self, Failure> {
        let mut reports = Reports::default();
        if context.json() {
            reports.add("standard output", Ndjson::on_stdout(run_id));
        } else if args.go_json && !std::io::stderr().is_terminal() {
            reports.add("standard error", Warnings);
        } else {
            let human = Human::create(context.screen, context.hints(run_id), fresh, args);
            reports.add("standard output", human);
        }
        if let Some(path) = &args.events {
            let events = Ndjson::create(path, run_id).map_err(|error| unwritable("--events", path, &error))?;
            reports.add(path.display().to_string(), events);
        }
        let junit = args.junit.as_deref().map(|path| junit(path, run_id)).transpose()?;
        Ok(Self {
            reports,
            junit,
            junit_filled: None,
            go_json: args.go_json,
            has_deaths: false,
            has_panics: false,
            run_id: run_id.to_owned(),
            spoiled: Vec::new(),
        })
    }

    /// Also writes a JUnit file to `path`, unless the user chose another path. An empty path is ignored.
    ///
    /// # Errors
    /// A usage error when the file cannot be created.
    fn junit_unless_told(&mut self, path: &str) -> Result<(), Failure> {
        if self.junit.is_none() && !path.is_empty() {
            self.junit = Some(junit(Path::new(path), &self.run_id)?);
        }
        Ok(())
    }

    /// Applies the listing of the suite to the JUnit file: its style, and its path unless the user chose another one.
    ///
    /// # Errors
    /// Same as for [`Self::junit_unless_told`].
    pub(crate) fn listed(&mut self, listing: &Listing, junit: &str) -> Result<(), Failure> {
        self.junit_unless_told(junit)?;
        if let Some((junit, _)) = &mut self.junit {
            junit.set_style(Style::of(listing));
        }
        Ok(())
    }

    /// Writes the JUnit file for a suite without any test runs. As in pytest, it lists modules that were skipped or
    /// could not be loaded.
    pub(crate) fn nothing_run(&mut self, context: &Context, listing: &Listing) {
        self.junit.iter_mut().for_each(|(junit, _)| junit.add_not_loaded(listing));
        self.finish_without_run(context, Framework::Pytest.name());
    }

    /// Writes the JUnit file for a run that cannot begin. Otherwise CI would publish that of an earlier run.
    pub(super) fn cannot_begin(&mut self, context: &Context, framework: &str, failure: &Failure) {
        if failure.code == USAGE {
            return;
        }
        if let Some((junit, _)) = self.junit.as_mut().filter(|_| !matches!(failure.code, OK | NOTHING_SELECTED)) {
            junit.add_start_error(&failure.message);
        }
        self.finish_without_run(context, framework);
    }

    /// Same as [`Self::cannot_begin`] if the reports have not been created.
    pub(super) fn of_failure(context: &Context, args: &ReportArgs, run_id: &str, framework: &str, failure: &Failure) {
        match (failure.code != USAGE).then(|| Self::create(context, args, run_id, true)) {
            Some(Ok(mut reporting)) => reporting.cannot_begin(context, framework, failure),
            Some(Err(unwritable)) => out::complain(&unwritable.message),
            None => {}
        }
    }

    fn finish_without_run(&mut self, context: &Context, framework: &str) {
        let Some((junit, path)) = self.junit.take() else { return };
        let options = RunOptions { framework: framework.to_owned(), ..Default::default() };
        let (run_id, project) = (self.run_id.clone(), context.place.project.clone());
        let mut run = RunSummary { run_id, project, options: Some(options), ..Default::default() };
        run.set_verdict(Verdict::Incomplete);
        if let Err(error) = junit.finish(&run) {
            out::complain(&format!("cannot write --junit {path}: {error}"));
        }
    }

    /// Reports the result of a task.
    pub(crate) fn row(&mut self, row: &TaskRow, output: Option<&[u8]>) {
        use Outcome::{Crashed, Lost, Preempted, TimedOut};
        let mut reports = row.attempts.iter().filter_map(|attempt| attempt.report.as_ref());
        let is_panic =
            |report: &AttemptReport| report.outcome() == Outcome::Failed && report.message.contains("panic: ");
        self.has_panics |= reports.clone().any(is_panic);
        self.has_deaths |= reports.any(|report| matches!(report.outcome(), Crashed | TimedOut | Lost | Preempted));
        self.reports.tell(Event::Row { row, output });
    }

    /// Prevents a successful exit code, regardless of the results; `line` gives the reason. With the code 0, the
    /// framework accepts the failed tests instead.
    pub(crate) fn spoil(&mut self, code: u8, line: String) {
        self.spoiled.push((code, line));
    }

    /// Returns the run with the verdict `failed` if its framework failed after the last test.
    pub(crate) fn judged(&self, run: &RunSummary) -> RunSummary {
        let mut run = run.clone();
        if run.verdict() == Verdict::Passed && self.spoiled.iter().any(|(code, _)| *code == FAILED) {
            run.set_verdict(Verdict::Failed);
        }
        run
    }

    /// Adds the results to the JUnit file, if that is still to do, while `wait` waits for the end of the framework.
    pub(crate) async fn fill_junit_during<T>(
        &mut self,
        context: &Context,
        run: &RunSummary,
        wait: impl AsyncFnOnce(&mut Reports) -> T,
    ) -> T {
        let fill = async {
            if let Some((junit, _)) = self.junit.as_mut().filter(|_| self.junit_filled.is_none()) {
                self.junit_filled = Some(Box::pin(fill_junit(context, junit, run)).await);
            }
        };
        tokio::join!(wait(&mut self.reports), fill).0
    }

    /// Sends the end of the run to the reports, writes the JUnit file, and returns the exit code. That is the run's own
    /// code, unless a requested report or the end of the framework has a worse problem.
    pub(crate) async fn finish(mut self, context: &Context, run: &RunSummary) -> u8 {
        let run = &self.judged(run);
        let asked = run.options.as_ref().and_then(|options| Invocation::of(options.runner.as_ref()?));
        if (self.has_deaths || self.has_panics) && asked.is_some_and(|asked| asked.measures_coverage()) {
            let cause = if self.has_deaths { "a test process was killed" } else { "a test has panicked" };
            self.reports.tell(Event::Say(&format!("WARNING {cause}: coverage may lack some tests")));
        }
        self.reports.tell(Event::Ended(run));
        let (forgiven, mut spoiled): (Vec<_>, Vec<_>) = self.spoiled.drain(..).partition(|(code, _)| *code == OK);
        spoiled.extend(self.reports.broken().iter().map(|line| (INCOMPLETE, line.clone())));
        self.fill_junit_during(context, run, async |_| ()).await;
        // On a cluster, the line begins with the name of a worker.
        let has_late_teardown = spoiled.iter().any(|(_, line)| line.ends_with(LATE_TEARDOWN));
        if let Some((junit, _)) = self.junit.as_mut().filter(|_| has_late_teardown) {
            junit.add_late_teardown(self.reports.printed());
        }
        if let Some(((junit, path), filled)) = self.junit.take().zip(self.junit_filled.take())
            && let Err(failure) = filled.and_then(|()| finish_junit(junit, run))
        {
            spoiled.push((INCOMPLETE, format!("cannot write --junit {path}: {failure}")));
        }
        for (_, line) in &spoiled {
            out::complain(line);
        }
        if let Some((_, line)) = forgiven.first().filter(|_| spoiled.is_empty() && has_only_plain_failures(run)) {
            out::complain(line);
            return OK;
        }
        if self.go_json {
            let troubles: Vec<&str> = spoiled.iter().map(|(_, line)| line.as_str()).collect();
            let printed = Box::pin(go_json::print(context, run, exit_code(run, &spoiled), &troubles)).await;
            // Without a message, the reader has exited.
            if let Some(failure) = printed.err().filter(|failure| !failure.message.is_empty()) {
                out::complain(&format!("the output of -json is incomplete: {failure}"));
                spoiled.push((INCOMPLETE, failure.message));
            }
        }
        exit_code(run, &spoiled)
    }
}

fn exit_code(run: &RunSummary, spoiled: &[(u8, String)]) -> u8 {
    let not_built = spoiled.iter().any(|(code, _)| *code == COLLECT);
    match (run.exit_code(), spoiled.iter().map(|(code, _)| *code).min()) {
        (code, _) if not_built && !matches!(code, 124 | 130) => COLLECT,
        // The smallest of the possible codes is the worst one: failed comes before incomplete.
        (0 | 7 | INCOMPLETE, Some(code)) => code,
        (code, _) => code,
    }
}

/// Returns true if the run failed, and its framework has seen every reason for that.
fn has_only_plain_failures(run: &RunSummary) -> bool {
    let ledger = run.ledger.unwrap_or_default();
    let unseen = ledger.crashed + ledger.timed_out + ledger.infra + ledger.unaccounted() + run.attempts_repeated;
    run.verdict() == Verdict::Failed && !run.partial && unseen == 0
}

fn unwritable(option: &str, path: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot write {option} {}: {error}", path.display()))
}

pub(super) fn junit(path: &Path, run_id: &str) -> Result<(Junit, String), Failure> {
    let junit = Junit::create(path, run_id).map_err(|error| unwritable("--junit", path, &error))?;
    Ok((junit, path.display().to_string()))
}

pub(super) async fn write_junit(context: &Context, mut junit: Junit, run: &RunSummary) -> Result<(), Failure> {
    fill_junit(context, &mut junit, run).await?;
    finish_junit(junit, run)
}

fn finish_junit(junit: Junit, run: &RunSummary) -> Result<(), Failure> {
    junit.finish(run).map_err(|error| Failure::incomplete(error.to_string()))
}

async fn fill_junit(context: &Context, junit: &mut Junit, run: &RunSummary) -> Result<(), Failure> {
    let mut reader = Reader::open(&context.place).await?;
    let with_specs = is_framework(run);
    let mut request = ListTasksRequest { run_id: run.run_id.clone(), with_specs, ..Default::default() };
    let (mut left, mut batches) = (JUNIT_OUTPUT_BYTES_MAX, OutputBatches::default());
    let request_for = if junit.style().wants_passing_output() { outputs::printed } else { outputs::wanted };
    loop {
        let page = reader.tasks(&request).await?;
        let mut items = page.specs.iter().map(|spec| spec.item.as_str());
        let tests: BTreeSet<u32> = page
            .rows
            .iter()
            .zip(items.clone())
            .filter(|(_, item)| !item.is_empty())
            .map(|(row, _)| row.index)
            .collect();
        for rows in page.rows.chunks(OUTPUTS_AT_ONCE_MAX) {
            let has_room = left > 0;
            let wanted =
                |row: &TaskRow| request_for(&run.run_id, row).filter(|_| has_room && tests.contains(&row.index));
            let read = batches.read(rows, wanted, |wanted| outputs::read_once(&reader, wanted)).await;
            for (row, mut output) in rows.iter().zip(read) {
                let is_missed =
                    |wanted: &OutputRequest| output.is_none() && batches.worker_to_ask(row, wanted).is_some();
                if let Some(wanted) = wanted(row).filter(is_missed) {
                    output = outputs::read(&mut reader, wanted).await;
                }
                left = left.saturating_sub(output.as_ref().map_or(0, |output| output.len() as u64));
                junit.add(run, row, items.next().unwrap_or_default(), output.as_deref());
            }
        }
        if page.next_index == 0 {
            return Ok(());
        }
        request.from_index = page.next_index;
    }
}
