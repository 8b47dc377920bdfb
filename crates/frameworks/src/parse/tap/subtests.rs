//! Finds the first failed subtest of a point, however deep it is. Its parent often says only that a subtest has failed.

use super::diagnosis::Diagnosis;
use super::grammar::{Line, Point};
use crate::parse::text::one_line;

/// Reader for the subtests of one test point.
#[derive(Default)]
pub(super) struct Subtests {
    last: Option<Subtest>,
    first_failed: Option<Subtest>,
    /// True if no other line has followed the last subtest, so its diagnosis can begin.
    fresh: bool,
}

struct Subtest {
    name: String,
    has_failed: bool,
    /// True if its own subtests follow it.
    opens: bool,
    diagnosis: Diagnosis,
}

/// Message and place of a failed subtest.
pub(super) struct Failure {
    pub(super) message: String,
    pub(super) place: (String, u32),
}

impl Subtests {
    /// Reads an indented line.
    pub(super) fn read(&mut self, line: &[u8]) {
        let fresh = std::mem::take(&mut self.fresh);
        if let Some(Subtest { diagnosis, .. }) = &mut self.last
            && (diagnosis.takes(line) || fresh && diagnosis.begins(line))
        {
            return;
        }
        match (Line::of(line.trim_ascii_start()), &mut self.last) {
            (Line::Point(point), _) => {
                self.end_last();
                (self.last, self.fresh) = (Some(Subtest::of(&point)), true);
            }
            (Line::Comment(text), Some(last)) if !is_about_parent(text) => last.diagnosis.comment(text),
            _ => self.end_last(),
        }
    }

    /// Returns the first failure.
    pub(super) fn failure(mut self) -> Option<Failure> {
        self.end_last();
        let Subtest { name, mut diagnosis, .. } = self.first_failed?;
        let message = match diagnosis.message() {
            why if why.is_empty() => format!("{name}: not ok"),
            why => format!("{name}: {why}"),
        };
        Some(Failure { message: one_line(message.as_bytes()), place: diagnosis.place() })
    }

    fn end_last(&mut self) {
        // A parent that comes before its subtests knows less than they do.
        let is_wanted = self.first_failed.as_ref().is_none_or(|first| first.opens);
        if let Some(last) = self.last.take().filter(|last| last.has_failed && is_wanted) {
            self.first_failed = Some(last);
        }
    }
}

impl Subtest {
    fn of(point: &Point<'_>) -> Self {
        let has_failed = !point.ok && point.directive.is_none();
        let name = if has_failed { one_line(&point.description) } else { String::new() };
        Self { name, has_failed, opens: point.opens, diagnosis: Diagnosis::default() }
    }
}

fn is_about_parent(comment: &[u8]) -> bool {
    [&b"Subtest"[..], b"Looks like you"].iter().any(|start| comment.trim_ascii_start().starts_with(start))
}

/// Returns true if the message of a point says no more than that its subtests have failed.
pub(super) fn is_summary(message: &str) -> bool {
    let counts = [" subtest failed", " subtests failed"].iter().any(|end| message.ends_with(end));
    counts || message.is_empty() || message.starts_with("Failed test")
}
