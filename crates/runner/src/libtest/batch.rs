//! Runs one test process and reports the results of its tests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_frameworks::parse::libtest_text::{announced_tests, behind_mark, past_capture};
use muster_frameworks::runner_protocol::{Item, Outcome, TestResult};
use rustix::event::{PollFd, PollFlags, poll};

use super::call::{Call, Scope};
use super::flight::{Flight, Since};
use super::log::{Entry, Log};
use super::lost_log::{self, LostLog};
use super::plain::Cause;
use super::results::{add_all_past_capture, add_output, add_unexplained, bytes_of, failure, holds, said, spoilt};
use super::sections::{self, Wanted};
use super::summary;
use super::{Over, alone, not_here, plain};
use crate::child::{End, Process};
use crate::limits::TAIL_BYTES_MAX;
use crate::process_end::{ended_with, how, suspect, with_crash_output};
use crate::runner::Runner;

/// Exit code of the harness when a test has failed.
const EXIT_FAILED: i32 = 101;
/// Header for output that cannot be attributed to one test.
const PAST_CAPTURE: &[u8] = b"\n---- printed past the test harness meanwhile, by this test or others ----\n";

/// A test process and its remaining tests.
pub(super) struct BatchProcess<'a> {
    call: &'a Call,
    alone: bool,
    again_max: Duration,
    /// Tests without a result, by name. They run in this order.
    waiting: &'a mut BTreeMap<String, Item>,
    begun: &'a mut BTreeSet<u64>,
    /// Their names.
    pending: BTreeSet<String>,
    /// Names of all its tests.
    names: BTreeSet<String>,
    flight: Flight,
    /// Tests that have ended but whose output is not known yet, in the order in which they ended.
    ended: Vec<Ended>,
    /// Result of the very last test. It is held because a later failure of the program may still change it.
    last: Option<(Item, TestResult)>,
    /// Number of bytes that had been printed when the log last showed that tests were left.
    printed_bytes: u64,
    heard: bool,
}

struct Ended {
    item: Item,
    failed: bool,
    wall_us: Option<u64>,
    why: String,
    /// Output that bypassed the capture while the test ran beside others.
    past: Vec<u8>,
}

impl<'a> BatchProcess<'a> {
    /// `printed_bytes`: number of bytes that had been printed before this process started.
    pub(super) fn new(
        call: &'a Call,
        scope: Scope,
        again_max: Duration,
        waiting: &'a mut BTreeMap<String, Item>,
        begun: &'a mut BTreeSet<u64>,
        printed_bytes: u64,
    ) -> Self {
        let flight = Flight::new(waiting.keys().cloned(), call.threads, Since { at: Instant::now(), printed_bytes });
        let names: BTreeSet<String> = waiting.keys().cloned().collect();
        let (alone, pending, ended, last, heard) = (scope == Scope::Alone, names.clone(), Vec::new(), None, false);
        Self { call, alone, again_max, waiting, begun, pending, names, flight, ended, last, printed_bytes, heard }
    }

    /// Runs the process until it exits. Tests that are still in `waiting` afterwards have not begun.
    pub(super) fn run(mut self, runner: &mut Runner, log: &mut Log) -> io::Result<Over> {
        log.clear()?;
        let from = self.printed_bytes;
        runner.printed.account(from);
        let mut process = match self.start(runner) {
            Ok(process) => process,
            Err(error) => {
                let why = format!("cannot start {}: {error}", self.call.program.argv[0]);
                for (_, item) in std::mem::take(self.waiting) {
                    self.begin(runner, &item)?;
                    runner.ended(not_here(&item, &why))?;
                }
                return Ok(Over::Whole);
            }
        };
        self.begin_more(runner)?;
        loop {
            runner.flush()?;
            let ended = wait(runner, &process, log)?;
            let printed_bytes = runner.printed.bytes()?;
            log.receive()?;
            while let Some(entry) = log.entry(&self.pending) {
                self.test_ended(runner, entry)?;
            }
            if ended {
                break;
            }
            self.printed_bytes = printed_bytes;
        }
        let end = process.wait()?;
        self.process_ended(runner, end, from)
    }

