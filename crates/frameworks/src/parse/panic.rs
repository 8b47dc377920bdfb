//! Finds the panic or the error of a Rust test in its captured output, for a message and a place.

use std::collections::BTreeMap;

use super::text::{find, joined, place, rfind, without_colours, without_newline};
use crate::limits::CASE_MESSAGE_LINES_MAX;

/// Lines that the standard library prints after a message.
const AFTER: [&[u8]; 5] = [
    b"stack backtrace:",
    b"note: run with `RUST_BACKTRACE",
    b"note: Some details are omitted",
    b"note: panic did not",
    b"thread caused non-unwinding panic",
];

/// Lines that `anyhow` and `eyre` print after an error and its causes.
const AFTER_ERROR: [&[u8]; 4] = [b"Stack backtrace:", b"Location:", b"Backtrace omitted", b"test result: "];

/// Message and place of a panic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panic {
    /// Message in one line; empty if the panic had an empty text.
    pub message: String,
    /// File name as the compiler reports it.
    pub file: String,
    /// 1-based.
    pub line: u32,
}

/// Returns the first panic that was the last of its thread. A thread that panics again has caught the earlier one, and
/// later panics of other threads are usually consequences.
pub fn fatal_panic(output: &[u8]) -> Option<Panic> {
    let mut last_of_threads = BTreeMap::new();
    for (number, (thread, panic)) in panics(output).enumerate() {
        last_of_threads.insert(thread, (number, panic));
    }
    last_of_threads.into_values().min_by_key(|(number, _)| *number).map(|(_, panic)| panic)
}

/// Returns the first panic. In a process that aborts, later ones are usually its consequences.
pub fn first_panic(output: &[u8]) -> Option<Panic> {
    panics(output).next().map(|(_, panic)| panic)
}

/// Returns all panics in their order, each with its thread.
fn panics(output: &[u8]) -> impl Iterator<Item = (&[u8], Panic)> {
    let mut lines = output.split_inclusive(|byte| *byte == b'\n').map(without_newline);
    std::iter::from_fn(move || {
        loop {
            let Some((thread, said)) = header(lines.next()?) else { continue };
            let panic = match said.strip_prefix(b"'") {
                Some(message) => quoted(message, lines.clone()),
                None => on_own_lines(said, lines.clone()),
            };
            if let Some(panic) = panic {
                return Some((thread, panic));
            }
        }
    })
}

/// Returns the reason for a failure. Libraries for snapshots print the place in the test themselves: expect-test fails
/// without a panic, and that of insta is in its own code.
pub fn reason(output: &[u8]) -> Option<Panic> {
    const EXPECT: &str = "expect test failed";
    let after = |from: usize, mark: &[u8]| {
        let mut lines = output[from..].split(|byte| *byte == b'\n').map(without_colours);
        lines.find_map(|line| place(line.trim_ascii().strip_prefix(mark)?))
    };
    let Some(panic) = fatal_panic(output).or_else(|| panic_in_wasm(output)) else {
        let (file, line) = after(find(output, EXPECT.as_bytes())?, b"--> ")?;
        return Some(Panic { message: EXPECT.to_owned(), file, line });
    };
    let summary = panic.message.starts_with("snapshot assertion").then(|| rfind(output, b" Snapshot Summary "));
    Some(match summary.flatten().and_then(|from| after(from, b"Source: ")) {
        Some((file, line)) => Panic { file, line, ..panic },
        None => panic,
    })
}

/// Parses the form of wasm-bindgen-test: it names no thread, may be indented, and ends at the stack of JavaScript.
fn panic_in_wasm(output: &[u8]) -> Option<Panic> {
    let mut lines = output.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let (file, line) = lines.find_map(|line| place(line.strip_circumfix(b"panicked at ", b":")?))?;
    let message = joined(lines.take(CASE_MESSAGE_LINES_MAX).take_while(|line| *line != b"Stack:"));
    Some(Panic { message, file, line })
}

