//! Runs one test with a command of its own that reports results. All its cases belong to that test, however many there
//! are.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use muster_frameworks::adapter::{Dialect, Parse};
use muster_frameworks::parse::{CaseEnd, Event, Format, junit};
use muster_frameworks::runner_protocol::{Item, Program, TestResult};

use super::matching::Matching;
use super::output::{self, Tee};
use super::tally::{Tally, judge};
use super::{Filled, filled, format_of, not_started, results};
use crate::child::{End, Process};
use crate::runner::Runner;
use crate::stream::{Step, Stream};

/// Information that was received about the test.
struct Received<'a> {
    item: &'a Item,
    matching: Matching<'a>,
    /// Cases with the test's own name. If there are any, only they count, because the command may also report tests
    /// that it did not run.
    own: Tally,
    all: Tally,
    skipped_all: Option<String>,
    problem: Option<String>,
    lost: bool,
}

/// Executes one test.
pub(super) fn execute(runner: &mut Runner, program: &Program, dialect: &Dialect, item: &Item) -> io::Result<()> {
    runner.begins(item.token)?;
    runner.flush()?;
    let since = Instant::now();
    let command = filled(runner, program, dialect, &[item.name()]);
    let parse = dialect.parse;
    let mut heard = Received {
        item,
        matching: Matching::new(parse, &program.cwd),
        own: Tally::default(),
        all: Tally::default(),
        skipped_all: None,
        problem: None,
        lost: false,
    };
    let ended = match format_of(dialect) {
        Some(format) => listen(runner, &command, format, &mut heard)?,
        None => read(runner, &command, &mut heard)?,
    };
    let mut result = match ended {
        Ok(end) => heard.result(end, parse),
        Err(error) => not_started(item, &command.program, &error),
    };
    result.output_lost = heard.lost;
    output::measure(item, &mut result);
    result.wall_us = u64::try_from(since.elapsed().as_micros()).ok();
    runner.ended(result)?;
    runner.flush()
}

/// End of a process, or the reason why it could not be started.
type Ended = Result<End, io::Error>;

/// Runs a command that reports events on its standard output.
fn listen(runner: &Runner, command: &Filled, format: Format, heard: &mut Received<'_>) -> io::Result<Ended> {
    let item = heard.item;
    let lost = Arc::new(AtomicBool::new(false));
    let started = output::open(item).and_then(|output| {
        let reader = Tee::new(format.reader(), output.try_clone()?, Arc::clone(&lost));
        Stream::start_apart(&command.program, Some(item), output, Box::new(reader))
    });
    let mut stream = match started {
        Ok(stream) => stream,
        Err(error) => return Ok(Err(error)),
    };
    loop {
        let mut events = Vec::new();
        let step = stream.step(runner, None, &mut events)?;
        events.into_iter().for_each(|event| heard.take(event));
        if let Step::Over(end) = step {
            heard.lost = lost.load(Ordering::Relaxed);
            return Ok(Ok(end));
        }
    }
}

/// Runs a command that writes its results to a file.
fn read(runner: &Runner, command: &Filled, heard: &mut Received<'_>) -> io::Result<Ended> {
    let item = heard.item;
    let Some(path) = &command.results else { return Ok(Err(io::Error::other("there is no file for its results"))) };
    let started = results::clear(path)
        .and_then(|()| output::open(item))
        .and_then(|output| Process::start(&command.program, &[], Some(item), output));
    let end = match started {
        Ok(mut process) => process.end(runner)?,
        Err(error) => return Ok(Err(error)),
    };
    match results::read(path) {
        Ok(cases) => {
            for case in &cases {
                heard.case(case);
                // The command may not have printed the output that is in the file.
                heard.lost |= !output::add(item, &case.output);
            }
        }
        Err(problem) => heard.problem = Some(problem),
    }
    Ok(Ok(end))
}

impl Received<'_> {
    fn take(&mut self, event: Event) {
        match event {
            Event::Ended(case) => self.case(&case),
            Event::SkippedAll(why) => self.skipped_all = Some(why),
            Event::Problem(text) => drop(self.problem.get_or_insert(text)),
            Event::Output { .. } | Event::Started { .. } | Event::Paused { .. } | Event::Continued { .. } => {}
        }
    }

    fn case(&mut self, case: &CaseEnd) {
        self.all.add(case);
        if self.matching.find(case, |name| name == self.item.name()).is_some() || junit::is_unnamed_failure(case) {
            self.own.add(case);
        }
    }

    fn result(&self, end: End, parse: Parse) -> TestResult {
        // All test points belong to this test, whatever their names are.
        let points = parse == Parse::Printed(Format::Tap);
        // A failed hook may be a case without the test's name.
        let explains_end = end.code != Some(0) && !self.own.has_failed() && self.all.has_failed();
        let tally = if points || self.own.is_empty() || explains_end { &self.all } else { &self.own };
        let (skipped_all, problem) = (self.skipped_all.as_deref(), self.problem.as_deref());
        let mut result = judge(self.item, tally, end, skipped_all, problem);
        // Without results, success of the command does not show the test's outcome.
        if parse == Parse::Junit && end.code == Some(0) && self.all.is_empty() {
            let why = problem.map_or_else(|| "its result file contains no test case".to_owned(), str::to_owned);
            result = super::not_here(self.item, format!("the framework reported nothing about it: {why}"));
        }
        result
    }
}
