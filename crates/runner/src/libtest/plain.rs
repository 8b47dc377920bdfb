//! Runs a program that refuses the arguments that muster adds, cannot open the log, or closes it.
//! All results then come from what the harness prints.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{ControlFlow, Range};
use std::path::Path;

use muster_frameworks::parse::libtest_text::past_capture;
use muster_frameworks::printable;
use muster_frameworks::runner_protocol::{Item, Outcome, TestResult};

use super::alone::{self, Judged};
use super::call::Call;
use super::results::{
    add_all_past_capture, add_notice, add_output, add_unexplained, bytes_of, failure, left_out, spoilt,
};
use super::sections::{self, Wanted};
use super::stalls;
use super::summary::Summary;
use crate::child::{End, Process};
use crate::limits::AGAIN_MAX;
use crate::process_end::{ended_with, suspect, with_crash_output};
use crate::runner::Runner;
use crate::unrunnable::not_here;

const REPEATED: &[u8] =
    b"muster: this test program ran twice, because a test refused the option --logfile or closed that file\n";
/// Completes the message `its program ended with`.
const STALLED: &str = "a hang";
const THREADS: &str = "--test-threads=";

/// Reason why a program runs without a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The target's runner has its own options, as that of wasm-bindgen does. The order of its tests is unknown.
    Runner,
    /// The harness cannot open the log, as in a container.
    NoAccess,
    /// A test has refused the option, or closed the log.
    Test,
}

/// Returns true if the output complains about muster's option. The harness itself only calls it deprecated.
pub(super) fn is_needed(printed: &[u8]) -> bool {
    String::from_utf8_lossy(printed).lines().any(|line| line.contains("--logfile") && !line.contains("deprecated"))
}

/// A process without a log that has ended.
pub(super) struct Ended<'a> {
    pub(super) call: &'a Call,
    pub(super) cause: Cause,
    pub(super) end: End,
    /// Place of its output.
    pub(super) printed: Range<u64>,
    /// True if it was killed because no test had ended in time.
    pub(super) has_stalled: bool,
}

/// Runs the tests of `call`. Those that have not begun stay in `waiting`. Breaks if the keeper has stopped the process.
pub(super) fn execute(
    runner: &mut Runner,
    call: &Call,
    cause: Cause,
    waiting: &mut BTreeMap<String, Item>,
    begun: &mut BTreeSet<u64>,
) -> io::Result<ControlFlow<()>> {
    for &Item { token, .. } in waiting.values() {
        if begun.insert(token) {
            runner.begins(token)?;
        }
        // The keeper would count the time of all tests against each of them.
        runner.ended(TestResult { token, outcome: Outcome::Suspect, more: true, ..TestResult::default() })?;
    }
    runner.flush()?;
    let from = runner.printed.bytes()?;
    runner.printed.account(from);
    let mut process = start(runner, call, cause)?;
    let in_time = match stalls::limit_of(waiting.values()) {
        Some(limit) => stalls::wait(runner, &mut process, from, limit)?,
        None => Some(process.end(runner)?),
    };
    process.kill();
    let end = in_time.map_or_else(|| process.wait(), Ok)?;
    if end.signal > 0 && runner.is_told()? {
        // The keeper has killed the process and knows the reason.
        return Ok(ControlFlow::Break(()));
    }
    let ended = Ended { call, cause, end, printed: from..runner.printed.bytes()?, has_stalled: in_time.is_none() };
    ended.report(runner, waiting, (cause == Cause::Test).then_some(REPEATED)).map(ControlFlow::Continue)
}

fn start(runner: &Runner, call: &Call, cause: Cause) -> io::Result<Process> {
    let mut program = call.program.clone();
    program.env.push(("RUST_TEST_THREADS".to_owned(), call.threads.to_string()));
    // A container may not get the variable.
    let needs_option = cause == Cause::NoAccess && !call.plain_args.iter().any(|word| word.starts_with(THREADS));
    let option = needs_option.then(|| format!("{THREADS}{}", call.threads));
    let mut args: Vec<&str> = option.iter().chain(&call.plain_args).map(String::as_str).collect();
    if shows_output(call, cause) {
        args.insert(0, "--show-output");
    }
    Process::start(&program, &args, None, runner.printed.pipe()?)
}

/// Returns true if the output of passing tests is wanted, and nothing refuses options of Rust's harness.
fn shows_output(call: &Call, cause: Cause) -> bool {
    call.shows_output && cause == Cause::NoAccess
}

