//! The ends of tests and of the processes that executed them.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use muster_frameworks::parse::libtest_text::of_unfinished;
use muster_frameworks::parse::panic::first_panic;
use muster_frameworks::programs::of_item;
use muster_frameworks::runner_protocol::{Expectation as TestExpectation, Outcome as TestOutcome, TestResult};
use muster_proto::limits::MESSAGE_TEXT_BYTES_MAX;
use muster_proto::session_end::TEARDOWN_FAILED;
use muster_proto::v1::{Expectation, KeeperExited, KeyValue, Outcome, StopCause, TestDetail};

use super::super::attempt::{Attempt, blank, not_started};
use super::super::complain;
use super::super::state::{Keeper, Now};
use super::process::{Current, Runner, Template};
use super::templates::printed_to;
use crate::limits::{HARNESS_TEXT_BYTES_MAX, RUNNER_PRINTED_BYTES_MAX, RUNNER_PROPERTIES_BYTES_MAX};
use crate::system::signals;
use muster_proto::v1::keeper_event;

/// Output of a Rust test that was stopped in a shared process.
const CAPTURE_LOST: &[u8] =
    b"[the test harness loses what a stopped test has printed; to see it, use --isolate process]\n";
const CRASH_OUTPUT: &str = "---- last output of the process that crashed, by this test or others ----\n";
const OTHER_TIMED_OUT: &str = "another test in its process exceeded its time limit";

impl Keeper {
    /// Returns the record of a test that its runner has reported a result for.
    pub(super) fn ended_with(&mut self, slot: usize, current: Current, result: &TestResult) -> KeeperExited {
        let wall_us = result.wall_us.unwrap_or_else(|| current.elapsed_us());
        let mut exited = KeeperExited {
            started_wall_ms: current.started_wall_ms,
            wall_us,
            user_us: result.user_us,
            sys_us: result.sys_us,
            memory_peak_kib: result.memory_peak_kib,
            output_bytes: result.output_bytes,
            output_error: result.output_lost,
            message: bounded(&result.message),
            detail: Some(detail_of(result)),
            ..blank(&current.start)
        };
        exited.set_reported(match result.outcome {
            TestOutcome::Passed => Outcome::Passed,
            TestOutcome::Failed => Outcome::Failed,
            TestOutcome::Skipped => Outcome::Skipped,
            TestOutcome::Crashed => Outcome::Crashed,
            TestOutcome::Suspect => Outcome::Preempted,
            TestOutcome::Elsewhere | TestOutcome::Env => Outcome::Env,
        });
        if result.outcome == TestOutcome::Crashed {
            if exited.message.is_empty() {
                exited.message = how_it_died(result.exit_code.unwrap_or(-1), result.signal, result.core_dumped);
            }
            exited.exit_code = result.exit_code.unwrap_or(-1);
            (exited.signal, exited.core_dumped) = (result.signal, result.core_dumped);
        }
        if let Some(code) = result.exit_code.filter(|_| result.outcome == TestOutcome::Failed) {
            exited.exit_code = code;
        }
        exited.suspect = result.outcome == TestOutcome::Suspect;
        exited.ends_run = !result.stop.is_empty();
        self.circumstances.look(&mut exited);
        exited.process_start_us = self.note_process_cost(slot, &current, wall_us);
        if result.outcome == TestOutcome::Crashed && result.message.is_empty() && self.is_libtest(&current) {
            add_panic(&mut exited);
        }
        if result.outcome == TestOutcome::Failed && !result.crash_output.is_empty() {
            let mut output = Output::of(&exited);
            output.add_text(&[CRASH_OUTPUT, &result.crash_output].concat());
            output.tell(&mut exited);
        }
        let Some(runner) = &mut self.slots[slot].runner else { return exited };
        if runner.opening.token == current.start.token && runner.opening.group > 0 {
            runner.opening.us = wall_us;
            self.runners.suites.observe_opening(runner.run, runner.opening);
        } else {
            self.runners.suites.observe(runner.run, wall_us);
        }
        let (from, printed_bytes) = runner.printed(result.stdio_bytes);
        if printed_bytes > 0 && !result.stdio_other {
            let mut output = Output::of(&exited);
            output.add(&runner.stdio_path, from, printed_bytes);
            output.tell(&mut exited);
        }
        exited
    }

