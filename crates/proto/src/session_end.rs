//! Encodes the end of pytest on a worker as bytes: its output, and a last line `muster-end 1 CODE SIGNAL`.

use std::path::{Path, PathBuf};

use crate::version::{BUNDLE_FORMAT, SESSION_END_FORMAT};

/// First word of the last line.
const MARK: &str = "muster-end";

/// Exit code of a session with failed tests, whose exit status a plugin has set to 0. Only without a cluster.
pub const FORGIVEN: i32 = 86;

/// Exit code of a runner in which a teardown has failed after the result of its last test.
pub const TEARDOWN_FAILED: i32 = 87;

/// Exit code of a session that ran its tests itself and died during one of them.
pub const DIED_IN_TEST: i32 = -2;

/// Variable of a runner that makes each worker leave a bundle.
pub const BUNDLE_VARIABLE: &str = "MUSTER_BUNDLE";
/// Variable of a runner whose end can fail the run, as a limit of coverage does.
pub const CAN_FAIL_VARIABLE: &str = "MUSTER_END_CAN_FAIL";
/// Variable of a runner that writes expected results anew, perhaps only at its end.
pub const REWRITES_VARIABLE: &str = "MUSTER_REWRITES";
/// Name of the file with a worker's reports and coverage, in the directory of a run's runners.
pub const BUNDLE_FILE: &str = "bundle";
/// A worker stores the bundle as the output of this attempt. Attempt 0 is the session's end.
pub const BUNDLE_ATTEMPT: u32 = 1;

/// Returns the place of a bundle between the keeper and the worker: beside the output of its template.
pub fn bundle_beside(output: &Path) -> PathBuf {
    let mut path = output.as_os_str().to_owned();
    path.push(format!(".{BUNDLE_FILE}"));
    path.into()
}

/// The first line of a bundle: `muster-bundle 1 TESTS BELOW_LIMIT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BundleHead {
    /// Number of tests that it covers.
    pub tests: usize,
    /// True if the coverage of these tests alone is below the limit.
    pub below_limit: bool,
}

impl BundleHead {
    /// Reads the beginning of a file. Returns `None` if it is no bundle of this format.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let line = &bytes[..bytes.iter().position(|byte| *byte == b'\n')?];
        let (tests, below) =
            str::from_utf8(line).ok()?.strip_prefix(&format!("muster-bundle {BUNDLE_FORMAT} "))?.split_once(' ')?;
        Some(Self { tests: tests.parse().ok()?, below_limit: below == "1" })
    }
}

/// Result of one pytest session at its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionEnd {
    /// Output of pytest after its last test.
    pub printed: Vec<u8>,
    /// Negative = none.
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
    fn only_a_bundle_has_its_head() {
        assert_eq!(BundleHead::read(b"muster-bundle 1 7 1\nPK"), Some(BundleHead { tests: 7, below_limit: true }));
        for other in ["", "muster-bundle 1 7 1", "muster-bundle 2 7 1\n", "\nmuster-end 1 0 0\n"] {
            assert_eq!(BundleHead::read(other.as_bytes()), None, "{other}");
        }
    }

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
