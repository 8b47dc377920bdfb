//! Text that is safe on a terminal.

use std::fmt::Write;

use crate::limits::SHOWN_CHARS_MAX;

/// Returns `bytes` as text that is safe on a terminal. Escapes invalid UTF-8, control characters and characters that
/// change the direction of writing.
pub fn printable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    let escape = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            write!(text, "\\x{byte:02x}").expect("writing to a string");
        }
    };
    for chunk in bytes.utf8_chunks() {
        for char in chunk.valid().chars() {
            if char.is_control() || changes_direction(char) {
                escape(&mut text, char.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                text.push(char);
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// Returns a value for an error message, safe on a terminal. Shortens a long value to its beginning.
pub fn shown(text: &str) -> String {
    let text = crate::masked(text);
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => printable(&text.as_bytes()[..end]) + "...",
        None => printable(text.as_bytes()),
    }
}

fn changes_direction(char: char) -> bool {
    matches!(char, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_steer_a_terminal() {
        assert_eq!(printable(b"ok \x1b[31m\xff\xc3\xa9\r"), "ok \\x1b[31m\\xff\u{e9}\\x0d");
        assert_eq!(printable("a\u{202e}b".as_bytes()), "a\\xe2\\x80\\xaeb");
    }

    #[test]
    fn a_long_value_is_cut() {
        assert_eq!(shown("soon"), "soon");
        assert_eq!(shown(&"é".repeat(1_000)), "é".repeat(SHOWN_CHARS_MAX) + "...");
    }
}
