//! Keeps the lines that parallel tests print without `t.Log`. Go does not say which test has printed such a line.

use std::collections::VecDeque;

use muster_frameworks::parse::is_go_log;

use super::subtest_logs::LOGGED_ON;
use crate::limits::PAST_CAPTURE_BYTES_MAX;

const HEADING: &[u8] = b"---- printed meanwhile, by this test or parallel ones ----\n";

/// The latest of that output.
#[derive(Default)]
pub(super) struct Meanwhile {
    /// Each line has the token of the test whose output already contains it.
    lines: VecDeque<(Option<u64>, Vec<u8>)>,
    bytes: usize,
    /// Number of lines so far.
    count: usize,
    /// True if the last line came from `t.Log`.
    is_logging: bool,
    /// True if the last line is not complete yet.
    is_within_line: bool,
}

impl Meanwhile {
    /// Returns the position of the next line.
    pub(super) fn position(&self) -> usize {
        self.count
    }

    /// Reads a line, or a part of one, that is none of Go's announcements.
    pub(super) fn add(&mut self, owner: Option<u64>, line: &[u8]) {
        let goes_on = self.is_logging && (self.is_within_line || line.starts_with(LOGGED_ON));
        (self.is_logging, self.is_within_line) = (goes_on || is_go_log(line), !line.ends_with(b"\n"));
        let is_report = ["--- PASS: ", "--- FAIL: ", "--- SKIP: "].map(str::as_bytes);
        if self.is_logging || is_report.iter().any(|word| line.trim_ascii_start().starts_with(word)) {
            return;
        }
        self.lines.push_back((owner, line.to_vec()));
        (self.bytes, self.count) = (self.bytes + line.len(), self.count + 1);
        while self.bytes as u64 > PAST_CAPTURE_BYTES_MAX
            && let Some((_, oldest)) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }

    /// Returns the lines from `position` on that this test lacks, below a heading.
    pub(super) fn lacked_by(&self, token: u64, position: usize) -> Vec<u8> {
        let since = self.lines.range(self.lines.len().saturating_sub(self.count - position)..);
        let text: Vec<u8> =
            since.filter(|(owner, _)| *owner != Some(token)).flat_map(|(_, line)| line).copied().collect();
        match text.trim_ascii_end() {
            [] => Vec::new(),
            text => [HEADING, text, b"\n"].concat(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_gets_only_later_prints_of_others() {
        let mut meanwhile = Meanwhile::default();
        meanwhile.add(Some(2), b"early\n");
        let position = meanwhile.position();
        for line in
            ["    a_test.go:3: long", " log\n", "        more\n", "{\n", "        json\n", "    --- PASS: T/a (0s)\n"]
        {
            meanwhile.add(Some(2), line.as_bytes());
        }
        meanwhile.add(Some(1), b"own\n");
        meanwhile.add(None, b"nobody's\n");
        assert_eq!(meanwhile.lacked_by(1, position), [HEADING, b"{\n        json\nnobody's\n"].concat());
        assert_eq!(meanwhile.lacked_by(1, meanwhile.position()), b"");
    }

    #[test]
    fn only_the_end_of_much_output_is_kept() {
        let mut meanwhile = Meanwhile::default();
        (0..100_000).for_each(|number| meanwhile.add(None, format!("{number}\n").as_bytes()));
        let text = meanwhile.lacked_by(1, 0);
        assert!(text.ends_with(b"\n99999\n") && (text.len() - HEADING.len()) as u64 <= PAST_CAPTURE_BYTES_MAX);
    }
}
