//! One process and its tests.

mod ends;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use muster_frameworks::parse::{CaseEnd, CaseOutcome, Event, Format, GoNote, GoWrites};
use muster_frameworks::runner_protocol::{Item, Program, TestResult};

use super::flags::TestFlags;
use super::main_output::{self, BEFORE, SHUFFLED};
use super::meanwhile::Meanwhile;
use super::reason::Sources;
use super::test::{Stage, Test};
use super::time_limit::TimeLimit;
use crate::limits::{NOBODYS_BYTES_MAX, SETTLE_MAX};
use crate::runner::Runner;
use crate::stream::{Step, Stream};
use crate::termination::DelayedTermination;

/// A process and its remaining tests.
pub(super) struct BatchProcess<'a> {
    program: &'a Program,
    asked: &'a TestFlags,
    alone: bool,
    /// By name.
    tests: &'a mut BTreeMap<String, Test>,
    /// Names of the running tests, as of the last output. Searching all tests for each line would take quadratic time.
    in_flight: BTreeSet<String>,
    sources: Sources,
    limit: TimeLimit,
    /// True if it was killed at its limit. That counts as a failure, because a crash retry could hide the hang.
    was_overdue: bool,
    /// Number of tests that have ended in this process.
    ended: usize,
    /// Number of ended tests that failed, and below it the name of the first one.
    failed: usize,
    first_failed: String,
    /// True if the last ended test panicked, which also ends the process.
    panicked: bool,
    /// True if the program has reported that there are no more tests.
    finished: bool,
    /// True if the keeper knows that the last test is practically over.
    settled: bool,
    /// Output that belongs to no test, printed since the tests were finished or since a test began. Its beginning is
    /// the most informative part.
    nobodys: Vec<u8>,
    /// Output before the first test, until a failure shows it. `None` if no test has begun.
    before: Option<Vec<u8>>,
    /// `None` until a parallel test has continued, and if all output is shown anyway.
    meanwhile: Option<Meanwhile>,
    /// Line with the order of the tests, if the order is random.
    shuffled: Vec<u8>,
    /// Reason for which the program died.
    death: Option<String>,
    /// First failure of a test that had already ended: `TestMain` may run all tests several times.
    failed_again: Option<String>,
    /// Result of the very last test. It is held because a later failure of the program may still change it.
    last: Option<(Item, TestResult)>,
}

impl<'a> BatchProcess<'a> {
    pub(super) fn new(
        program: &'a Program,
        asked: &'a TestFlags,
        alone: bool,
        limit: TimeLimit,
        tests: &'a mut BTreeMap<String, Test>,
    ) -> Self {
        Self {
            program,
            asked,
            alone,
            tests,
            in_flight: BTreeSet::new(),
            sources: Sources::default(),
            limit,
            was_overdue: false,
            ended: 0,
            failed: 0,
            first_failed: String::new(),
            panicked: false,
            finished: false,
            settled: false,
            nobodys: Vec::new(),
            before: None,
            meanwhile: None,
            shuffled: Vec::new(),
            death: None,
            failed_again: None,
            last: None,
        }
    }

