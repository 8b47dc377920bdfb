//! Runs a program that refuses the arguments that muster adds, cannot open the log, or closes it.
//! It gets only cargo's arguments. So there is no log, and all results come from the summary at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use muster_frameworks::cargo::harness_words::Words;
use muster_frameworks::parse::libtest_text::announced_tests;
use muster_frameworks::printable;
use muster_frameworks::runner_protocol::{Item, Outcome, TestResult};

use super::call::Call;
use super::results::{add_notice, add_output, bytes_of, failure, left_out, spoilt};
use super::sections::{self, Wanted};
use crate::child::{End, Process};
use crate::process_end::ended_with;
use crate::runner::Runner;

const REPEATED: &[u8] =
    b"muster: this test program ran twice, because a test refused the option --logfile or closed that file\n";

/// Returns true if the output complains about muster's option. The harness itself only calls it deprecated.
pub(super) fn is_needed(printed: &[u8]) -> bool {
    String::from_utf8_lossy(printed).lines().any(|line| line.contains("--logfile") && !line.contains("deprecated"))
}

/// Returns true if a harness has announced its tests in this output.
pub(super) fn has_begun(printed: &[u8]) -> bool {
    printed.split(|byte| *byte == b'\n').any(|line| announced_tests(line).is_some())
}

/// Failed and ignored tests, as read from the output of the harness.
#[derive(Debug, Default, PartialEq, Eq)]
struct Summary {
    /// In the order in which they failed.
    failed: Vec<String>,
    /// With their reasons.
    ignored: BTreeMap<String, String>,
    has_begun: bool,
    is_whole: bool,
}

impl Summary {
    fn read(printed: impl Read) -> io::Result<Self> {
        let mut summary = Self::default();
        let (mut sections, mut listed) = (Vec::new(), BTreeSet::new());
        for line in BufReader::new(printed).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            // A test may print such lines too, but the harness has the last word.
            summary.is_whole = line.starts_with("test result: ") || (summary.is_whole && !line.starts_with("test "));
            summary.has_begun |= has_begun(line.as_bytes());
            if line == "failures:" {
                listed.clear();
            } else if line.starts_with("test result: ok") {
                summary.failed.clear();
            } else if let Some(name) = line.strip_prefix("    ").filter(|name| !name.contains(' ')) {
                listed.insert(name.to_owned());
            } else if let Some(name) = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----")) {
                sections.push(name.to_owned());
            } else if let Some((name, why)) =
                line.strip_prefix("test ").and_then(|rest| rest.split_once(" ... ignored"))
            {
                let why = why.strip_prefix(", ").unwrap_or_default();
                summary.ignored.insert(name.trim_end_matches(" - should panic").to_owned(), why.to_owned());
            } else if line.starts_with("test result: FAILED") {
                summary.failed = sections.drain(..).filter(|name| listed.remove(name)).collect();
                summary.failed.extend(std::mem::take(&mut listed));
            }
        }
        Ok(summary)
    }
}

/// Runs all tests of the program, and reports those in `waiting`.
pub(super) fn execute(
    runner: &mut Runner,
    Call { program, threads, .. }: &Call,
    waiting: BTreeMap<String, Item>,
    begun: &mut BTreeSet<u64>,
    has_run_tests: bool,
) -> io::Result<()> {
    let words = Words::read(&program.args);
    let args: Vec<&str> = words.selecting.iter().chain(&words.others).chain(&words.last).map(String::as_str).collect();
    let mut program = program.clone();
    program.env.push(("RUST_TEST_THREADS".to_owned(), threads.to_string()));
    for item in waiting.values().filter(|item| begun.insert(item.token)) {
        runner.begins(item.token)?;
    }
    runner.flush()?;
    let from = runner.printed.bytes()?;
    runner.printed.account(from);
    let end = Process::start(&program, &args, None, runner.printed.pipe()?)?.end(runner)?;
    if end.signal > 0 && runner.is_told()? {
        // The keeper has killed the process and knows the reason.
        return Ok(());
    }
    report(runner, waiting, end, from, has_run_tests.then_some(REPEATED))
}

/// Reports `waiting` by what their process has printed since `from`. The `notice` is shown with the first result.
pub(super) fn report(
    runner: &mut Runner,
    mut waiting: BTreeMap<String, Item>,
    end: End,
    from: u64,
    mut notice: Option<&[u8]>,
) -> io::Result<()> {
    let until = runner.printed.bytes()?;
    let summary = Summary::read(runner.printed.part(from, until)?)?;
    let output_of = |name: &String| waiting.get_key_value(name).map(|(name, item)| (&**name, Path::new(&item.output)));
    let failed: Vec<(&str, &Path)> = summary.failed.iter().filter_map(output_of).collect();
    let is_spoilt = failed.is_empty() && end.code != Some(0);
    let silent = sections::silent(runner.printed.part(from, until)?, &failed)?;
    let wanted = Wanted { all: &BTreeSet::new(), failed: &failed, silent: &silent, passed: &[], in_turn: false };
    sections::split(runner.printed.part(from, until)?, wanted)?;
    sections::split_indented(runner.printed.part(from, until)?, &failed)?;
    let failed: BTreeSet<String> = summary.failed.into_iter().collect();
    while let Some((name, item)) = waiting.pop_first() {
        let of = |outcome| TestResult { token: item.token, outcome, ..TestResult::default() };
        let mut result = if !summary.has_begun && !summary.is_whole && end.code == Some(0) {
            left_out(&item, &runner.printed.last_since(from)?)
        } else if !summary.is_whole {
            add_output(&item, &runner.printed.last_since(from)?)?;
            ended_with(TestResult { output_bytes: bytes_of(&item), ..of(Outcome::Crashed) }, end)
        } else if failed.contains(&name) {
            failure(&item, "")
        } else if is_spoilt && waiting.is_empty() {
            spoilt(of(Outcome::Passed), end)
        } else if let Some(why) = summary.ignored.get(&name) {
            TestResult { message: printable(why.as_bytes()), ..of(Outcome::Skipped) }
        } else {
            of(Outcome::Passed)
        };
        if let Some(notice) = notice.take() {
            add_notice(&item, &mut result, notice);
        }
        runner.ended(result)?;
    }
    runner.printed.account(until);
    Ok(())
}
