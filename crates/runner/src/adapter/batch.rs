//! Runs several tests with one command. It is not known when each test runs, so all of them begin when the command
//! starts.
//!
//! Results are reported as they arrive, but the last one is held until the process has ended. If the process fails
//! although no test failed, the run must not pass. Then the last test fails, because a shared teardown belongs to it. A
//! test without a report is run again, alone, if the process died or failed. Otherwise the framework does not have that
//! test. A results file is read after the end, so all its tests can still run alone to find the cause of a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use muster_frameworks::adapter::Dialect;
use muster_frameworks::parse::{CaseEnd, CaseOutcome, Event, Format};
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};

use super::matching::{Containers, Matching};
use super::tally::Tally;
use super::{Filled, crashed, filled, format_of, not_here, not_started, output, results};
use crate::child::{End, Process};
use crate::complain;
use crate::limits::{BATCH_TAIL_BYTES_MAX, SETTLE_MAX, STRANGERS_TOLD_MAX};
use crate::process_end::{how, suspect};
use crate::runner::Runner;
use crate::stream::{Step, Stream};

/// Exit codes of a shell that cannot start or find a command.
const NOT_STARTED: [i32; 2] = [126, 127];
/// Exit codes of a shell whose command got SIGKILL or SIGTERM.
const KILLED: [i32; 2] = [137, 143];
const SHARED_OUTPUT: &[u8] = b"[this is from a process that the test has shared with others]\n";

/// A process and its tests.
struct BatchProcess<'a> {
    matching: Matching<'a>,
    /// Tests without a result, by id.
    waiting: BTreeMap<String, Item>,
    /// Ids of tests whose result was reported or is held.
    reported: BTreeSet<String>,
    /// Result of the last test.
    held: Option<(Item, TestResult)>,
    any_failed: bool,
    /// Number of reported cases that match no requested test.
    strangers: usize,
    first_stranger: Option<String>,
    skipped_all: Option<String>,
    problem: Option<String>,
    /// Failure that was reported too late or for no requested test. It must not be lost.
    fault: Option<String>,
    /// Output of the batch in which this test became a suspect. It is dropped if the test fails alone.
    shared_output: Vec<u8>,
    alone: bool,
    since: Instant,
}

/// Executes tests in one process.
pub(super) fn execute(runner: &mut Runner, program: &Program, dialect: &Dialect, items: Vec<Item>) -> io::Result<()> {
    for item in &items {
        runner.begins(item.token)?;
    }
    runner.flush()?;
    let ids: Vec<&str> = items.iter().map(Item::name).collect();
    let command = filled(runner, program, dialect, &ids);
    let alone = items.len() == 1;
    let from = runner.printed.bytes()?;
    runner.printed.account(from);
    let mut course = BatchProcess {
        matching: Matching::new(dialect.parse, &program.cwd),
        waiting: items.iter().map(|item| (item.name().to_owned(), item.clone())).collect(),
        reported: BTreeSet::new(),
        held: None,
        any_failed: false,
        strangers: 0,
        first_stranger: None,
        skipped_all: None,
        problem: None,
        fault: None,
        shared_output: items.first().filter(|_| alone).map(output::take).transpose()?.unwrap_or_default(),
        alone,
        since: Instant::now(),
    };
    let ended = match format_of(dialect) {
        Some(format) => course.listen(runner, &command, format, items.first().filter(|_| alone))?,
        None => course.read(runner, &command, items.first().filter(|_| alone))?,
    };
    match ended {
        Ok(end) => course.over(runner, end, from)?,
        Err(error) => {
            for item in &items {
                runner.ended(not_started(item, &command.program, &error))?;
            }
        }
    }
    let until = runner.printed.bytes()?;
    runner.printed.account(until);
    runner.flush()
}

