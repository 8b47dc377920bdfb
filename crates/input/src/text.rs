//! Text files as editors and shells save them: UTF-8 with or without a byte order mark, UTF-16, and any kind of line end.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::FileError;

const MARK: &[u8] = b"\xef\xbb\xbf";

/// Reads a file of at most `bytes_max` bytes as text. Returns `None` if it does not exist.
///
/// # Errors
/// When the file cannot be read, is too large, or is not text. Names the line with the problem.
pub fn read(path: &Path, bytes_max: u64) -> Result<Option<String>, FileError> {
    let wrong = |line, problem| FileError { path: path.to_owned(), line, problem };
    let unreadable = |error: io::Error| wrong(None, format!("cannot be read: {error}"));
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(unreadable)?,
    };
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > bytes_max {
        return Err(wrong(None, format!("has more than {bytes_max} bytes")));
    }
    of(bytes).map(Some).map_err(|(line, problem)| wrong(Some(line), problem))
}

/// Returns `bytes` as text with `\n` at the end of each line.
///
/// # Errors
/// Returns the line that is not text, and the reason.
pub fn of(bytes: Vec<u8>) -> Result<String, (usize, String)> {
    let bytes = match to_utf8(&bytes) {
        Cow::Owned(bytes) => bytes,
        Cow::Borrowed(rest) => rest.to_vec(),
    };
    let text = String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let before = &error.as_bytes()[..at];
        let byte = error.as_bytes().get(at).copied().unwrap_or_default();
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        (line, format!("has a byte (0x{byte:02x}) that is not UTF-8: save the file as UTF-8"))
    })?;
    Ok(match with_newlines(text.as_bytes()) {
        Cow::Borrowed(_) => text,
        Cow::Owned(bytes) => String::from_utf8(bytes).expect("only line ends were changed"),
    })
}

/// Removes a byte order mark and converts UTF-16 to UTF-8. All other bytes stay unchanged.
pub fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    if let Some(rest) = bytes.strip_prefix(MARK) {
        return Cow::Borrowed(rest);
    }
    match utf16_of(bytes) {
        // Removes the mark and replaces incomplete characters.
        Some(encoding) => Cow::Owned(encoding.decode_with_bom_removal(bytes).0.into_owned().into_bytes()),
        None => Cow::Borrowed(bytes),
    }
}

/// Detects UTF-16 by its byte order mark, or by the zeros beside the first two letters.
fn utf16_of(bytes: &[u8]) -> Option<&'static Encoding> {
    match bytes {
        [0xff, 0xfe, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] => Some(UTF_16BE),
        [one, 0, two, 0, ..] if are_letters(*one, *two) && bytes.len().is_multiple_of(2) => Some(UTF_16LE),
        [0, one, 0, two, ..] if are_letters(*one, *two) && bytes.len().is_multiple_of(2) => Some(UTF_16BE),
        _ => None,
    }
}

fn are_letters(one: u8, two: u8) -> bool {
    one != 0 && two != 0
}

/// Decodes `bytes` with the encoding of this name, as files of other tools declare it.
pub fn decode(bytes: &[u8], declared: Option<&[u8]>) -> String {
    // A declaration that could be read as ASCII is not in UTF-16, whatever it says.
    let named = declared.and_then(Encoding::for_label).map(Encoding::output_encoding);
    let utf8 = to_utf8(bytes);
    match (&utf8, named) {
        (Cow::Borrowed(rest), Some(encoding)) if rest.len() == bytes.len() && encoding != UTF_8 => {
            encoding.decode_without_bom_handling(bytes).0.into_owned()
        }
        _ => String::from_utf8_lossy(&utf8).into_owned(),
    }
}

/// Makes each line end in `\n`. A single carriage return ends a line only if the text has no other line ends.
pub fn with_newlines(bytes: &[u8]) -> Cow<'_, [u8]> {
    if !bytes.contains(&b'\r') {
        return Cow::Borrowed(bytes);
    }
    if !bytes.contains(&b'\n') {
        return Cow::Owned(bytes.iter().map(|byte| if *byte == b'\r' { b'\n' } else { *byte }).collect());
    }
    let next = bytes.iter().skip(1).copied().map(Some).chain([None]);
    let kept = bytes.iter().copied().zip(next).filter(|pair| *pair != (b'\r', Some(b'\n')));
    Cow::Owned(kept.map(|(byte, _)| byte).collect())
}

/// Removes a byte order mark at the beginning of a line. Joined files have such marks.
pub fn without_mark(line: &[u8]) -> &[u8] {
    line.strip_prefix(MARK).unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn utf16(text: &str, big: bool) -> Vec<u8> {
        text.encode_utf16().flat_map(|unit| if big { unit.to_be_bytes() } else { unit.to_le_bytes() }).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn encodings_give_the_same_text(lines in prop::collection::vec("[ -~é€😀]{0,12}", 1..6)) {
            let text = format!("ab{}\n", lines.join("\n"));
            let crlf = text.replace('\n', "\r\n");
            for saved in [&text, &crlf, &text.replace('\n', "\r")] {
                prop_assert_eq!(of(saved.clone().into_bytes()), Ok(text.clone()));
                prop_assert_eq!(of([MARK, saved.as_bytes()].concat()), Ok(text.clone()));
                for big in [false, true] {
                    prop_assert_eq!(of(utf16(saved, big)), Ok(text.clone()), "without a mark");
                    prop_assert_eq!(of(utf16(&format!("\u{feff}{saved}"), big)), Ok(text.clone()));
                }
            }
        }

        #[test]
        fn no_bytes_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = of(bytes.clone());
            decode(&bytes, Some(b"latin1"));
        }
    }

    #[test]
    fn invalid_utf8_error_names_its_line() {
        let (line, problem) = of(b"one\ntwo \xe9\n".to_vec()).expect_err("Latin-1");
        assert!(line == 2 && problem.contains("0xe9") && problem.contains("UTF-8"), "{line} {problem}");
    }

    #[test]
    fn inner_carriage_return_is_kept() {
        assert_eq!(with_newlines(b"a\rb\r\nc").as_ref(), b"a\rb\nc");
    }

    #[test]
    fn byte_order_mark_overrides_encoding() {
        assert_eq!(decode(b"caf\xe9", Some(b"ISO-8859-1")), "café");
        assert_eq!(decode(b"\xef\xbb\xbfcaf\xc3\xa9", Some(b"ISO-8859-1")), "café");
        assert_eq!(decode(&utf16("\u{feff}café", false), Some(b"UTF-16")), "café");
        assert_eq!(decode(b"caf\xc3\xa9\xff", Some(b"no such")), "café\u{fffd}");
    }

    #[test]
    fn a_file_is_read_up_to_its_limit() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("a");
        assert_eq!(read(&path, 3), Ok(None));
        std::fs::write(&path, "a\r\n").expect("writable");
        assert_eq!(read(&path, 3), Ok(Some("a\n".into())));
        assert!(read(&path, 2).is_err_and(|error| error.to_string().ends_with("a: has more than 2 bytes")));
    }
}