    /// Runs the process to its end. Remaining tests then continue in another one, unless the keeper has stopped it.
    pub(super) fn run(mut self, runner: &mut Runner) -> io::Result<ControlFlow<()>> {
        let mut stream = match self.start() {
            Ok(stream) => stream,
            Err(error) => {
                return self.give_up(runner, &format!("cannot be started: {error}")).map(ControlFlow::Continue);
            }
        };
        let termination = DelayedTermination::begin()?;
        let (mut events, mut settled_at) = (Vec::new(), Instant::now());
        loop {
            runner.flush()?;
            let step = stream.step(runner, self.patience(), &mut events)?;
            // A test that prints all the time must not hold back the result of another.
            if step == Step::More && settled_at.elapsed() >= SETTLE_MAX {
                stream.settle(&mut events);
                settled_at = Instant::now();
            }
            let has_moved = events.iter().any(|event| matches!(event, Event::Started { .. } | Event::Ended(_)));
            for event in events.drain(..) {
                self.event(runner, event)?;
            }
            let is_cut_short = matches!(step, Step::Over(_)) && !self.finished;
            if termination.is_due() || (is_cut_short && runner.is_told()?) {
                // The keeper has stopped it, and reports these tests with what it finds in their files.
                self.tests.values_mut().for_each(Test::save_output);
                return Ok(ControlFlow::Break(()));
            }
            self.in_flight.retain(|name| self.tests.get(name).is_some_and(Test::is_running));
            for name in &self.in_flight {
                let decided = self.tests.get_mut(name).filter(|test| test.undecided() == Some(Duration::ZERO));
                decided.map_or(Ok(()), |test| test.begin(runner))?;
            }
            let is_limited =
                self.in_flight.iter().any(|name| self.tests.get(name).is_some_and(Test::is_in_first_round));
            self.limit.note_tests(has_moved, is_limited && !self.finished, Instant::now());
            match step {
                Step::More | Step::Silence if self.left() == Some(Duration::ZERO) => {
                    self.was_overdue = true;
                    self.death.get_or_insert_with(|| self.limit.reason());
                    stream.kill();
                }
                Step::More => {}
                Step::Silence => self.settle(runner)?,
                Step::Over(end) => {
                    drop(termination);
                    let (has_died, has_timed_out) = (!self.finished && end.code != Some(0), self.has_timed_out());
                    self.over(runner, end)?;
                    let repeated = if has_died || !self.tests.is_empty() { runner.program_died()? } else { Vec::new() };
                    // Repeating the earlier tests could reach -timeout again.
                    let repeated = repeated.into_iter().filter(|_| !has_timed_out);
                    self.tests.extend(repeated.map(|item| (item.name().to_owned(), Test::new(item, false))));
                    return runner.flush().map(ControlFlow::Continue);
                }
            }
        }
    }

    fn start(&self) -> io::Result<Stream> {
        let alone = self.tests.values().next().filter(|_| self.alone).map(|test| &test.item);
        if self.asked.marked {
            return Stream::start(self.program, &[], alone, Format::GoMarked);
        }
        let by_writes = Stream::start_in_writes(self.program, alone, |part_bytes| Box::new(GoWrites::new(part_bytes)))?;
        by_writes.map_or_else(|| Stream::start(self.program, &[], alone, Format::GoText), Ok)
    }

    /// Returns the maximum time to wait for the program's next output.
    fn patience(&self) -> Option<Duration> {
        let settles = (self.in_flight.len() > 1 || self.finished && !self.settled).then_some(SETTLE_MAX);
        self.in_flight
            .iter()
            .filter_map(|name| self.tests.get(name)?.undecided())
            .chain(settles)
            .chain(self.left())
            .min()
    }

    /// Returns the time until the process is killed.
    fn left(&self) -> Option<Duration> {
        self.limit.left(Instant::now()).filter(|_| !self.was_overdue)
    }

    /// Handles a program that has no more tests but takes time to end. That time must not count for the last test.
    fn settle(&mut self, runner: &mut Runner) -> io::Result<()> {
        if !self.finished || std::mem::replace(&mut self.settled, true) {
            return Ok(());
        }
        let mut running = self.tests.values_mut().filter(|test| test.is_running());
        if let (Some(test), None) = (running.next(), running.next()) {
            test.begin(runner)?;
            runner.ended(test.pending())?;
        }
        Ok(())
    }