impl BatchProcess<'_> {
    /// Runs a command that reports events on its standard output.
    fn listen(
        &mut self,
        runner: &mut Runner,
        command: &Filled,
        format: Format,
        alone: Option<&Item>,
    ) -> io::Result<Result<End, io::Error>> {
        let output = runner.printed.descriptor()?;
        let mut stream = match Stream::start_apart(&command.program, alone, output, format.reader()) {
            Ok(stream) => stream,
            Err(error) => return Ok(Err(error)),
        };
        let mut silence_max = Some(SETTLE_MAX);
        loop {
            let mut events = Vec::new();
            let step = stream.step(runner, silence_max, &mut events)?;
            // One notice of silence is enough until output arrives again.
            silence_max = (step != Step::Silence).then_some(SETTLE_MAX);
            for event in events {
                self.take(runner, event)?;
            }
            runner.flush()?;
            if let Step::Over(end) = step {
                return Ok(Ok(end));
            }
        }
    }

    /// Runs a command that writes its results to a file.
    fn read(
        &mut self,
        runner: &mut Runner,
        command: &Filled,
        alone: Option<&Item>,
    ) -> io::Result<Result<End, io::Error>> {
        let Some(path) = &command.results else {
            return Ok(Err(io::Error::other("there is no file for its results")));
        };
        let output = runner.printed.descriptor()?;
        let started = results::clear(path).and_then(|()| Process::start(&command.program, &[], alone, output));
        let end = match started {
            Ok(mut process) => process.end(runner)?,
            Err(error) => return Ok(Err(error)),
        };
        match results::read(path) {
            Ok(cases) => self.take_all(runner, &cases, end)?,
            Err(problem) => self.problem = Some(problem),
        }
        Ok(Ok(end))
    }

    /// Processes all cases of a file. Several cases of the same test are combined into one result.
    fn take_all(&mut self, runner: &mut Runner, cases: &[CaseEnd], end: End) -> io::Result<()> {
        let containers = Containers::new(self.matching, self.waiting.keys());
        let mut by_test: BTreeMap<String, Vec<&CaseEnd>> = BTreeMap::new();
        for case in cases {
            let name = self.matching.find(case, |name| self.waiting.contains_key(name));
            match name.or_else(|| containers.find(case)) {
                Some(name) => by_test.entry(name.to_owned()).or_default().push(case),
                None => self.stranger(case),
            }
        }
        let all_are_green = by_test.len() == self.waiting.len()
            && by_test.values().flatten().all(|case| case.outcome != CaseOutcome::Failed);
        if !self.alone && (self.fault.is_some() || (all_are_green && end.code != Some(0))) {
            // Any test may be the cause, so all stay without a result and become suspects.
            return Ok(());
        }
        for (name, cases) in by_test {
            let Some(item) = self.waiting.remove(&name) else { continue };
            let (mut tally, mut lost) = (Tally::default(), false);
            for case in cases {
                tally.add(case);
                lost |= !output::add(&item, &case.output);
            }
            let mut result = tally.result(&item);
            (result.wall_us, result.output_lost) = (tally.wall_us(), lost);
            self.tell(runner, name, item, result)?;
        }
        Ok(())
    }

    fn take(&mut self, runner: &mut Runner, event: Event) -> io::Result<()> {
        match event {
            Event::Ended(case) => return self.case(runner, case),
            Event::Output { id, bytes } => {
                let waiting = &self.waiting;
                let name = id.as_deref().and_then(|id| self.matching.find_id(id, |name| waiting.contains_key(name)));
                let item = name.and_then(|name| waiting.get(name));
                if !item.is_some_and(|item| output::add(item, &bytes)) {
                    runner.printed.add(&bytes);
                }
            }
            Event::SkippedAll(why) => self.skipped_all = Some(why),
            Event::Problem(text) => drop(self.problem.get_or_insert(text)),
            Event::Started { .. } | Event::Paused { .. } | Event::Continued { .. } => {}
        }
        Ok(())
    }

    fn case(&mut self, runner: &mut Runner, case: CaseEnd) -> io::Result<()> {
        let Some(name) = self.matching.find(&case, |name| self.waiting.contains_key(name)).map(str::to_owned) else {
            self.stranger(&case);
            return Ok(());
        };
        let Some(item) = self.waiting.remove(&name) else { return Ok(()) };
        let mut tally = Tally::default();
        tally.add(&case);
        let mut result = tally.result(&item);
        let now = Instant::now();
        let elapsed_us = u64::try_from((now - self.since).as_micros()).unwrap_or(u64::MAX);
        self.since = now;
        result.wall_us = case.wall_us.or(Some(elapsed_us));
        result.output_lost = !output::add(&item, &case.output);
        self.tell(runner, name, item, result)
    }

    /// Reports a result, or holds it if it is the last one.
    fn tell(&mut self, runner: &mut Runner, name: String, item: Item, mut result: TestResult) -> io::Result<()> {
        self.reported.insert(name);
        self.any_failed |= result.outcome == Outcome::Failed;
        output::measure(&item, &mut result);
        if self.waiting.is_empty() && self.held.is_none() {
            self.held = Some((item, result));
            return Ok(());
        }
        runner.ended(result)
    }

    /// Handles a case that matches no requested test, or a second case of a test that already has its result. It does
    /// not count as a result, but a failure must not be lost.
    fn stranger(&mut self, case: &CaseEnd) {
        let again = self.matching.find(case, |name| self.reported.contains(name)).is_some();
        let what = if again { "was reported a second time" } else { "was reported but not requested" };
        self.strangers += 1;
        if self.strangers <= STRANGERS_TOLD_MAX {
            complain(&format!("{:?} {what}", case.id));
        }
        if !again {
            self.first_stranger.get_or_insert_with(|| case.id.clone());
        }
        if case.outcome == CaseOutcome::Failed {
            self.fault.get_or_insert_with(|| format!("{} {what}, as failed: {}", case.id, case.message));
        }
    }

    /// Reports all remaining results after the process has ended.
    fn over(mut self, runner: &mut Runner, end: End, from: u64) -> io::Result<()> {
        if let Some((item, reported)) = self.held.take() {
            let mut result = self.last(&item, reported.clone(), end);
            if result.outcome != reported.outcome {
                add_printed(runner, &item, &mut result, from)?;
            } else if result.outcome != Outcome::Failed {
                // If all suspects pass, the keeper fails the last one, and this output explains why.
                result.output_lost |= !output::add(&item, &self.shared_output);
                output::measure(&item, &mut result);
            }
            return runner.ended(result);
        }
        for item in std::mem::take(&mut self.waiting).into_values() {
            let mut result = self.missing(&item, end);
            add_printed(runner, &item, &mut result, from)?;
            runner.ended(result)?;
        }
        Ok(())
    }

    /// Returns the final version of the held result, now that the end of the process is known.
    fn last(&mut self, item: &Item, result: TestResult, end: End) -> TestResult {
        let green = matches!(result.outcome, Outcome::Passed | Outcome::Skipped);
        let process = match (end.code, self.problem.take()) {
            // A retry of this test alone would hide a crash that another one has caused.
            (None, _) if green && !self.alone && end.is_own() => return suspect(result, end),
            (None, _) if green => return TestResult { output_bytes: result.output_bytes, ..crashed(item, end) },
            _ if self.any_failed => None,
            (Some(0), problem) => problem,
            (_, Some(problem)) => Some(format!("{}: {problem}", how(end))),
            (_, None) => Some(format!("its process ended with {}, though none of its tests failed", how(end))),
        };
        match self.fault.take().or(process).filter(|_| green) {
            Some(message) => {
                let (outcome, phase) = (Outcome::Failed, "teardown".to_owned());
                TestResult { outcome, phase, message, expectation: None, ..result }
            }
            None => result,
        }
    }

    /// Returns the result of a test about which nothing was reported.
    fn missing(&self, item: &Item, end: End) -> TestResult {
        let result = |outcome, phase: &str, message| TestResult {
            token: item.token,
            outcome,
            phase: phase.to_owned(),
            message,
            ..TestResult::default()
        };
        let is_silent = self.reported.is_empty() && self.strangers == 0;
        let has_failed = end.code.is_none_or(|code| code != 0 && !(is_silent && NOT_STARTED.contains(&code)));
        match (&self.fault, &self.skipped_all) {
            _ if !self.alone && (has_failed || self.fault.is_some()) => {
                TestResult { crash: self.unexplained(end), ..suspect(result(Outcome::Suspect, "", String::new()), end) }
            }
            (Some(fault), _) => result(Outcome::Failed, "teardown", fault.clone()),
            _ if end.code.is_none() => crashed(item, end),
            _ if has_failed => result(Outcome::Failed, "call", self.nothing_reported(end)),
            (_, Some(why)) if is_silent && end.code == Some(0) => result(Outcome::Skipped, "", why.clone()),
            _ => not_here(item, self.nothing_reported(end)),
        }
    }

    /// Describes an end that must fail the run even if all suspects pass alone. Returns an empty text for other ends.
    fn unexplained(&self, end: End) -> String {
        match end.code {
            _ if self.fault.is_some() => "a failure of no requested test".to_owned(),
            Some(code) if self.any_failed || KILLED.contains(&code) => String::new(),
            _ if end.is_own() => how(end),
            _ => String::new(),
        }
    }

    fn nothing_reported(&self, end: End) -> String {
        let mut message = format!("the framework reported nothing about it ({})", how(end));
        if let Some(problem) = &self.problem {
            message = format!("{message}: {problem}");
        }
        if let Some(stranger) = &self.first_stranger {
            message = format!("{message}; it reported {stranger}, which was not requested");
        }
        message
    }
}

/// Adds the end of the output that belongs to no test, because it may contain the reason. The process began at `from`.
fn add_printed(runner: &mut Runner, item: &Item, result: &mut TestResult, from: u64) -> io::Result<()> {
    let until = runner.printed.bytes()?;
    let from = from.max(until.saturating_sub(BATCH_TAIL_BYTES_MAX));
    if until > from {
        let heading = if result.outcome == Outcome::Suspect { SHARED_OUTPUT } else { b"" };
        let copied = output::add(item, heading)
            && runner.printed.part(from, until).is_ok_and(|part| output::add_from(item, part));
        result.output_lost |= !copied;
    }
    output::measure(item, result);
    Ok(())
}
