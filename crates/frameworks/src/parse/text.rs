//! Functions for short texts in ids, messages and places. All readers of this module use them.

use std::borrow::Cow;
use std::fmt::Write;
use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::limits::{CASE_FILE_BYTES_MAX, CASE_ID_BYTES_MAX, CASE_MESSAGE_BYTES_MAX, CASE_MESSAGE_LINES_MAX};
use crate::naming::printable;

/// Ending of a message that was cut.
const CUT: &str = "...";
/// Libraries such as `pretty_assertions` colour their messages even without a terminal.
static COLOUR: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\x1b\[[0-9;:]*m").expect("a valid pattern"));

/// Returns `line` without its newline.
pub(super) fn without_newline(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// Returns `bytes` as an id. Bytes that are not UTF-8 are escaped, so that different names stay different.
pub(super) fn id(bytes: &[u8]) -> String {
    let mut id = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        id.push_str(chunk.valid());
        for byte in chunk.invalid() {
            write!(id, "\\x{byte:02x}").expect("writing to a string");
        }
    }
    if id.len() > CASE_ID_BYTES_MAX {
        let digest = format!("...#{:016x}", xxhash_rust::xxh3::xxh3_64(bytes));
        cut(&mut id, CASE_ID_BYTES_MAX - digest.len());
        id.push_str(&digest);
    }
    id
}

/// Cuts the text to at most `bytes_max` bytes.
fn cut(text: &mut String, bytes_max: usize) {
    text.truncate(text.floor_char_boundary(bytes_max));
}

/// Returns `bytes` as one line for people. Each run of white space becomes one space.
pub(super) fn one_line(bytes: &[u8]) -> String {
    let mut text = String::new();
    let words = bytes.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    for word in words {
        if !text.is_empty() {
            text.push(' ');
        }
        // `printable` can make a word longer, but never shorter.
        text.push_str(&printable(&word[..word.len().min(CASE_MESSAGE_BYTES_MAX + 1)]));
        if text.len() > CASE_MESSAGE_BYTES_MAX {
            cut(&mut text, CASE_MESSAGE_BYTES_MAX - CUT.len());
            text.push_str(CUT);
            break;
        }
    }
    text
}

/// Returns `line` without the codes for colours.
pub(super) fn without_colours(line: &[u8]) -> Cow<'_, [u8]> {
    COLOUR.replace_all(line, b"")
}

/// Joins lines into one, without colours. A semicolon marks the end of a line, unless the line already ends in punctuation.
pub(super) fn joined<'a>(lines: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut text: Vec<u8> = Vec::new();
    let lines = lines.into_iter().map(without_colours).filter(|line| !line.trim_ascii().is_empty());
    for line in lines.take(CASE_MESSAGE_LINES_MAX) {
        let line = line.trim_ascii();
        match text.last() {
            None => {}
            Some(last) if b".,:;!?({[".contains(last) => text.push(b' '),
            Some(_) => text.extend_from_slice(b"; "),
        }
        text.extend_from_slice(&line[..line.len().min(CASE_MESSAGE_BYTES_MAX + 1)]);
        if text.len() > CASE_MESSAGE_BYTES_MAX {
            break;
        }
    }
    one_line(&text)
}

/// Returns `bytes` as a file name, or an empty text if the name cannot be sent.
pub(super) fn file(bytes: &[u8]) -> String {
    let text = str::from_utf8(bytes).unwrap_or_default();
    if text.len() > CASE_FILE_BYTES_MAX || text.contains(char::is_control) { String::new() } else { text.to_owned() }
}

/// Returns file and line of `src/lib.rs:10:5` or `src/lib.rs:10`.
pub(super) fn place(text: &[u8]) -> Option<(String, u32)> {
    let (before, last) = split_number(text)?;
    let (path, line) = split_number(before).unwrap_or((before, last));
    let file = file(path);
    (!file.is_empty() && line > 0).then_some((file, line))
}

fn split_number(text: &[u8]) -> Option<(&[u8], u32)> {
    let at = text.iter().rposition(|byte| *byte == b':')?;
    Some((&text[..at], number(&text[at + 1..])?))
}

/// Parses a decimal number that consists only of digits.
pub(super) fn number<N: std::str::FromStr>(digits: &[u8]) -> Option<N> {
    let digits = digits.iter().all(u8::is_ascii_digit).then(|| str::from_utf8(digits).ok())?;
    digits?.parse().ok()
}

/// Converts seconds to microseconds, if they are a valid duration.
pub(super) fn micros(seconds: f64) -> Option<u64> {
    let duration = std::time::Duration::try_from_secs_f64(seconds).ok()?;
    u64::try_from(duration.as_micros()).ok()
}

/// Returns the position of the first `needle` in `text`.
pub(super) fn find(text: &[u8], needle: &[u8]) -> Option<usize> {
    memchr::memmem::find(text, needle)
}

/// Returns the position of the last `needle` in `text`.
pub(super) fn rfind(text: &[u8], needle: &[u8]) -> Option<usize> {
    memchr::memmem::rfind(text, needle)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_bounded_and_stay_different() {
        let (one, two) = (id(&vec![0xff; CASE_ID_BYTES_MAX]), id(&vec![0xff; CASE_ID_BYTES_MAX + 1]));
        assert!(one != two && one.len() <= CASE_ID_BYTES_MAX && two.len() <= CASE_ID_BYTES_MAX);
        assert_eq!(id("caf\u{e9} \x1b".as_bytes()), "caf\u{e9} \x1b");
        assert_ne!(id(b"\xff"), id(b"\xfe"));
    }

    #[test]
    fn a_message_is_one_bounded_line() {
        assert_eq!(one_line(b"  a\tb\r\n\n c\x1b[0m\xff "), "a b c\\x1b[0m\\xff");
        assert_eq!(one_line(&b"ab ".repeat(1_000)).len(), CASE_MESSAGE_BYTES_MAX);
        assert!(one_line(&[0xff; 5_000]).len() <= CASE_MESSAGE_BYTES_MAX);
        assert_eq!(
            joined([&b"a failed: x"[..], b"  left: 2", b"", b" right: 3,", b"end"]),
            "a failed: x; left: 2; right: 3, end"
        );
    }

    #[test]
    fn places_are_told_from_other_text() {
        assert_eq!(place(b"src/a b.rs:10:5"), Some(("src/a b.rs".into(), 10)));
        assert_eq!(place(b"C:\\x.rs:7"), Some(("C:\\x.rs".into(), 7)));
        for text in [&b"x.rs"[..], b"x.rs:0", b":3:4", b"x:", b"x:-1", b"x\n:3", b"x:99999999999"] {
            assert_eq!(place(text), None);
        }
    }

    #[test]
    fn invalid_durations_are_dropped() {
        assert_eq!(micros(0.25), Some(250_000));
        assert!([-1.0, f64::NAN, f64::INFINITY, 1e300].into_iter().all(|seconds| micros(seconds).is_none()));
    }
}