    fn event(&mut self, runner: &mut Runner, mut event: Event) -> io::Result<()> {
        if let Event::Ended(end) = &mut event {
            self.sources.choose_reason(end, &self.program.cwd);
        }
        match event {
            Event::Started { id } => {
                (self.finished, self.panicked) = (false, false);
                let printed = std::mem::take(&mut self.nobodys);
                if !self.asked.verbose {
                    self.before.get_or_insert_with(|| main_output::section(BEFORE, &printed));
                } else if let Some(test) = self.tests.get_mut(top(&id)) {
                    test.held.add(&test.item, &main_output::section("", &printed));
                }
                self.tests.get_mut(&id).into_iter().for_each(|test| test.goes(Stage::Running));
                self.in_flight.insert(id);
            }
            Event::Paused { id } => self.tests.get_mut(&id).into_iter().for_each(|test| test.goes(Stage::Paused)),
            Event::Continued { id } => {
                self.panicked = false;
                if let Some(test) = self.tests.get_mut(&id) {
                    if !self.alone && !self.asked.verbose && test.stage == Stage::Paused {
                        test.continued_at = Some(self.meanwhile.get_or_insert_default().position());
                    }
                    test.goes(Stage::Running);
                    test.begin(runner)?;
                }
                self.in_flight.insert(id);
            }
            Event::Output { id: Some(id), bytes } => {
                let Some(test) = self.tests.get_mut(top(&id)) else { return Ok(()) };
                let note = GoNote::of(&bytes, &id).inspect(|note| test.attributes.add(&id, *note));
                if self.asked.verbose || (note.is_none() && !is_frame(&bytes, &id)) {
                    test.output(&id, &bytes);
                    self.meanwhile.iter_mut().for_each(|meanwhile| meanwhile.add(Some(test.item.token), &bytes));
                }
            }
            Event::Output { id: None, bytes } => self.nobodys(&bytes),
            Event::Ended(end) if top(&end.id) == end.id => return self.test_ended(runner, end),
            Event::Ended(end) => {
                let test = self.tests.get_mut(top(&end.id));
                test.into_iter().for_each(|test| test.subtest_ended(end.clone()));
            }
            Event::Problem(death) => self.death = Some(death),
            Event::SkippedAll(_) => {}
        }
        Ok(())
    }

    fn nobodys(&mut self, bytes: &[u8]) {
        if matches!(bytes.trim_ascii(), b"PASS" | b"FAIL") {
            self.finished = true;
            // Without verbose output, this is all that is known about the tests.
            if self.ended > 0 {
                self.nobodys.clear();
            }
            return;
        }
        if self.ended == 0 && bytes.starts_with(SHUFFLED) {
            self.shuffled = bytes.to_vec();
        }
        self.meanwhile.iter_mut().for_each(|meanwhile| meanwhile.add(None, bytes));
        let room = NOBODYS_BYTES_MAX.saturating_sub(self.nobodys.len());
        self.nobodys.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// Gives the first failure what the program has printed before its tests.
    fn show_main(&mut self, test: &mut Test) {
        test.held.add(&test.item, &self.before.replace(Vec::new()).unwrap_or_default());
    }

    fn test_ended(&mut self, runner: &mut Runner, mut end: CaseEnd) -> io::Result<()> {
        let rounds = self.asked.rounds_of(&end.id);
        let Some(test) = self.tests.get_mut(&end.id) else {
            if end.outcome == CaseOutcome::Failed && self.failed_again.is_none() {
                self.failed_again = Some(format!("{} failed when TestMain ran it again: {}", end.id, end.message));
            }
            return Ok(());
        };
        test.begin(runner)?;
        if test.goes_on(&mut end, rounds) {
            return runner.ended(test.pending());
        }
        let Some(mut test) = self.tests.remove(&end.id) else { return Ok(()) };
        if end.outcome == CaseOutcome::Failed {
            test.held.add(&test.item, &self.shuffled);
            if let Some((meanwhile, position)) = self.meanwhile.as_ref().zip(test.continued_at) {
                test.held.add(&test.item, &meanwhile.lacked_by(test.item.token, position));
            }
            self.show_main(&mut test);
            if self.failed == 0 {
                self.first_failed.clone_from(&end.id);
            }
            self.failed += 1;
        }
        let (item, result) = test.ended(&end, &self.program.cwd);
        self.ended += 1;
        self.panicked = end.outcome == CaseOutcome::Failed && result.message.contains("panic: ");
        if self.tests.is_empty() {
            self.last = Some((item, result));
            return Ok(());
        }
        runner.ended(result)
    }
}

/// Returns the name of the test that a subtest belongs to.
fn top(id: &str) -> &str {
    id.split('/').next().unwrap_or_default()
}

/// Returns true if the line only reports that the test begins, continues, passed or was skipped.
fn is_frame(line: &[u8], id: &str) -> bool {
    let words: [&[u8]; 4] = [b"=== RUN   ", b"=== PAUSE ", b"=== CONT  ", b"=== NAME  "];
    let passed = |word: &str| line.starts_with(format!("--- {word}: {id} (").as_bytes());
    let names_it = |word: &&[u8]| line.strip_prefix(*word).is_some_and(|name| name.starts_with(top(id).as_bytes()));
    words.iter().any(names_it) || passed("PASS") || passed("SKIP")
}
