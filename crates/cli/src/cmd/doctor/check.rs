//! The result of one check.

use serde::Serialize;

use crate::exit_code::{FAILED, INCOMPLETE, OK};

/// Verdicts, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    Ok,
    /// muster can start, but a person should look at this.
    Warning,
    /// The check could not be made.
    Unknown,
    Failed,
}

#[derive(Debug, Serialize)]
pub(super) struct Check {
    pub(super) name: &'static str,
    pub(super) verdict: Verdict,
    pub(super) text: String,
}

impl Verdict {
    pub(super) fn of(self, name: &'static str, text: impl Into<String>) -> Check {
        Check { name, verdict: self, text: text.into() }
    }
}

impl Check {
    /// Makes this a warning with advice if the condition holds.
    pub(super) fn warn_if(self, condition: bool, advice: &str) -> Self {
        if condition { Verdict::Warning.of(self.name, format!("{}: {advice}", self.text)) } else { self }
    }
}

pub(super) fn exit_code(checks: &[Check]) -> u8 {
    match checks.iter().map(|check| check.verdict).max() {
        Some(Verdict::Ok | Verdict::Warning) => OK,
        Some(Verdict::Unknown) | None => INCOMPLETE,
        Some(Verdict::Failed) => FAILED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_is_not_a_success() {
        let checks = [Verdict::Ok, Verdict::Warning, Verdict::Unknown, Verdict::Failed].map(|one| one.of("x", ""));
        assert_eq!([1, 2, 3, 4].map(|count| exit_code(&checks[..count])), [OK, OK, INCOMPLETE, FAILED]);
    }
}