    /// Handles the exit of the slot's runner process and of everything that it started.
    pub(in super::super) fn runner_over(&mut self, slot: usize, process: &Attempt, now: Now) -> io::Result<()> {
        self.receive_from_runners(now)?;
        let Some(mut runner) = self.slots[slot].runner.take() else { return Ok(()) };
        if let Some(hub) = &mut self.runners.hub {
            hub.forget(runner.id);
        }
        let (code, signal) = process.root_status();
        let how = how_it_ended(process);
        let is_doubtful = process.cause() == StopCause::Unspecified && self.note_death(&runner, signal);
        if process.cause() != StopCause::Unspecified {
            self.note_stop(&runner);
        }
        let awaits_hang_check = process.cause() == StopCause::Timeout && self.note_hang(&runner);
        let (told, in_flight): (Vec<Current>, Vec<Current>) =
            std::mem::take(&mut runner.current).into_iter().partition(|current| current.told.is_some());
        for current in told.into_iter().filter(|_| !process.is_forsaken()) {
            self.ended_without_output(slot, current, process);
        }
        let is_whole = self.runners.templates.get(&runner.run_id).is_some_and(|template| template.id == runner.id);
        let in_order = runner.stopping && ((code, signal) == (0, 0) || is_whole);
        let has_exited = signal == 0 && process.cause() == StopCause::Unspecified;
        let has_no_reports = runner.isolated || !runner.has_loaded || !self.is_suite(runner.run);
        let was_cancelled = has_no_reports && process.cause() == StopCause::Revoked;
        if process.is_forsaken() || (in_flight.is_empty() && (in_order || was_cancelled)) {
            // The worker is dead, so the end is not recorded, or there is nothing to report.
        } else if has_exited && self.note_failed_load(&runner, &how) {
            // Another process runs its tests.
        } else if in_flight.is_empty() && runner.companion_ms.is_none() {
            self.ended_between_tests(&runner, process);
        }
        let count = in_flight.len();
        let in_test = !in_flight.is_empty() && !process.is_forsaken() && process.cause() != StopCause::Fenced;
        self.note_batch_end(&in_flight, process);
        for current in in_flight.into_iter().filter(|_| !process.is_forsaken()) {
            if is_doubtful {
                self.doubt_crash(current.start)?;
                continue;
            }
            if awaits_hang_check {
                self.doubt_death(current.start)?;
                continue;
            }
            let mut exited = self.ended_in_flight(process, &runner, current, count);
            self.circumstances.look(&mut exited);
            self.ended.push(exited);
        }
        discard_stdio(&runner.stdio_path);
        let (run_id, stopped) = (runner.run_id.clone(), runner.stopping);
        if process.cause() == StopCause::Fenced {
            for start in runner.fed.drain(..).chain(runner.reserved.take()) {
                self.link.push(keeper_event::Kind::Exited(not_started(&start)))?;
            }
        }
        self.abandon_check(&mut runner);
        self.hand_back(runner)?;
        if is_whole {
            return self.whole_over(&run_id, process, stopped, in_test);
        }
        self.fall_back_to_template(&run_id, now);
        self.finish_template(now, &run_id);
        Ok(())
    }

    /// Returns the record of one of the `count` tests that were running when their process ended.
    fn ended_in_flight(&self, process: &Attempt, runner: &Runner, current: Current, count: usize) -> KeeperExited {
        let (is_batched, is_libtest) = (self.is_batched(&current.start), self.is_libtest(&current));
        let innocent = if count == 1 { None } else { innocent(process, &current, is_batched) };
        let mut exited = crashed(process, runner, current, is_libtest);
        if is_batched {
            // All tests of a batch begin with their process, so they share its time.
            exited.wall_us /= count as u64;
        }
        if let Some(suspect) = innocent {
            exited.set_reported(Outcome::Preempted);
            (exited.suspect, exited.message) = (suspect, why_preempted(process, suspect));
        } else if is_libtest {
            add_panic(&mut exited);
        }
        exited
    }