    fn start(&self, runner: &Runner) -> io::Result<Process> {
        let Call { program, args, .. } = self.call;
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        match self.waiting.values().next().filter(|_| self.alone) {
            Some(item) => Process::start(program, &args, Some(item), alone::output_of(item)?),
            None => Process::start(program, &args, None, runner.printed.pipe()?),
        }
    }

    fn begin(&mut self, runner: &mut Runner, item: &Item) -> io::Result<()> {
        if self.begun.insert(item.token) { runner.begins(item.token) } else { Ok(()) }
    }

    /// Reports the tests that the harness begins now.
    fn begin_more(&mut self, runner: &mut Runner) -> io::Result<()> {
        let now = Since { at: Instant::now(), printed_bytes: self.printed_bytes };
        while let Some(name) = self.flight.begin(now) {
            let token = self.waiting.get(&name).map(|item| item.token).filter(|token| self.begun.insert(*token));
            token.map_or(Ok(()), |token| runner.begins(token))?;
        }
        Ok(())
    }

    fn test_ended(&mut self, runner: &mut Runner, entry: Entry) -> io::Result<()> {
        self.heard = true;
        self.pending.remove(&entry.name);
        let Some(item) = self.waiting.remove(&entry.name) else { return Ok(()) };
        self.begin(runner, &item)?;
        let since = self.flight.end(&entry.name);
        let wall_us = u64::try_from(since.at.elapsed().as_micros()).ok();
        let outcome = entry.word.outcome();
        let (token, failed) = (item.token, outcome == Outcome::Failed);
        if failed || (outcome == Outcome::Passed && self.call.shows_output) {
            // The result is reported now, in case the process dies. The output follows when all tests are over.
            let message = if failed { said(&entry.why, b"") } else { String::new() };
            runner.ended(TestResult { token, outcome, message, wall_us, more: true, ..Default::default() })?;
            let past = if failed { self.past_capture(runner, since)? } else { Vec::new() };
            self.ended.push(Ended { item, failed, wall_us, why: entry.why, past });
            return self.begin_more(runner);
        }
        let result = TestResult { token, outcome, message: entry.why, wall_us, ..Default::default() };
        if !self.alone && !self.call.shows_output && (self.flight.is_parallel() || self.ended.is_empty()) {
            runner.printed.account(self.flight.printed_before().unwrap_or(self.printed_bytes));
        }
        if self.waiting.is_empty() {
            self.last = Some((item, result));
            return Ok(());
        }
        runner.ended(result)?;
        self.begin_more(runner)
    }

    /// Returns the output that bypassed the capture since then, if several tests run at once.
    fn past_capture(&self, runner: &Runner, since: Since) -> io::Result<Vec<u8>> {
        if self.alone || !self.flight.is_parallel() {
            return Ok(Vec::new());
        }
        Ok(past_capture(&runner.printed.last_since(since.printed_bytes)?))
    }