impl Ended<'_> {
    /// Reports the tests that have begun, and takes them from `waiting`. The `notice` is shown with the first result.
    pub(super) fn report(
        &self,
        runner: &mut Runner,
        waiting: &mut BTreeMap<String, Item>,
        mut notice: Option<&[u8]>,
    ) -> io::Result<()> {
        let summary = Summary::read(runner.printed.part(self.printed.start, self.printed.end)?)?;
        let failed = self.split_output(runner, &summary, waiting)?;
        let is_left_out = summary.announced.is_none() && !summary.is_whole && self.end.code == Some(0);
        let suspects = self.suspects(&summary, waiting);
        let has_failed = |name: &String| !summary.is_whole && summary.has_passed.get(name) == Some(&false);
        let is_explained = !summary.failed.is_empty() || !suspects.is_empty() || waiting.keys().any(has_failed);
        let is_spoilt = !is_explained && !(summary.is_whole && self.end.code == Some(0));
        let lacks_tests = summary.announced.is_some_and(|announced| announced < waiting.len());
        let has_result = |name: &String, _: &mut Item| !summary.lacks(name) || suspects.contains(name);
        let mut over: BTreeMap<String, Item> = waiting.extract_if(.., has_result).collect();
        while let Some((name, item)) = over.pop_first() {
            let of = |outcome| TestResult { token: item.token, outcome, ..TestResult::default() };
            let mut result = if is_left_out {
                left_out(&item, &runner.printed.last_since(self.printed.start)?)
            } else if suspects.contains(&name) {
                self.interrupted(runner, &item, suspects.len() == 1)?
            } else if failed.contains(&name) {
                failure(&item, "")
            } else if has_failed(&name) {
                alone::failed_again(runner, &self.call.program, &item, Judged::BySummary, AGAIN_MAX)?
            } else if is_spoilt && over.is_empty() {
                let mut result = spoilt(of(Outcome::Passed), self.end);
                let is_shown = shows_output(self.call, self.cause);
                add_unexplained(&item, &mut result, &runner.printed, self.printed.start, is_shown);
                result
            } else if let Some(why) = summary.ignored.get(&name) {
                TestResult { message: printable(why.as_bytes()), ..of(Outcome::Skipped) }
            } else if lacks_tests && !summary.has_passed.contains_key(&name) {
                not_here(&item, format!("its program has no test {name}: was it rebuilt?"))
            } else {
                TestResult { output_bytes: bytes_of(&item), ..of(Outcome::Passed) }
            };
            if let Some(notice) = notice.take_if(|_| result.outcome != Outcome::Suspect) {
                add_notice(&item, &mut result, notice);
            }
            runner.ended(result)?;
        }
        runner.printed.account(self.printed.end);
        if !summary.is_whole && !is_left_out {
            waiting.extend(runner.program_died()?.into_iter().map(|item| (item.name().to_owned(), item)));
        }
        Ok(())
    }

    /// Returns the result of a test that may have been running at the end. After a hang, the keeper times it alone.
    fn interrupted(&self, runner: &Runner, item: &Item, is_only_one: bool) -> io::Result<TestResult> {
        let crashed = TestResult { token: item.token, outcome: Outcome::Crashed, ..TestResult::default() };
        if self.has_stalled {
            return Ok(TestResult { crash: STALLED.to_owned(), ..suspect(crashed, self.end) });
        }
        if !is_only_one {
            let printed = past_capture(&runner.printed.last_since(self.printed.start)?);
            return Ok(with_crash_output(suspect(crashed, self.end), &printed));
        }
        add_output(item, &runner.printed.last_since(self.printed.start)?)?;
        Ok(ended_with(TestResult { output_bytes: bytes_of(item), ..crashed }, self.end))
    }

    /// Gives the tests their output, and returns the names of the failed ones.
    fn split_output(
        &self,
        runner: &Runner,
        summary: &Summary,
        tests: &BTreeMap<String, Item>,
    ) -> io::Result<BTreeSet<String>> {
        let printed = || runner.printed.part(self.printed.start, self.printed.end);
        let output_of =
            |name: &String| tests.get_key_value(name).map(|(name, item)| (&**name, Path::new(&item.output)));
        let failed: Vec<(&str, &Path)> = summary.failed.iter().filter_map(output_of).collect();
        let silent = sections::silent(printed()?, &failed)?;
        let failed_names: BTreeSet<String> = failed.iter().map(|(name, _)| (*name).to_owned()).collect();
        let is_shown = summary.is_whole && shows_output(self.call, self.cause);
        let has_passed =
            |name: &&String| is_shown && !failed_names.contains(*name) && !summary.ignored.contains_key(*name);
        let passed: Vec<(&str, &Path)> = tests.keys().filter(has_passed).filter_map(output_of).collect();
        let wanted =
            Wanted { all: &BTreeSet::new(), failed: &failed, silent: &silent, passed: &passed, in_turn: false };
        sections::split(printed()?, wanted)?;
        sections::split_indented(printed()?, &failed)?;
        if let Some((last, _)) = passed.last() {
            add_all_past_capture(&tests[*last], printed()?)?;
        }
        Ok(failed_names)
    }

    /// Returns the tests that may have been running at the end. Rust's harness begins them in the order of their names.
    fn suspects(&self, summary: &Summary, tests: &BTreeMap<String, Item>) -> BTreeSet<String> {
        let open = || tests.keys().filter(|name| summary.lacks(name)).cloned();
        if self.cause == Cause::Runner || summary.announced.is_none() {
            return open().collect();
        }
        let named = open().find(|name| self.call.threads == 1 && summary.last_named.as_ref() == Some(name));
        named.map_or_else(|| open().take(self.call.threads.max(1)).collect(), |name| [name].into())
    }
}