    fn is_libtest(&self, current: &Current) -> bool {
        self.program(&current.start).is_some_and(|program| program.dialect == "libtest")
    }

    /// Records a test whose result had arrived when its process ended.
    fn ended_without_output(&mut self, slot: usize, mut current: Current, process: &Attempt) {
        let result = current.told.take().unwrap_or_default();
        let mut exited = self.ended_with(slot, current, &result);
        if exited.suspect && process.cause() == StopCause::Timeout {
            // It has waited for its next round, so it need not run alone.
            (exited.suspect, exited.message) = (false, OTHER_TIMED_OUT.to_owned());
            return self.ended.push(exited);
        }
        let lost = format!("its output is lost, because its process ended ({})", how_it_ended(process));
        let said = [result.message.clone(), lost].into_iter().filter(|part| !part.is_empty());
        exited.message = bounded(&said.collect::<Vec<_>>().join("; "));
        exited.output_error = true;
        self.ended.push(exited);
    }

    /// Notes the end of a runner that muster has not stopped. Returns true if its test is checked before it has a result.
    fn note_death(&mut self, runner: &Runner, signal: u32) -> bool {
        self.note_kill(runner);
        if !self.is_suite(runner.run) || (runner.stopping && runner.current.is_empty()) {
            return false;
        }
        self.runners.killed.note(runner, signal);
        signal != libc::SIGKILL.unsigned_abs() && self.note_crash(runner)
    }

    fn ended_between_tests(&mut self, runner: &Runner, process: &Attempt) {
        if !runner.stopping {
            self.runner_died_idle(&runner.run_id, &how_it_ended(process));
        }
        let Some(template) = self.runners.templates.get_mut(&runner.run_id) else { return };
        match &runner.repeats {
            // The plain tool runs no test twice, so this says nothing against the suite.
            Some(item) if !is_killed_from_outside(process) => template.say(&format!(
                "{item} ended its process or hung when it ran again for a later test ({}). It keeps its result, but \
                 coverage may lack the tests of that process",
                how_it_ended(process)
            )),
            _ => template.note_bad_end(process, &runner.stdio_path),
        }
    }
}

impl Template {
    /// From here on, the output belongs to the template's end, which a worker sends to the client.
    pub(super) fn begin_last_output(&mut self) {
        let size = || std::fs::metadata(&self.output_path).map_or(0, |file| file.len());
        self.printed_before_end.get_or_insert_with(size);
    }

    fn say(&mut self, line: &str) {
        self.begin_last_output();
        if printed_to(&self.output_path).and_then(|mut output| writeln!(output, "muster: {line}")).is_err() {
            complain(line);
        }
    }

    /// Adds the reasons for fewer processes to the output of the template's end.
    pub(super) fn explain_idle_slots(&mut self) {
        let of_load =
            |error| format!("tests stayed in one process, because another one could not load the suite: {error}");
        let of_stuck = |what| format!("{what}, so fewer slots were used");
        let lines: Vec<String> =
            self.second_load.error.iter().map(of_load).chain(self.stuck.iter().map(of_stuck)).collect();
        lines.iter().for_each(|line| self.say(line));
    }

    /// Takes the exit code and the output of a runner that has ended badly outside of a test. No test fails for it.
    pub(super) fn note_bad_end(&mut self, process: &Attempt, stdio_path: &Path) {
        let (code, signal) = process.root_status();
        self.begin_last_output();
        if is_killed_from_outside(process) {
            // A kill from outside says nothing about the suite.
            self.lost = Some((code, signal));
        } else {
            self.runners_exit_code = code.max(1);
        }
        let copied = printed_to(&self.output_path).and_then(|mut target| {
            if code != TEARDOWN_FAILED {
                writeln!(target, "a runner ended between two tests: {}", how_it_ended(process))?;
            }
            for suffix in ["", ".out", ".err"] {
                copy(&with_suffix(stdio_path, suffix), 0, RUNNER_PRINTED_BYTES_MAX, &mut target)?;
            }
            Ok(())
        });
        if let Err(error) = copied {
            complain(&format!("the output of a runner is lost: {}: {error}", self.output_path.display()));
        }
    }
}

