//! Encodes the end of pytest on a worker as bytes: its output, and a last line `muster-end 1 CODE SIGNAL`.

use crate::version::SESSION_END_FORMAT;

/// First word of the last line.
const MARK: &str = "muster-end";

/// Exit code of a session with failed tests, whose exit status a plugin has set to 0. Only without a cluster.
pub const FORGIVEN: i32 = 86;

/// Result of one pytest session at its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionEnd {
    /// Output of pytest after its last test.
    pub printed: Vec<u8>,
    /// -1 = none.
    pub exit_code: i32,
    /// 0 = none.
    pub signal: u32,
}

impl SessionEnd {
    /// Returns the output and the result as one sequence of bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let line = format!("\n{MARK} {SESSION_END_FORMAT} {} {}\n", self.exit_code, self.signal);
        [&self.printed, line.as_bytes()].concat()
    }

    /// Reads such bytes. Returns `None` if the last line is missing or has a newer format.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.strip_suffix(b"\n")?;
        let at = bytes.iter().rposition(|byte| *byte == b'\n')?;
        let mut words = str::from_utf8(&bytes[at + 1..]).ok()?.split(' ');
        (words.next()? == MARK && words.next()?.parse() == Ok(SESSION_END_FORMAT)).then_some(())?;
        let (exit_code, signal) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        Some(Self { printed: bytes[..at].to_vec(), exit_code, signal })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_end_is_read_back() {
        for printed in ["", "no end of line", "muster-end 1 0 0\n"] {
            let end = SessionEnd { printed: printed.into(), exit_code: -1, signal: 9 };
            let bytes = end.to_bytes();
            assert_eq!(SessionEnd::read(&bytes), Some(end));
            assert_eq!(SessionEnd::read(&bytes[..bytes.len() - 1]), None);
        }
        assert_eq!(SessionEnd::read(b"\nmuster-end 2 0 0\n"), None);
    }
}