    fn process_ended(mut self, runner: &mut Runner, end: End, from: u64) -> io::Result<Over> {
        let until = runner.printed.bytes()?;
        let tail_from = from.max(until.saturating_sub(TAIL_BYTES_MAX));
        let tail = self.tail(runner, tail_from, until)?;
        if !self.heard && end.code.is_some() && holds(&tail, "Unrecognized option: 'logfile'") {
            return self.one_by_one();
        }
        let has_failed = !self.waiting.is_empty() || self.ended.iter().any(|ended| ended.failed);
        let is_refused = has_failed && end.code.is_some() && plain::is_needed(&tail);
        let has_run_tests = self.heard || summary::has_begun(&tail);
        if is_refused && !has_run_tests && !self.call.all {
            // A runner with its own options, such as that of wasm-bindgen.
            return self.one_by_one();
        }
        if is_refused && self.call.all {
            self.waiting.extend(self.ended.drain(..).map(|ended| (ended.item.name().to_owned(), ended.item)));
            self.last.take().map_or(Ok(()), |(_, last)| runner.ended(last))?;
            return Ok(Over::Refused(if has_run_tests { Cause::Test } else { Cause::Runner }));
        }
        let is_log_short = !self.waiting.is_empty() && matches!(end.code, Some(0 | EXIT_FAILED));
        if let Some(lost) = is_log_short.then(|| lost_log::detect(&tail, self.waiting.keys())).flatten() {
            let cause = if has_run_tests { Cause::Test } else { Cause::NoAccess };
            let ended = plain::Ended { call: self.call, cause, end, printed: from..until, has_stalled: false };
            return self.without_log(runner, lost, &ended);
        }
        if end.code == Some(0) && self.waiting.is_empty() && ends_well(&tail) {
            // These entries came from children that tests have started with their own arguments.
            self.ended.iter_mut().for_each(|ended| ended.failed = false);
        }
        self.tell_ended(runner, end, from, until)?;
        if end.signal > 0 && runner.is_told()? {
            // The keeper has killed the process and knows the reason.
            return Ok(Over::Stopped);
        }
        let program = &self.call.program.argv[0];
        // A test may print a summary too, and then end the process.
        let has_summary = matches!(end.code, Some(0 | EXIT_FAILED))
            && holds(&tail, "test result: ")
            && (self.waiting.is_empty() || self.lacks_tests(runner, &tail, from..until)?);
        if has_summary {
            // The harness has run all requested tests, so the program does not contain the remaining ones.
            for (name, item) in std::mem::take(self.waiting) {
                self.begin(runner, &item)?;
                let why = format!("{program} has no test {name}: was it rebuilt?");
                runner.ended(not_here(&item, &why))?;
            }
        } else if self.flight.running().nth(1).is_some() {
            self.several_in_flight(runner, end, !self.heard && !holds(&tail, "\nrunning "))?;
        } else if let Some((item, behind)) = self.in_flight(&tail) {
            let own = match behind {
                Some(behind) => tail_from + behind as u64..until,
                None => self.beginning_of(runner, &item, until)..until,
            };
            self.tell_crashed(runner, &item, end, own)?;
        }
        runner.printed.account(until);
        if !has_summary {
            self.waiting.extend(runner.program_died()?.into_iter().map(|item| (item.name().to_owned(), item)));
        }
        Ok(Over::Whole)
    }

    fn without_log(mut self, runner: &mut Runner, lost: LostLog, ended: &plain::Ended<'_>) -> io::Result<Over> {
        if lost == LostLog::Finished && !self.alone {
            let mut rest = std::mem::take(self.waiting);
            rest.values().try_for_each(|item| self.begin(runner, item))?;
            rest.extend(self.ended.drain(..).map(|ended| (ended.item.name().to_owned(), ended.item)));
            ended.report(runner, &mut rest, None)?;
            *self.waiting = rest;
            return Ok(Over::Whole);
        }
        self.tell_ended(runner, ended.end, ended.printed.start, ended.printed.end)?;
        if self.alone { self.one_by_one() } else { Ok(Over::Refused(ended.cause)) }
    }

    /// Lets each test run without a log. The complaint about the log must not stay in the output of a single test.
    fn one_by_one(&self) -> io::Result<Over> {
        for item in self.waiting.values().filter(|_| self.alone) {
            File::create(&item.output)?;
        }
        Ok(Over::WithoutLog)
    }

    /// Returns true if the harness has announced fewer tests than it was asked for.
    fn lacks_tests(&self, runner: &Runner, tail: &[u8], printed: Range<u64>) -> io::Result<bool> {
        let mut head = Vec::new();
        runner.printed.part(printed.start, printed.end)?.take(TAIL_BYTES_MAX).read_to_end(&mut head)?;
        let mut lines = if self.alone { tail } else { &head }.split(|byte| *byte == b'\n');
        Ok(lines.find_map(announced_tests).is_some_and(|announced| announced < self.names.len()))
    }

    /// Returns the end of the process's output.
    fn tail(&self, runner: &Runner, from: u64, until: u64) -> io::Result<Vec<u8>> {
        let mut tail = Vec::new();
        match self.waiting.values().next().filter(|_| self.alone) {
            Some(item) => return alone::tail_of(&item.output),
            None => runner.printed.part(from, until)?.read_to_end(&mut tail)?,
        };
        Ok(tail)
    }

