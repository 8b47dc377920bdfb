//! Replaces secrets in messages by stars: muster's tokens, and credentials as in `https://ci:TOKEN@host/`.

use std::borrow::Cow;

const STARS: &str = "***";
const TOKEN_PREFIX: &str = "muster_";
const TOKEN_DIGITS_MIN: usize = 32;

/// Returns the text without tokens and credentials.
pub fn masked(text: &str) -> Cow<'_, str> {
    let text = without_credentials(text);
    if !text.contains(TOKEN_PREFIX) {
        return text;
    }
    let mut parts = text.split(TOKEN_PREFIX);
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_hexdigit).count();
        shown.extend(if digits < TOKEN_DIGITS_MIN {
            [TOKEN_PREFIX, "", part]
        } else {
            [TOKEN_PREFIX, STARS, &part[digits..]]
        });
    }
    Cow::Owned(shown)
}

/// Hides the user name too, because some hosts take a token in its place.
fn without_credentials(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("://") {
        let (before, behind) = rest.split_at(at + "://".len());
        shown.push_str(before);
        let host_ends = behind
            .find(|c: char| c.is_whitespace() || matches!(c, '/' | '?' | '#' | '"' | '\''))
            .unwrap_or(behind.len());
        rest = behind;
        if let Some(user_ends) = behind[..host_ends].rfind('@') {
            shown.push_str(STARS);
            rest = &behind[user_ends..];
        }
    }
    shown.push_str(rest);
    Cow::Owned(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_in_urls_are_masked() {
        for (text, expected) in [
            ("https://ci:s3cret@h.example/x.git", "https://***@h.example/x.git"),
            ("fatal: 'https://ghp_1@h/x' and ssh://git:p@w@h", "fatal: 'https://***@h/x' and ssh://***@h"),
            ("https://h.example/a@b", "https://h.example/a@b"),
            ("https://x:@h", "https://***@h"),
            ("no address: a@b", "no address: a@b"),
            ("://", "://"),
        ] {
            assert_eq!(masked(text), expected);
        }
    }
}
