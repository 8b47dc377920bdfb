//! Creates results of single tests from their output.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};

use muster_frameworks::parse::libtest_text::{behind_summary, past_capture, unexplained};
use muster_frameworks::parse::panic::{reason, returned_error};
use muster_frameworks::printable;
use muster_frameworks::runner_protocol::{Item, Outcome, SHOWN_FROM, TestResult};

use crate::child::End;
use crate::limits::{PANIC_SEARCH_BYTES_MAX, PAST_CAPTURE_SHOWN_BYTES_MAX};
use crate::printed::Printed;
use crate::process_end::{ended_with, how};

/// Beginning of the line in which the harness gives its own reason for a failure.
const NOTE: &str = "note: ";
/// Its reason if a test with `#[should_panic]` has expected another message. The panic itself is no fault then.
const OTHER_PANIC: &str = "panic did not contain expected string";
const PAST_CAPTURE_OF_ALL: &[u8] = b"---- printed past the test harness, by any test of this program ----\n";
const AFTER_TESTS: &[u8] = b"---- printed after the tests ----\n";

/// Returns the result of a failed test, with details from its output.
pub(super) fn failure(item: &Item, why: &str) -> TestResult {
    // Output that cannot be read is treated as empty.
    let printed = ends(&item.output).unwrap_or_default();
    let mut result = TestResult {
        token: item.token,
        outcome: Outcome::Failed,
        phase: "call".to_owned(),
        output_bytes: bytes_of(item),
        ..Default::default()
    };
    match printed.iter().find_map(|part| reason(part)) {
        Some(panic) => (result.message, result.file, result.line) = (panic.message, panic.file, panic.line),
        None => result.message = said(why, &printed.concat()),
    }
    let why = why.strip_prefix(NOTE).unwrap_or(why);
    if why.starts_with(OTHER_PANIC) {
        result.message = said(why, b"");
    }
    result
}

/// Returns the result of a test whose program has ended well before its harness began. A runner may skip it like that.
pub(super) fn left_out(item: &Item, printed: &[u8]) -> TestResult {
    let why = printed.trim_ascii().split(|byte| *byte == b'\n').next().filter(|line| !line.is_empty());
    let message = why.map_or_else(|| "its program has ended before it ran a test".to_owned(), printable);
    TestResult { token: item.token, outcome: Outcome::Skipped, message, ..TestResult::default() }
}

/// Returns the beginning and the end of an output.
fn ends(path: &str) -> io::Result<Vec<Vec<u8>>> {
    let mut file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut ends = vec![Vec::new()];
    Read::by_ref(&mut file).take(PANIC_SEARCH_BYTES_MAX).read_to_end(&mut ends[0])?;
    if bytes > PANIC_SEARCH_BYTES_MAX {
        file.seek(SeekFrom::Start(bytes.saturating_sub(PANIC_SEARCH_BYTES_MAX).max(PANIC_SEARCH_BYTES_MAX)))?;
        let mut end = Vec::new();
        file.take(PANIC_SEARCH_BYTES_MAX).read_to_end(&mut end)?;
        ends.push(end);
    }
    Ok(ends)
}

/// Returns the message of a test that failed without a panic. It is the harness's reason, or the error as `main` would
/// print it.
pub(super) fn said(why: &str, printed: &[u8]) -> String {
    if let Some(error) = returned_error(printed).filter(|_| why.is_empty()) {
        return error;
    }
    let text = String::from_utf8_lossy(printed);
    let line = if why.is_empty() { text.lines().find(|line| line.starts_with(NOTE)).unwrap_or("failed") } else { why };
    line.lines().map(str::trim).collect::<Vec<_>>().join(" ")
}

pub(super) fn holds(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).rev().any(|window| window == text.as_bytes())
}

pub(super) fn bytes_of(item: &Item) -> u64 {
    fs::metadata(&item.output).map_or(0, |metadata| metadata.len())
}

/// Appends `bytes` to the output file of a test.
pub(super) fn add_output(item: &Item, bytes: &[u8]) -> io::Result<()> {
    File::options().create(true).append(true).open(&item.output)?.write_all(bytes)
}

/// Gives one test what all tests of its process have printed past the capture, as loggers and child processes do.
pub(super) fn add_all_past_capture(item: &Item, printed: impl Read) -> io::Result<()> {
    let (mut part, mut bytes) = (printed.take(PAST_CAPTURE_SHOWN_BYTES_MAX), Vec::new());
    part.read_to_end(&mut bytes)?;
    let past = past_capture(&bytes);
    let cut = if part.limit() == 0 && !holds(&bytes, "\n\nsuccesses:\n") { "[the rest is left out]\n" } else { "" };
    if past.is_empty() { Ok(()) } else { add_output(item, &[PAST_CAPTURE_OF_ALL, &past, cut.as_bytes()].concat()) }
}

/// Appends a line of muster to the output of a test. It is printed even if the test has passed.
pub(super) fn add_notice(item: &Item, result: &mut TestResult, notice: &[u8]) {
    result.properties.push((SHOWN_FROM.to_owned(), bytes_of(item).to_string()));
    result.output_lost |= add_output(item, notice).is_err();
    result.output_bytes = bytes_of(item);
}

/// Gives the last test the output of a program that has failed without a failed test, and was started at `from`.
/// `is_shown`: the tests have what was printed while they ran.
pub(super) fn add_unexplained(item: &Item, result: &mut TestResult, printed: &Printed, from: u64, is_shown: bool) {
    let added = printed.end_since(from, PAST_CAPTURE_SHOWN_BYTES_MAX).and_then(|all| {
        let (heading, text) = if is_shown {
            (AFTER_TESTS, behind_summary(&all).to_vec())
        } else {
            (PAST_CAPTURE_OF_ALL, unexplained(&all))
        };
        if text.is_empty() { Ok(()) } else { add_output(item, &[heading, &text].concat()) }
    });
    result.output_lost |= added.is_err();
    result.output_bytes = bytes_of(item);
}

/// Returns the changed result of the last test, for a process that ended with an error although no test had failed.
pub(super) fn spoilt(result: TestResult, end: End) -> TestResult {
    let outcome = if end.code.is_some() { Outcome::Failed } else { Outcome::Crashed };
    let message = format!("after its tests, the program ended with {}", how(end));
    ended_with(TestResult { outcome, message, after_tests: true, ..result }, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_without_panic_has_message() {
        assert_eq!(said("", b"x\nError: ParseIntError\n"), "Error: ParseIntError");
        assert_eq!(said("", b"note: test did not panic as expected"), "note: test did not panic as expected");
        assert_eq!(said("panic did not contain\nexpected string", b""), "panic did not contain expected string");
        assert_eq!(said("", b""), "failed");
    }
}