    /// Reports the tests that were in flight when the process died. With several of them, the cause is unknown. If no
    /// test had begun yet, all tests of the program have the same fault.
    fn several_in_flight(&mut self, runner: &mut Runner, end: End, none_began: bool) -> io::Result<()> {
        let printed =
            past_capture(&runner.printed.last_since(self.flight.printed_before().unwrap_or(self.printed_bytes))?);
        let names: Vec<String> =
            if none_began { self.waiting.keys().cloned().collect() } else { self.flight.running().cloned().collect() };
        for item in names.iter().filter_map(|name| self.waiting.remove(name)).collect::<Vec<_>>() {
            self.begin(runner, &item)?;
            let message = format!("its program ended with {} before it ran a test", how(end));
            let result = TestResult { token: item.token, outcome: Outcome::Crashed, message, ..Default::default() };
            let result = if none_began { ended_with(result, end) } else { suspect(result, end) };
            runner.ended(with_crash_output(result, &printed))?;
        }
        Ok(())
    }

    /// Returns the test that crashed the process, and where its own output begins in `tail`. This is the first test that
    /// has not ended, unless the harness has announced only others, as with `--shuffle`.
    fn in_flight(&mut self, tail: &[u8]) -> Option<(Item, Option<usize>)> {
        let marked = |name: &String| Some((behind_mark(tail, name)?, name.clone()));
        // A later mark may come from a child that the test has started.
        let named =
            self.waiting.keys().next().and_then(marked).or_else(|| self.waiting.keys().filter_map(marked).max());
        let (behind, name) = match named {
            Some((behind, name)) => (Some(behind), name),
            None => (None, self.waiting.keys().next()?.clone()),
        };
        Some((self.waiting.remove(&name)?, behind))
    }

    /// Returns the position at which a test's output begins, if there is too much of it for the tail.
    fn beginning_of(&self, runner: &Runner, item: &Item, until: u64) -> u64 {
        let (mut head, from) = (Vec::new(), self.flight.printed_before().unwrap_or(self.printed_bytes));
        let read = runner.printed.part(from, until.min(from + TAIL_BYTES_MAX));
        // A read error shows up again when the output is copied.
        let read = read.and_then(|mut part| part.read_to_end(&mut head));
        let behind = read.ok().and_then(|_| behind_mark(&head, item.name()));
        from + behind.unwrap_or(0) as u64
    }

    fn tell_crashed(&mut self, runner: &mut Runner, item: &Item, end: End, own: Range<u64>) -> io::Result<()> {
        self.begin(runner, item)?;
        let since = self.flight.end(item.name());
        let mut result = TestResult {
            token: item.token,
            outcome: Outcome::Crashed,
            wall_us: u64::try_from(since.at.elapsed().as_micros()).ok(),
            ..Default::default()
        };
        if self.alone {
            result.output_bytes = alone::trim_or_keep(item);
        } else if !own.is_empty() {
            let copied = runner.printed.part(own.start, own.end).and_then(|mut part| {
                let mut output = File::options().create(true).append(true).open(&item.output)?;
                io::copy(&mut part, &mut output)
            });
            result.output_lost = copied.is_err();
            result.output_bytes = bytes_of(item);
        }
        runner.ended(ended_with(result, end))
    }

