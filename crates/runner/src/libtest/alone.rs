//! Runs a test alone in its process. The test's output goes directly to its file, together with the harness's own
//! messages.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::{Duration, Instant};

use muster_frameworks::parse::libtest_text::behind_summary;
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};

use super::mimic_log::{reason_in, without_kind};
use super::{not_here, results, summary};
use crate::child::{End, Process};
use crate::limits::{TAIL_BYTES_MAX, TRIM_BYTES_MAX};
use crate::runner::Runner;

const SECOND_RUN: &[u8] = b"[this is from a second run, alone: the test harness died before it printed the first]\n";
const WITHOUT_COMPANY: &[u8] =
    b"[this test ran alone, without earlier tests: muster could not run them in one process]\n";
/// Part of the harness's last line if its filter has matched no test.
const NONE_HAS_RUN: &str = ". 0 passed; 0 failed; 0 ignored; 0 measured";

/// Source for the outcome of a test without a log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Judged {
    /// By the harness's last line. It is missing if the test ends its process.
    BySummary,
    /// By the exit code alone, because this harness is unknown.
    ByExitCode,
}

/// Creates the file for a test's output.
pub(super) fn output_of(item: &Item) -> io::Result<File> {
    File::options().create(true).append(true).open(&item.output)
}

/// Returns the end of an output file.
pub(super) fn tail_of(path: &str) -> io::Result<Vec<u8>> {
    let (mut file, mut tail) = (File::open(path)?, Vec::new());
    let bytes = file.metadata()?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(TAIL_BYTES_MAX)))?;
    file.take(TAIL_BYTES_MAX).read_to_end(&mut tail)?;
    Ok(tail)
}

/// Executes one test in a process of its own.
pub(super) fn execute(
    runner: &mut Runner,
    program: &Program,
    item: &Item,
    begun: &mut BTreeSet<u64>,
    judged: Judged,
) -> io::Result<()> {
    begin(runner, item, begun)?;
    let result = run(runner, program, item, judged, None)?;
    runner.ended(result)?;
    runner.flush()
}

/// Executes a test that should have shared its process. A failure says so, because that may be its cause.
pub(super) fn execute_as_fallback(
    runner: &mut Runner,
    program: &Program,
    item: &Item,
    begun: &mut BTreeSet<u64>,
) -> io::Result<()> {
    begin(runner, item, begun)?;
    let mut result = run(runner, program, item, Judged::ByExitCode, None)?;
    if matches!(result.outcome, Outcome::Failed | Outcome::Crashed) {
        result.output_lost = results::add_output(item, WITHOUT_COMPANY).is_err();
        result.output_bytes = results::bytes_of(item);
    }
    runner.ended(result)?;
    runner.flush()
}

fn begin(runner: &mut Runner, item: &Item, begun: &mut BTreeSet<u64>) -> io::Result<()> {
    if begun.insert(item.token) {
        runner.begins(item.token)?;
        runner.flush()?;
    }
    Ok(())
}

/// Runs a test in a process of its own, without messages to the keeper, and for `time_max` at most.
pub(super) fn run(
    runner: &Runner,
    program: &Program,
    item: &Item,
    judged: Judged,
    time_max: Option<Duration>,
) -> io::Result<TestResult> {
    let result = run_filter(runner, program, item, item.name(), judged, time_max)?;
    let bare = without_kind(item.name());
    if result.outcome != Outcome::Env || bare == item.name() {
        return Ok(result);
    }
    // Before 0.7, libtest-mimic lists the kind of a test, but does not filter by it. If the old file cannot be
    // removed, the new output is appended to it.
    let _ = fs::remove_file(&item.output);
    run_filter(runner, program, item, bare, judged, time_max)
}

fn run_filter(
    runner: &Runner,
    program: &Program,
    item: &Item,
    filter: &str,
    judged: Judged,
    time_max: Option<Duration>,
) -> io::Result<TestResult> {
    let since = Instant::now();
    let args = [filter, "--exact", "--nocapture"];
    let started = output_of(item).and_then(|output| Process::start(program, &args, Some(item), output));
    let mut process = match started {
        Ok(process) => process,
        Err(error) => {
            return Ok(not_here(item, format!("cannot start {}: {error}", program.argv[0])));
        }
    };
    let end = process.end_within(runner, time_max)?;
    let mut result = result(item, end, judged);
    result.wall_us = u64::try_from(since.elapsed().as_micros()).ok();
    Ok(result)
}

/// Runs a failed test once more, because its process died before it printed the test's output. The test counts as
/// failed whatever the second result is.
pub(super) fn failed_again(
    runner: &mut Runner,
    program: &Program,
    item: &Item,
    judged: Judged,
    time_max: Duration,
) -> io::Result<TestResult> {
    runner.flush()?;
    // The new run prints everything again. If the old file cannot be removed, the new output is appended to it.
    let _ = fs::remove_file(&item.output);
    let since = Instant::now();
    let again = run(runner, program, item, judged, Some(time_max))?;
    if again.outcome == Outcome::Failed {
        let output_lost = results::add_output(item, SECOND_RUN).is_err();
        return Ok(TestResult { output_lost, output_bytes: results::bytes_of(item), ..again });
    }
    let what = if since.elapsed() < time_max { "it did not fail" } else { "it did not end" };
    let message = format!("failed among other tests in a process that died; run again for its output, {what}");
    let (token, outcome, output_bytes) = (item.token, Outcome::Failed, results::bytes_of(item));
    Ok(TestResult { token, outcome, message, output_bytes, ..Default::default() })
}