/// Returns the error that a test has returned, with its causes. The harness prints it after all output of the test.
pub fn returned_error(output: &[u8]) -> Option<String> {
    const ERROR: &[u8] = b"\nError: ";
    let at = rfind(output, ERROR).map(|at| at + 1).or_else(|| output.starts_with(&ERROR[1..]).then_some(0))?;
    let lines = output[at..].split(|byte| *byte == b'\n');
    Some(joined(lines.take_while(|line| !AFTER_ERROR.iter().any(|text| line.starts_with(text)))))
}

/// Splits `thread 'NAME' (12345) panicked at ...` into the thread and the text after `at `. The number is optional.
fn header(line: &[u8]) -> Option<(&[u8], &[u8])> {
    const PANICKED: &[u8] = b" panicked at ";
    let at = find(line, PANICKED)?;
    let mut thread = &line[..at];
    if let Some(open) = thread.strip_suffix(b")").and_then(|thread| rfind(thread, b" (")) {
        let digits = &thread[open + 2..thread.len() - 1];
        thread = if digits.iter().all(u8::is_ascii_digit) { &thread[..open] } else { thread };
    }
    let begin = find(thread.strip_suffix(b"'")?, b"thread '")?;
    Some((&line[begin..at], &line[at + PANICKED.len()..]))
}

/// Parses the form since Rust 1.73: the place, and then the message on separate lines.
fn on_own_lines<'a>(said: &[u8], following: impl Iterator<Item = &'a [u8]>) -> Option<Panic> {
    let (file, line) = place(said.strip_suffix(b":")?)?;
    let lines: Vec<&[u8]> = following.take(CASE_MESSAGE_LINES_MAX).collect();
    let after = |line: &&[u8]| AFTER.iter().any(|text| line.starts_with(text)) || header(line).is_some();
    // Only the first panic of a process has a fixed text after its message. Without it, other output can follow, so the
    // message ends at a blank line that follows its text.
    let blank = || Some(lines.windows(2).position(|pair| !pair[0].is_empty() && pair[1].is_empty())? + 1);
    let end = lines.iter().position(after).or_else(blank);
    let message = joined(lines[..end.unwrap_or(lines.len())].iter().copied());
    Some(Panic { message, file, line })
}