fn is_killed_from_outside(process: &Attempt) -> bool {
    process.root_status().1 == libc::SIGKILL.unsigned_abs() && process.cause() == StopCause::Unspecified
}

fn how_it_ended(process: &Attempt) -> String {
    let (code, signal) = process.root_status();
    end_of(code, signal)
}

fn end_of(code: i32, signal: u32) -> String {
    if signal == 0 { format!("exit code {code}") } else { format!("killed by {}", signals::name(signal)) }
}

/// Checks if a test may be innocent of the end of a process that it shared with other tests. `Some(true)`: the culprit
/// is unknown. `None`: this test is the culprit, or all tests are treated alike.
fn innocent(process: &Attempt, current: &Current, is_batched: bool) -> Option<bool> {
    let over_ms = process.timed_out_ms().unwrap_or_else(|| process.root_ended_us() / 1_000);
    match process.cause() {
        StopCause::Timeout if is_batched => Some(true),
        StopCause::Timeout => current.until_ms.is_none_or(|until_ms| until_ms > over_ms).then_some(false),
        StopCause::Revoked => (!current.revoked).then_some(false),
        StopCause::Unspecified | StopCause::OutputLimit => Some(true),
        StopCause::Fenced | StopCause::SpawnFailed | StopCause::NotStarted => None,
    }
}

fn why_preempted(process: &Attempt, is_suspect: bool) -> String {
    match process.cause() {
        StopCause::Timeout if is_suspect => "it was running with other tests when their time was up".to_owned(),
        StopCause::Timeout => OTHER_TIMED_OUT.to_owned(),
        _ => format!("it was running with other tests when their process ended ({})", how_it_ended(process)),
    }
}

fn how_it_died(code: i32, signal: u32, core_dumped: bool) -> String {
    let core = if core_dumped { " (core dumped)" } else { "" };
    match signal {
        0 => format!("its process ended with exit code {code} before the test was over"),
        _ => format!("killed by {}{core}", signals::name(signal)),
    }
}

/// Returns the record of a test that crashed its process or was stopped.
fn crashed(process: &Attempt, runner: &Runner, current: Current, is_libtest: bool) -> KeeperExited {
    let mut exited = KeeperExited {
        token: current.start.token,
        task: current.start.task,
        output_path: current.start.output_path.clone(),
        timeout_ms: current.start.timeout_ms,
        started_wall_ms: current.started_wall_ms,
        wall_us: process.root_ended_us().saturating_sub(current.started_us),
        ..process.exited(super::super::output::StoredOutput::default())
    };
    if exited.cause() == StopCause::Unspecified {
        exited.set_reported(Outcome::Crashed);
        exited.message = how_it_died(exited.exit_code, exited.signal, exited.core_dumped);
    }
    let mut output = Output::of(&exited);
    if is_libtest && exited.cause() == StopCause::Timeout && runner.printed_bytes() <= HARNESS_TEXT_BYTES_MAX {
        output.error = add_stopped_rust_test(&output.path, runner, of_item(&current.start.item).1).is_err();
    } else {
        output.add(&runner.stdio_path, runner.stdio_told_bytes, RUNNER_PRINTED_BYTES_MAX);
    }
    output.add(&with_suffix(&runner.stdio_path, ".out"), 0, RUNNER_PRINTED_BYTES_MAX);
    output.add(&with_suffix(&runner.stdio_path, ".err"), 0, RUNNER_PRINTED_BYTES_MAX);
    output.tell(&mut exited);
    exited
}