fn result(item: &Item, end: End, judged: Judged) -> TestResult {
    // An unreadable output counts as empty. Then the harness has not reported success.
    let printed = tail_of(&item.output).unwrap_or_default();
    let printed = String::from_utf8_lossy(&printed);
    let mut summaries = printed.lines().rev().filter_map(|line| line.strip_prefix("test result: ")).peekable();
    let last = summaries.peek().copied().unwrap_or_default();
    // A program may call libtest-mimic several times.
    let summary = summaries.find(|summary| !summary.contains(NONE_HAS_RUN)).unwrap_or(last);
    let outcome = match (judged, end.code) {
        (_, None) => Outcome::Crashed,
        (_, Some(0)) if summary.contains(" 1 ignored") => Outcome::Skipped,
        (Judged::ByExitCode, Some(0)) if summary.contains(NONE_HAS_RUN) => {
            return not_here(item, "its program has no such test: was it rebuilt, or do its names change?");
        }
        (Judged::ByExitCode, Some(0)) => Outcome::Passed,
        (Judged::BySummary, Some(0)) if summary.starts_with("ok. 1 passed") => Outcome::Passed,
        (Judged::BySummary, Some(0)) if summary.starts_with("ok. 0 passed") => {
            return not_here(item, "its program has no such test: was it rebuilt?");
        }
        (Judged::BySummary, Some(0)) if summary.is_empty() && !has_begun(item) => {
            return results::left_out(item, printed.as_bytes());
        }
        (Judged::BySummary, Some(_)) if !summary.starts_with("FAILED") => Outcome::Crashed,
        (_, Some(_)) => Outcome::Failed,
    };
    let output_bytes = trim_or_keep(item);
    if outcome == Outcome::Failed {
        return results::failure(item, reason_in(&printed, item.name()));
    }
    let mut result = TestResult { token: item.token, outcome, output_bytes, ..Default::default() };
    if outcome == Outcome::Crashed {
        (result.exit_code, result.signal, result.core_dumped) = (end.code, end.signal, end.core_dumped);
    }
    result
}

/// Returns false only if it is certain that no harness has announced the test.
fn has_begun(item: &Item) -> bool {
    results::bytes_of(item) > TAIL_BYTES_MAX || tail_of(&item.output).map_or(true, |all| summary::has_begun(&all))
}

/// Calls [`trim`] if possible. Returns the size of the output.
pub(super) fn trim_or_keep(item: &Item) -> u64 {
    let path = Path::new(&item.output);
    trim(path, item.name()).or_else(|_| fs::metadata(path).map(|metadata| metadata.len())).unwrap_or(0)
}

/// Removes the harness's own messages from a test's output, unless the output is too large for that. Returns the
/// remaining size. If the test itself printed nothing, the file is removed.
fn trim(path: &Path, name: &str) -> io::Result<u64> {
    let bytes = fs::metadata(path)?.len();
    if bytes > TRIM_BYTES_MAX {
        return Ok(bytes);
    }
    let printed = fs::read(path)?;
    let own = own(&printed, name);
    if own.is_empty() {
        fs::remove_file(path)?;
    } else if own.len() < printed.len() {
        fs::write(path, &own)?;
    }
    Ok(own.len() as u64)
}

/// Returns the output of the test itself.
fn own(printed: &[u8], name: &str) -> Vec<u8> {
    let mut own = String::from_utf8_lossy(printed).into_owned();
    if own.as_bytes() != printed {
        // The output is not text, so do not change it.
        return printed.to_vec();
    }
    for noise in ["warning: `--logfile` is deprecated", "\nrunning 1 test\n"] {
        if let Some(at) = own.find(noise) {
            own.replace_range(at..at + noise.len(), "");
        }
    }
    let (reason, whole) = (reason_in(&own, name).to_owned(), own.len());
    // The harness prints its verdict last.
    for verdict in ["ok", "FAILED"] {
        for kind in ["", " - should panic"] {
            if let Some(at) = own.rfind(&format!("test {name}{kind} ... {verdict}")) {
                own.truncate(at);
                own.extend(reason.lines().flat_map(|line| [line, "\n"]));
            }
        }
    }
    if own.len() < whole {
        own.push_str(&String::from_utf8_lossy(behind_summary(printed)));
    }
    if own.trim().is_empty() { Vec::new() } else { own.into_bytes() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_contains_no_harness_lines() {
        let end = "\n\nfailures:\n\nfailures:\n    a::b\n\ntest result: FAILED. 0 passed; 1 failed;\n";
        let printed = format!("warning: `--logfile` is deprecated\nrunning 1 test\nhello\ntest a::b ... FAILED{end}");
        assert_eq!(own(printed.as_bytes(), "a::b"), b"hello\n");
        let should = printed.replace("a::b ... FAILED", "a::b - should panic ... ok");
        assert_eq!(own(should.as_bytes(), "a::b"), b"hello\n");
    }

    #[test]
    fn reason_of_libtest_mimic_is_kept() {
        let printed = "\nrunning 1 test\ntest [k] a ... FAILED\n\nfailures:\n\n---- a ----\nwhy\n\n\nfailures:\n    a\n\ntest result: F\n";
        assert_eq!(own(printed.as_bytes(), "[k] a"), b"why\n");
    }

    #[test]
    fn only_dead_test_keeps_all_output() {
        assert_eq!(own(b"\nrunning 1 test\ntest a ... ok\n\ntest result: ok.\n", "a"), b"");
        assert_eq!(
            own(b"\nrunning 1 test\n\nthread 'a' has overflowed its stack\n", "a"),
            b"\nthread 'a' has overflowed its stack\n"
        );
        assert_eq!(own(b"\xff\xfe", "a"), b"\xff\xfe");
    }
}
