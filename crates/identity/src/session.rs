//! Sessions of browsers. A session is signed with the hash of its token, so every node can check it without shared
//! state, and it ends when the token is revoked. It reveals neither the token nor its complete hash.

use ring::hmac;

use crate::tokens::hash;

/// Number of digits of the hash by which a session names its token.
const PREFIX_DIGITS: usize = 16;

/// Returns a session for `token` that is valid until `expires`, in seconds since 1970.
pub fn issue(token: &str, expires: u64) -> String {
    signed(&hash(token), expires)
}

fn signed(sha256: &str, expires: u64) -> String {
    let text = format!("{}.{expires}", sha256.get(..PREFIX_DIGITS).unwrap_or_default());
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, sha256.as_bytes()), text.as_bytes());
    tag.as_ref().iter().fold(text + ".", |text, byte| format!("{text}{byte:02x}"))
}

/// Returns the beginning of the hash of the session's token.
pub fn hash_prefix(session: &str) -> Option<&str> {
    session.get(..PREFIX_DIGITS)
}

/// Returns true if the session was issued for the token with this hash, and is still valid at `now`.
pub fn is_valid(session: &str, sha256: &str, now: u64) -> bool {
    let expires = session.split('.').nth(1).and_then(|text| text.parse().ok());
    // Hashes are compared, so the time taken tells nothing about the right signature.
    expires.is_some_and(|expires| now < expires && hash(&signed(sha256, expires)) == hash(session))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_is_bound_to_token_and_time() {
        let (session, sha256) = (issue("secret", 100), hash("secret"));
        assert!(is_valid(&session, &sha256, 99));
        assert!(!is_valid(&session, &sha256, 100));
        assert!(!is_valid(&session, &hash("other"), 99));
        assert!(!is_valid(&session.replace(".100.", ".900."), &sha256, 99));
        assert!(!session.contains(&sha256));
    }
}
