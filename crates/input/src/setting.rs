//! Options and variables that hold one word or path. Surrounding white space is ignored, because files of variables
//! with Windows line ends leave some. Quotes and control characters are always mistakes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::shown;

/// Returns the text without surrounding white space.
///
/// # Errors
/// When the text is in quotes or contains control characters.
pub fn text(raw: &str) -> Result<String, String> {
    let text = raw.trim();
    if is_secret(text.as_bytes()) {
        return Err(SECRET.into());
    }
    check(text.as_bytes()).map_err(|why| format!("'{}' {why}", shown(text)))?;
    Ok(text.to_owned())
}

/// Returns the path without surrounding white space. Replaces `~/` by the home directory, because a shell does so only
/// at the beginning of a word.
///
/// # Errors
/// Fails in the same cases as [`text`], and when the path is empty.
pub fn path(raw: &OsStr, home: Option<&Path>) -> Result<PathBuf, String> {
    let bytes = raw.as_bytes().trim_ascii();
    if bytes.is_empty() {
        return Err("is empty: name a file or directory".into());
    }
    if is_secret(bytes) {
        return Err(SECRET.into());
    }
    check(bytes).map_err(|why| format!("'{}' {why}", shown(&String::from_utf8_lossy(bytes))))?;
    let path = Path::new(OsStr::from_bytes(bytes));
    match (path.strip_prefix("~"), home) {
        // A directory that is really named `~` is used as it is.
        (Ok(_), _) if path.exists() => Ok(path.to_owned()),
        (Ok(rest), Some(home)) => Ok(home.join(rest)),
        (Ok(_), None) => Err("begins with ~, but the home directory is unknown: write the full path".into()),
        (Err(_), _) => Ok(path.to_owned()),
    }
}

/// Returns true if the text is itself a key or a token, where the name of its file is expected. Such text is never
/// shown.
pub fn is_secret(text: &[u8]) -> bool {
    const TOKEN: &[u8] = b"muster_";
    const TOKEN_DIGITS_MIN: usize = 32;
    let text = text.trim_ascii();
    let is_token = text
        .strip_prefix(TOKEN)
        .is_some_and(|rest| rest.len() >= TOKEN_DIGITS_MIN && rest.iter().all(u8::is_ascii_hexdigit));
    // The last one is the first in base64, as CI systems store keys.
    is_token
        || [&b"-----BEGIN "[..], b"PRIVATE KEY", b"LS0tLS1CRUdJTi"]
            .iter()
            .any(|mark| text.windows(mark.len()).any(|at| at == *mark))
}

/// Error message for a key or a token in place of its file name.
pub const SECRET: &str = "this is a key or token itself: give the path of its file";

fn check(bytes: &[u8]) -> Result<(), String> {
    let quote = bytes.first().filter(|first| matches!(first, b'"' | b'\''));
    if bytes.len() > 1 && quote.is_some() && quote == bytes.last() {
        return Err("is in quotes: remove them".into());
    }
    match bytes.iter().any(u8::is_ascii_control) {
        true => Err("contains a control character: remove it".into()),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_ignores_outer_whitespace() {
        assert_eq!([" n1 ", "n1\r", "n1\u{a0}"].map(text), [const { "n1" }; 3].map(|name| Ok(name.to_owned())));
        assert!(text("\"n1\"").is_err_and(|why| why.contains("quotes")));
        assert!(text("n\t1").is_err() && text("it's").is_ok());
    }

    #[test]
    fn a_secret_is_refused_and_not_shown() {
        let key = "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByq\n-----END PRIVATE KEY-----\n";
        let token = format!("muster_{}", "0af".repeat(20));
        for secret in [key, &token] {
            assert_eq!((text(secret), path(OsStr::new(secret), None)), (Err(SECRET.into()), Err(SECRET.into())));
        }
        assert!(!is_secret(b"muster_data") && !is_secret(b"keys/private.key"));
    }

    #[test]
    fn a_tilde_is_the_home_directory() {
        let path = |text: &str| path(OsStr::new(text), Some(Path::new("/home/ann")));
        let expected = ["/home/ann/data", "/home/ann", "data", "~ann/data", "/a b"].map(|path| Ok(PathBuf::from(path)));
        assert_eq!(["~/data", "~", "data\r", "~ann/data", "/a b"].map(path), expected);
        assert!(["", " ", "'data'", "a\nb"].iter().all(|text| path(text).is_err()));
        assert!(super::path(OsStr::new("~/a"), None).is_err());
        assert_eq!(path("caf\u{e9}"), Ok(PathBuf::from("caf\u{e9}")));
    }
}
