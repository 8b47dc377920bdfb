//! Runs programs with libtest-mimic, a harness for tests that are created while their program runs. All tests of a
//! program run in one process, as under `cargo test`. The harness writes JSON to a log, with a line for each test that
//! has ended, and captures no output.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use muster_frameworks::cargo::harness_words::Words;
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};
use serde::Deserialize;

use super::batch::wait;
use super::flight::{Flight, Since};
use super::log::Log;
use super::not_here;
use super::results::{add_output, bytes_of, ended_with, how, spoilt};
use crate::child::{End, Process};
use crate::runner::Runner;

/// Line of the log.
#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: String,
    event: String,
    #[serde(default)]
    name: String,
    /// Reason of the failure.
    #[serde(default)]
    stdout: String,
}

/// A process and its tests.
struct BatchProcess<'a> {
    /// Tests without a result, by their names in the log.
    waiting: BTreeMap<String, Item>,
    begun: &'a mut BTreeSet<u64>,
    flight: Flight,
    printed_bytes: u64,
    failures: usize,
    /// Result of the very last test. It is held because a later failure of the program may still change it.
    last: Option<TestResult>,
    /// `is_heard`: the harness has reported its start. `is_over`: it has reported its end.
    is_heard: bool,
    is_over: bool,
}

/// Executes all tests of `program`. Returns the tests that need a process of their own.
pub(super) fn execute(
    runner: &mut Runner,
    program: &Program,
    log: &mut Log,
    begun: &mut BTreeSet<u64>,
    items: Vec<Item>,
) -> io::Result<Vec<Item>> {
    let order: Vec<String> = items.iter().map(|item| logged(item.name()).to_owned()).collect();
    if order.iter().collect::<BTreeSet<_>>().len() < order.len() {
        // Tests of two kinds may have the same name, and the log does not contain the kind.
        return Ok(items);
    }
    let words = Words::read(&program.args);
    let threads = words.threads.as_ref().and_then(|threads| threads.parse().ok()).unwrap_or(runner.slots);
    log.clear()?;
    let path = log.path().to_string_lossy().into_owned();
    let own = ["--format=json".to_owned(), format!("--logfile={path}"), format!("--test-threads={threads}")];
    let args = words.selecting.iter().chain(&words.others).chain(&own).chain(&words.last);
    let args: Vec<&str> = args.map(String::as_str).collect();
    let printed_bytes = runner.printed.bytes()?;
    runner.printed.account(printed_bytes);
    let Ok(mut process) = Process::start(program, &args, None, runner.printed.descriptor()?) else {
        // Each test then runs alone and reports the error itself.
        return Ok(items);
    };
    let since = Since { at: Instant::now(), printed_bytes };
    let flight = Flight::new(order.iter().cloned(), threads, since);
    let waiting = order.into_iter().zip(items).collect();
    let (failures, last, is_heard, is_over) = (0, None, false, false);
    let mut course = BatchProcess { waiting, begun, flight, printed_bytes, failures, last, is_heard, is_over };
    loop {
        runner.flush()?;
        let ended = wait(runner, &process, log)?;
        log.receive()?;
        while let Some(line) = log.line() {
            course.line(runner, &line)?;
        }
        if ended {
            break;
        }
    }
    let end = process.wait()?;
    course.over(runner, program, end)
}

/// Returns the name without its kind, which precedes it in brackets.
fn logged(name: &str) -> &str {
    name.strip_prefix('[').and_then(|name| name.split_once("] ")).map_or(name, |(_, name)| name)
}

