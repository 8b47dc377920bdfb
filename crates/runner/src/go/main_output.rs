//! What a program prints outside of its tests, as in `TestMain`. `go test` shows it with `-v`, or if a test fails.

use muster_frameworks::runner_protocol::{Item, SHOWN_FROM, TestResult};

use crate::limits::NOBODYS_BYTES_MAX;
use crate::outputs::Held;

/// Beginning of the line in which a program reports the order of its tests. With it, a user can repeat that order.
pub(super) const SHUFFLED: &[u8] = b"-test.shuffle ";
pub(super) const BEFORE: &str = "---- printed before the tests of its package ----\n";
pub(super) const AFTER: &str = "---- printed after the tests of its package ----\n";

/// Returns the output below a heading, or nothing if there is none. muster reports coverage itself, and the order with
/// each failure.
pub(super) fn section(heading: &str, printed: &[u8]) -> Vec<u8> {
    let is_known = |line: &[u8]| line.starts_with(b"coverage: ") || (heading == BEFORE && line.starts_with(SHUFFLED));
    let lines: Vec<&[u8]> = printed.split_inclusive(|byte| *byte == b'\n').filter(|line| !is_known(line)).collect();
    let cut = if printed.len() < NOBODYS_BYTES_MAX { "\n" } else { "\n[the rest is left out]\n" };
    match lines.concat().trim_ascii_end() {
        [] => Vec::new(),
        text => [heading.as_bytes(), text, cut.as_bytes()].concat(),
    }
}

/// Adds the output after the tests to the last one. It is shown even if that one has passed.
pub(super) fn add_to_last(item: &Item, result: &mut TestResult, printed: &[u8], is_verbose: bool) {
    let text = section(if is_verbose { "" } else { AFTER }, printed);
    if text.is_empty() {
        return;
    }
    if !is_verbose {
        result.properties.push((SHOWN_FROM.to_owned(), result.output_bytes.to_string()));
    }
    let (mut held, mut added) = (Held::default(), TestResult::default());
    held.add(item, &text);
    held.keep(item, &mut added);
    result.output_bytes += added.output_bytes;
    result.output_lost |= added.output_lost;
}
