//! Holds back what subtests log. Without `-v`, Go shows only that of failed subtests, below their reports. In a table
//! test, the other cases would hide the one that has failed.

use std::collections::BTreeMap;

use muster_frameworks::parse::is_go_log;

use crate::limits::SUBTEST_LOGS_BYTES_MAX;

/// Indentation of the further lines of a logged message.
pub(super) const LOGGED_ON: &[u8] = b"        ";

/// Logged messages of the subtests of one test that Go has not reported yet.
#[derive(Default)]
pub(super) struct SubtestLogs {
    /// By name, with the position among the subtests.
    logs: BTreeMap<String, (usize, Vec<u8>)>,
    count: usize,
    bytes: usize,
    /// The subtest whose message came last, unless other output has followed.
    logging: Option<String>,
}

impl SubtestLogs {
    /// Reads a line of a subtest, or a part of a long one. Passes to `show` what is to be shown now.
    pub(super) fn add(&mut self, id: &str, line: &[u8], mut show: impl FnMut(&[u8])) {
        let last = self.logging.take().filter(|last| last == id).and_then(|last| self.logs.get(&last));
        let goes_on = last.is_some_and(|(_, log)| line.starts_with(LOGGED_ON) || !log.ends_with(b"\n"));
        if let Some((indent, has_failed)) = report(id, line) {
            let (_, log) = self.logs.remove(id).unwrap_or_default();
            self.bytes -= log.len();
            if has_failed {
                show(line);
                log.split_inclusive(|byte| *byte == b'\n').for_each(|logged| show(&[indent, logged].concat()));
            }
        } else if (goes_on || is_go_log(line)) && self.bytes < SUBTEST_LOGS_BYTES_MAX {
            self.count += 1;
            self.logs.entry(id.to_owned()).or_insert((self.count, Vec::new())).1.extend_from_slice(line);
            self.bytes += line.len();
            self.logging = Some(id.to_owned());
        } else {
            show(line);
        }
    }

    /// Passes on all messages that are left. After a crash or a time limit, any of them may be the reason.
    pub(super) fn release(&mut self, mut show: impl FnMut(&[u8])) {
        let mut logs = Vec::from_iter(std::mem::take(self).logs);
        logs.sort_by_key(|(_, (position, _))| *position);
        for (id, (_, log)) in logs {
            show(&[format!("=== NAME  {id}\n").as_bytes(), &log].concat());
        }
    }
}

/// Returns the indentation of a line such as `--- FAIL: TestA/b (0.00s)`, and whether the subtest has failed.
fn report<'a>(id: &str, line: &'a [u8]) -> Option<(&'a [u8], bool)> {
    let text = line.trim_ascii_start();
    let (word, rest) = text.strip_prefix(b"--- ")?.split_at_checked(b"FAIL: ".len())?;
    let is_report = matches!(word, b"FAIL: " | b"PASS: " | b"SKIP: ");
    let is_own = rest.strip_prefix(id.as_bytes())?.starts_with(b" (");
    (is_report && is_own).then(|| (&line[..line.len() - text.len()], word == b"FAIL: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(lines: &[(&str, &str)]) -> String {
        let (mut logs, mut shown) = (SubtestLogs::default(), Vec::new());
        for (id, line) in lines {
            logs.add(id, line.as_bytes(), |bytes| shown.extend_from_slice(bytes));
        }
        logs.release(|bytes| shown.extend_from_slice(bytes));
        String::from_utf8(shown).expect("text")
    }

    #[test]
    fn message_keeps_all_its_lines_and_parts() {
        let lines = [
            ("T/a", "    a_test.go:3: one"),
            ("T/a", " line\n"),
            ("T/a", "        two\n"),
            ("T/b", "        printed\n"),
            ("T/b", "    a_test.go:3: fine\n"),
            ("T/a", "    --- FAIL: T/a (0.00s)\n"),
            ("T/b", "    --- PASS: T/b (0.00s)\n"),
        ];
        let wanted = "        printed\n    --- FAIL: T/a (0.00s)\n        a_test.go:3: one line\n            two\n";
        assert_eq!(shown(&lines), wanted);
    }

    #[test]
    fn messages_without_a_report_keep_their_order() {
        let lines = [("T/9", "    a_test.go:3: nine\n"), ("T/10", "    a_test.go:3: ten\n")];
        assert_eq!(shown(&lines), "=== NAME  T/9\n    a_test.go:3: nine\n=== NAME  T/10\n    a_test.go:3: ten\n");
    }

    #[test]
    fn messages_above_the_limit_are_shown() {
        let long = format!("    a_test.go:3: {}\n", "x".repeat(SUBTEST_LOGS_BYTES_MAX));
        let lines = [("T/a", long.as_str()), ("T/a", "    a_test.go:4: y\n"), ("T/a", "    --- PASS: T/a (0.00s)\n")];
        assert_eq!(shown(&lines), "    a_test.go:4: y\n");
    }
}