/// Parses the form before Rust 1.73: `'MESSAGE', src/lib.rs:10:5`. The message can have several lines.
fn quoted<'a>(first: &'a [u8], following: impl Iterator<Item = &'a [u8]>) -> Option<Panic> {
    let mut message = Vec::new();
    for line in std::iter::once(first).chain(following).take(CASE_MESSAGE_LINES_MAX) {
        let end = rfind(line, b"', ").and_then(|at| Some((at, place(&line[at + 3..])?)));
        if let Some((at, (file, line_number))) = end {
            message.push(&line[..at]);
            return Some(Panic { message: joined(message), file, line: line_number });
        }
        message.push(line);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn panic(message: &str, file: &str, line: u32) -> Option<Panic> {
        Some(Panic { message: message.into(), file: file.into(), line })
    }

    /// The output comes from tests that rustc 1.95 built.
    #[test]
    fn panic_is_found_after_other_output() {
        let output =
            b"before\nerr\n\nthread 'fails' (8290) panicked at a.rs:2:60:\nbroken \"thing\"\nstack backtrace:\n  \
            0: x\n";
        assert_eq!(fatal_panic(output), panic("broken \"thing\"", "a.rs", 2));
        let output =
            b"\nthread 'my worker' (8298) panicked at a.rs:13:93:\nin worker\nstack backtrace:\n   1: a::thread\n\n\
            thread 'thread' (8296) panicked at a.rs:13:131:\nafter\n";
        assert_eq!(fatal_panic(output), panic("in worker", "a.rs", 13));
    }

    #[test]
    fn caught_panic_is_not_the_reason() {
        let at = |thread: &str, line: u32| format!("\nthread {thread} panicked at a.rs:{line}:1:\nnumber {line}\n");
        let caught = at("'t' (1)", 1) + &at("'t' (1)", 2);
        assert_eq!(fatal_panic(caught.as_bytes()), panic("number 2", "a.rs", 2));
        let joined = at("'t' (1)", 1) + &at("'<unnamed>' (2)", 2) + &at("'<unnamed>' (3)", 3) + &at("'t' (1)", 4);
        assert_eq!(fatal_panic(joined.as_bytes()), panic("number 2", "a.rs", 2));
    }

    #[test]
    fn assertion_message_becomes_one_line() {
        let output =
            b"\nthread 'unequal' (8297) panicked at a.rs:3:24:\nassertion `left == right` failed: sums of numbers\n  \
            left: 2\n right: 3\nnote: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n";
        let message = "assertion `left == right` failed: sums of numbers; left: 2; right: 3";
        assert_eq!(fatal_panic(output), panic(message, "a.rs", 3));
        let output = b"thread 'multi' panicked at a.rs:11:22:\none\n\ntwo\n  three\nstack backtrace:\n   0: x\n";
        assert_eq!(fatal_panic(output), panic("one; two; three", "a.rs", 11));
    }

    #[test]
    fn message_has_no_colours() {
        let output = b"thread 't' panicked at a.rs:3:1:\nunequal:\n\x1b[31m<  a: \x1b[1;48;5;52m1,\x1b[0m\n\x1b[32m>  a: 2\x1b[0m\n";
        assert_eq!(fatal_panic(output), panic("unequal: < a: 1, > a: 2", "a.rs", 3));
    }

    #[test]
    fn snapshot_failures_have_the_place_of_their_test() {
        let expect =
            b"\n\x1b[1m\x1b[91merror\x1b[97m: expect test failed\x1b[0m\n   \x1b[1m\x1b[34m-->\x1b[0m a.rs:2:17\n";
        assert_eq!(reason(expect), panic("expect test failed", "a.rs", 2));
        let insta = b"Source: x.rs:1\n-- Snapshot Summary --\nSource: a.rs:6\n\n\
            thread 'e' panicked at insta/runtime.rs:734:13:\nsnapshot assertion for 'e' failed in line 6\n";
        assert_eq!(reason(insta), panic("snapshot assertion for 'e' failed in line 6", "a.rs", 6));
        assert_eq!(reason(b"--> a.rs:1:1\nexpect test failed\n"), None);
    }

    #[test]
    fn returned_error_has_its_causes() {
        let anyhow = b"Error: only logged\nError: no config\n\nCaused by:\n    no file\n\nStack backtrace:\n   0: x\n";
        assert_eq!(returned_error(anyhow).expect("an error"), "Error: no config; Caused by: no file");
        let eyre = b"Error: \n   0: \x1b[91mno config\x1b[0m\n   1: no file\n\nLocation:\n   a.rs:1\n";
        assert_eq!(returned_error(eyre).expect("an error"), "Error: 0: no config; 1: no file");
        assert_eq!(returned_error(b"no Error: here"), None);
    }

    #[test]
    fn the_old_format_is_read_too() {
        let output = b"x\nthread 'it's' panicked at 'it's broken', src/lib.rs:10:5\nnote: run with\n";
        assert_eq!(fatal_panic(output), panic("it's broken", "src/lib.rs", 10));
        let output =
            b"thread 'main' panicked at 'assertion failed: `(left == right)`\n  left: `2`,\n right: `3`', a b.rs:4:5\n";
        assert_eq!(
            fatal_panic(output),
            panic("assertion failed: `(left == right)`; left: `2`, right: `3`", "a b.rs", 4)
        );
    }

    #[test]
    fn open_message_ends_at_blank_line() {
        let output = b"thread '<unnamed>' panicked at /x/y.rs:1:2:\nno\n\nprinted later\n";
        assert_eq!(fatal_panic(output), panic("no", "/x/y.rs", 1));
        assert_eq!(fatal_panic(b"thread 't' panicked at a.rs:1:2:\n\n-a\n+b\n\nlater\n"), panic("-a; +b", "a.rs", 1));
        assert_eq!(fatal_panic(b"thread 't' (1) panicked at a.rs:10:28:\n\nstack backtrace:\n"), panic("", "a.rs", 10));
        assert_eq!(fatal_panic(b"thread 't' panicked at a.rs:10:28:"), panic("", "a.rs", 10));
    }

    #[test]
    fn talk_of_panics_is_none() {
        for output in ["nobody panicked at home", "thread 'x' panicked at dawn", "thread 'x' panicked at 'y', z", ""] {
            assert_eq!(fatal_panic(output.as_bytes()), None, "{output}");
        }
    }
}