impl BatchProcess<'_> {
    fn line(&mut self, runner: &mut Runner, line: &[u8]) -> io::Result<()> {
        // A line that is not JSON does not come from the harness.
        let Ok(line) = serde_json::from_slice::<Line>(line) else { return Ok(()) };
        match (line.kind.as_str(), line.event.as_str()) {
            ("suite", "started") => {
                self.is_heard = true;
                self.begin_more(runner)
            }
            ("suite", _) => {
                self.is_over = true;
                Ok(())
            }
            ("test", "started") => Ok(()),
            ("test", event) => self.test_ended(runner, &line, event),
            _ => Ok(()),
        }
    }

    fn begin(&mut self, runner: &mut Runner, token: u64) -> io::Result<()> {
        if self.begun.insert(token) { runner.begins(token) } else { Ok(()) }
    }

    fn begin_more(&mut self, runner: &mut Runner) -> io::Result<()> {
        let now = Since { at: Instant::now(), printed_bytes: runner.printed.bytes()? };
        while let Some(name) = self.flight.begin(now) {
            if let Some(token) = self.waiting.get(&name).map(|item| item.token) {
                self.begin(runner, token)?;
            }
        }
        Ok(())
    }

    fn test_ended(&mut self, runner: &mut Runner, line: &Line, event: &str) -> io::Result<()> {
        let Some(item) = self.waiting.remove(&line.name) else { return Ok(()) };
        self.begin(runner, item.token)?;
        let since = self.flight.end(&line.name);
        let wall_us = u64::try_from(since.at.elapsed().as_micros()).ok();
        let outcome = match event {
            "ok" => Outcome::Passed,
            "ignored" => Outcome::Skipped,
            _ => Outcome::Failed,
        };
        let mut result = TestResult { token: item.token, outcome, wall_us, ..Default::default() };
        if outcome == Outcome::Failed {
            self.failures += 1;
            let why = why(&line.stdout);
            let printed = runner.printed.last_since(since.printed_bytes)?;
            add_output(&item, &[printed.as_slice(), why.as_bytes(), b"\n"].concat())?;
            result.message = why.lines().collect::<Vec<_>>().join(" ");
            (result.phase, result.output_bytes) = ("call".to_owned(), bytes_of(&item));
        }
        runner.printed.account(self.flight.printed_before().unwrap_or(self.printed_bytes));
        if self.waiting.is_empty() {
            self.last = Some(result);
            return Ok(());
        }
        runner.ended(result)?;
        self.begin_more(runner)
    }

    fn over(mut self, runner: &mut Runner, program: &Program, end: End) -> io::Result<Vec<Item>> {
        let until = runner.printed.bytes()?;
        runner.printed.account(until);
        if let Some(last) = self.last.take() {
            let is_spoilt = self.failures == 0 && end.code != Some(0);
            runner.ended(if is_spoilt { spoilt(last, end) } else { last })?;
        } else if !self.is_heard {
            // This harness does not write such a log.
            return Ok(self.waiting.into_values().collect());
        } else if self.is_over {
            for (name, item) in std::mem::take(&mut self.waiting) {
                self.begin(runner, item.token)?;
                let why = format!("{} has no test {name}: was it rebuilt?", program.argv[0]);
                runner.ended(not_here(&item, &why))?;
            }
        } else {
            self.in_flight(runner, end)?;
        }
        runner.flush()?;
        Ok(self.waiting.into_values().collect())
    }

    /// Reports the tests that were in flight when the process died. With several of them, the cause is unknown.
    fn in_flight(&mut self, runner: &mut Runner, end: End) -> io::Result<()> {
        let running: Vec<String> = self.flight.running().cloned().collect();
        for name in &running {
            let Some(item) = self.waiting.remove(name) else { continue };
            let mut result = TestResult { token: item.token, outcome: Outcome::Crashed, ..Default::default() };
            if running.len() > 1 {
                result.outcome = Outcome::Suspect;
                result.message = format!("it was running with other tests when their process ended with {}", how(end));
            } else {
                result = ended_with(result, end);
            }
            runner.ended(result)?;
        }
        Ok(())
    }
}

/// Extracts the reason from `Error: "WHY"` and a line feed, as the log contains it.
fn why(said: &str) -> String {
    let inner = said.trim_end().strip_prefix("Error: \"").and_then(|said| said.strip_suffix('"'));
    match inner.unwrap_or_else(|| said.trim_end()) {
        "" => "failed".to_owned(),
        why => why.to_owned(),
    }
}