    /// Reports the output of tests that are over, after the harness has printed it. If the program failed but no test
    /// did, the last test is blamed.
    fn tell_ended(&mut self, runner: &mut Runner, end: End, from: u64, until: u64) -> io::Result<()> {
        let ended = std::mem::take(&mut self.ended);
        let found = self.outputs(runner, &ended, from, until);
        let (mut results, mut failures) = (Vec::new(), 0);
        for ended in &ended {
            let result = if !ended.failed {
                let (token, output_bytes) = (ended.item.token, bytes_of(&ended.item));
                TestResult { token, outcome: Outcome::Passed, output_bytes, ..Default::default() }
            } else if found.as_ref().is_ok_and(|found| failures < *found) {
                let mut result = failure(&ended.item, &ended.why);
                if !ended.past.is_empty() {
                    // This follows the test's own output, because the reason is searched for there.
                    add_output(&ended.item, &[PAST_CAPTURE, &ended.past].concat())?;
                    result.output_bytes = bytes_of(&ended.item);
                }
                result
            } else {
                alone::failed_again(runner, &self.call.program, &ended.item, alone::Judged::BySummary, self.again_max)?
            };
            failures += usize::from(ended.failed);
            results.push(TestResult { wall_us: ended.wall_us, ..result });
        }
        let (last, result) = self.last.take().unzip();
        results.extend(result);
        let item = last.as_ref().or_else(|| ended.last().map(|ended| &ended.item));
        if let Some((item, result)) = item.zip(results.last_mut()) {
            if self.alone && last.is_some() {
                // Until now, the process could still print.
                result.output_bytes = alone::trim_or_keep(item);
            }
            if failures == 0 && self.waiting.is_empty() && end.code != Some(0) {
                *result = spoilt(std::mem::take(result), end);
                if !self.alone {
                    add_unexplained(item, result, &runner.printed, from, self.call.shows_output);
                }
            }
        }
        results.into_iter().try_for_each(|result| runner.ended(result))
    }

    /// Writes the output files of tests that are over. Returns the number of failed tests whose output was found.
    fn outputs(&self, runner: &Runner, ended: &[Ended], from: u64, until: u64) -> io::Result<usize> {
        if self.alone {
            for ended in ended {
                alone::trim_or_keep(&ended.item);
            }
            return Ok(ended.len());
        }
        let of = |failed: bool| -> Vec<(&str, &Path)> {
            let wanted = ended.iter().filter(|ended| ended.failed == failed);
            wanted.map(|ended| (ended.item.name(), Path::new(&ended.item.output))).collect()
        };
        let (failed, passed) = (of(true), of(false));
        if ended.is_empty() {
            return Ok(0);
        }
        if self.call.uncaptured {
            let both = [&failed[..], &passed].concat();
            return sections::split_uncaptured(runner.printed.part(from, until)?, &self.names, &both)
                .map(|()| failed.len());
        }
        let silent = sections::silent(runner.printed.part(from, until)?, &failed)?;
        let wanted = Wanted {
            all: &self.names,
            failed: &failed,
            silent: &silent,
            passed: &passed,
            in_turn: !self.flight.is_parallel(),
        };
        let found = sections::split(runner.printed.part(from, until)?, wanted)?;
        if let Some(last) = ended.iter().rfind(|ended| !ended.failed).filter(|_| !wanted.in_turn) {
            add_all_past_capture(&last.item, runner.printed.part(from, until)?)?;
        }
        Ok(found)
    }
}

/// Waits until the log has new data or the process has exited. Returns true if it has exited. If the keeper is
/// disconnected, the process is killed because its results are no longer needed.
pub(super) fn wait(runner: &Runner, process: &Process, log: &Log) -> io::Result<bool> {
    let mut fds = [
        PollFd::from_borrowed_fd(process.fd(), PollFlags::IN),
        PollFd::from_borrowed_fd(log.fd(), PollFlags::IN),
        PollFd::from_borrowed_fd(runner.link().fd(), PollFlags::RDHUP),
    ];
    match poll(&mut fds, None) {
        Ok(_) | Err(rustix::io::Errno::INTR) => {}
        Err(error) => return Err(error.into()),
    }
    if !fds[2].revents().is_empty() {
        process.kill();
        return Err(io::Error::other("the keeper has exited"));
    }
    Ok(fds[0].revents().contains(PollFlags::IN))
}

/// Returns true if the last line is the harness's report that no test has failed.
fn ends_well(printed: &[u8]) -> bool {
    printed
        .trim_ascii_end()
        .rsplit(|byte| *byte == b'\n')
        .next()
        .is_some_and(|line| line.starts_with(b"test result: ok."))
}