/// Adds the panic that a crashed Rust test has printed, if any. On targets such as WASI, every panic is a crash.
fn add_panic(exited: &mut KeeperExited) {
    if exited.reported() != Outcome::Crashed || exited.signal == libc::SIGKILL.unsigned_abs() {
        return;
    }
    let mut printed = Vec::new();
    exited.output_error |= copy(&Output::of(exited).path, 0, HARNESS_TEXT_BYTES_MAX, &mut printed).is_err();
    let Some(panic) = first_panic(&printed) else { return };
    let colon = if panic.message.is_empty() { "" } else { ": " };
    let end = end_of(exited.exit_code, exited.signal);
    exited.message = bounded(&format!("{end} after a panic{colon}{}", panic.message));
    exited.detail = Some(TestDetail { file: bounded(&panic.file), line: panic.line, ..Default::default() });
}

/// Adds what the test `name` may have printed to its output at `path`, without the lines of Rust's test harness.
fn add_stopped_rust_test(path: &Path, runner: &Runner, name: &str) -> io::Result<()> {
    let mut printed = Vec::new();
    copy(&runner.stdio_path, runner.stdio_told_bytes, HARNESS_TEXT_BYTES_MAX, &mut printed)?;
    let (own, mut target) = (of_unfinished(&printed, name), printed_to(path)?);
    let has_none = own.is_empty() && target.metadata()?.len() == 0;
    target.write_all(if has_none { CAPTURE_LOST } else { &own })
}

/// The output of a test, which can be extended.
struct Output {
    path: PathBuf,
    error: bool,
}

impl Output {
    fn of(exited: &KeeperExited) -> Self {
        use std::os::unix::ffi::OsStrExt;
        let path = PathBuf::from(std::ffi::OsStr::from_bytes(&exited.output_path));
        Self { path, error: false }
    }

    /// Adds the content of a file from offset `at` on, up to `bytes_max`. A missing file adds nothing.
    fn add(&mut self, from: &Path, at: u64, bytes_max: u64) {
        let has_more = std::fs::metadata(from).is_ok_and(|metadata| metadata.len() > at);
        let copied = |mut target| copy(from, at, bytes_max, &mut target);
        if has_more && printed_to(&self.path).and_then(copied).is_err() {
            self.error = true;
        }
    }

    fn add_text(&mut self, text: &str) {
        self.error |= printed_to(&self.path).and_then(|mut target| target.write_all(text.as_bytes())).is_err();
    }

    fn tell(&self, exited: &mut KeeperExited) {
        exited.output_error |= self.error;
        exited.output_bytes = std::fs::metadata(&self.path).map_or(0, |metadata| metadata.len());
    }
}

fn copy(from: &Path, at: u64, bytes_max: u64, target: &mut impl Write) -> io::Result<()> {
    let mut from = match File::open(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    from.seek(SeekFrom::Start(at))?;
    io::copy(&mut from.take(bytes_max.min(RUNNER_PRINTED_BYTES_MAX)), target).map(drop)
}

/// Removes the files of a runner's output.
pub(super) fn discard_stdio(path: &Path) {
    for suffix in ["", ".out", ".err"] {
        // If this fails, the file is removed together with the spool next to it.
        let _ = std::fs::remove_file(with_suffix(path, suffix));
    }
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(MESSAGE_TEXT_BYTES_MAX)].to_owned()
}

fn detail_of(result: &TestResult) -> TestDetail {
    let mut detail = TestDetail {
        phase: bounded(&result.phase),
        file: bounded(&result.file),
        line: result.line,
        ..Default::default()
    };
    detail.set_expectation(match result.expectation {
        None => Expectation::Unspecified,
        Some(TestExpectation::Xfailed) => Expectation::Xfailed,
        Some(TestExpectation::Xpassed) => Expectation::Xpassed,
    });
    let mut bytes = 0;
    for (key, value) in &result.properties {
        bytes += key.len() + value.len();
        if bytes > RUNNER_PROPERTIES_BYTES_MAX {
            break;
        }
        detail.properties.push(KeyValue { key: key.clone(), value: value.clone() });
    }
    detail
}
