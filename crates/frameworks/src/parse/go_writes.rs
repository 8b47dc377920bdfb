//! Reads the output of a Go test binary with `-test.v`, write by write. Go writes each line of its own at once, and
//! also a test's report with those of its subtests. So these lines are found wherever a test has left the line. They
//! get the markers that Go itself prints with `-test.v=test2json`.
//!
//! Writes can also arrive joined: after a write through `/dev/stderr`, or if `TestMain` copies the output. Go's lines
//! are then found only where they begin a line.

use super::go_text::{MARKER, is_frame};
use super::text::find;
use super::{Event, Format, Reader};

/// Number of spaces before the reports of subtests in a test's report.
const INDENT: usize = 4;
/// Beginnings of the lines of a report.
const REPORTS: [&str; 4] = ["--- PASS: ", "--- FAIL: ", "--- SKIP: ", "--- BENCH: "];

/// Reader for the writes of a Go test binary. Each call of [`Reader::read`] is one write of the program, or a part of
/// one that was too long for the pipe.
pub struct GoWrites {
    marked: Box<dyn Reader>,
    /// Size of a part of a write that has more parts after it.
    part_bytes: usize,
    report: Report,
    /// End of a part that may be the beginning of a line of Go.
    cut: Vec<u8>,
    /// True if the last line of joined writes belongs to a report.
    in_report: bool,
    /// True if the next part continues the output of another process.
    in_copy: bool,
    /// True if the line of a test in a report may fill a whole part.
    has_long_names: bool,
}

/// Progress of a report that is being written.
enum Report {
    No,
    /// More follows, after this beginning of a subtest's line. It is held, because other writes may come first.
    AtSubtest(Vec<u8>),
    /// More follows, in the middle of another line.
    InText,
}

impl GoWrites {
    /// Creates a reader for the beginning of a program's output. Writes longer than `part_bytes` arrive in parts of
    /// that length.
    pub fn new(part_bytes: usize) -> Self {
        Self {
            marked: Format::GoMarked.reader(),
            part_bytes,
            report: Report::No,
            cut: Vec::new(),
            in_report: false,
            in_copy: false,
            has_long_names: false,
        }
    }

    /// Reads a report, or its next part.
    fn report(&mut self, write: &[u8], events: &mut Vec<Event>) {
        let goes_on = write.len() == self.part_bytes;
        let (begun, mut at_line) = match std::mem::replace(&mut self.report, Report::No) {
            Report::No => (Vec::new(), true),
            Report::AtSubtest(begun) => (begun, true),
            Report::InText => (Vec::new(), false),
        };
        for line in [&begun, write].concat().split_inclusive(|byte| *byte == b'\n') {
            let is_report = at_line && may_begin_with(line, &REPORTS) && needs_marker(line);
            at_line = line.ends_with(b"\n");
            if goes_on && is_report && !at_line && line.len() < self.part_bytes {
                self.report = Report::AtSubtest(line.to_vec());
                return;
            }
            if is_report && !line.trim_ascii().is_empty() {
                self.marked.read(&[MARKER], events);
            }
            self.marked.read(line, events);
        }
        if goes_on {
            self.report = if at_line { Report::AtSubtest(Vec::new()) } else { Report::InText };
        }
    }

    /// Returns true if this write is the next part of a report.
    fn continues_report(&self, write: &[u8]) -> bool {
        let Report::AtSubtest(begun) = &self.report else { return matches!(self.report, Report::InText) };
        let line = [begun, write.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default()].concat();
        if !line.ends_with(b"\n") {
            return self.has_long_names && write.len() == self.part_bytes;
        }
        line.starts_with(&[b' '; INDENT]) && line.ends_with(b"s)\n") && is_frame(&line)
    }

    /// Passes on what is held of an unfinished line.
    fn release(&mut self, events: &mut Vec<Event>) {
        self.marked.read(&std::mem::take(&mut self.cut), events);
        if let Report::AtSubtest(begun) = std::mem::replace(&mut self.report, Report::No) {
            self.marked.read(&begun, events);
        }
    }

    /// Reads output that may contain several writes of Go.
    fn joined(&mut self, write: &[u8], events: &mut Vec<Event>) {
        let goes_on = write.len().is_multiple_of(self.part_bytes);
        let text = [&std::mem::take(&mut self.cut), write].concat();
        let mut is_copy = std::mem::take(&mut self.in_copy);
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            if goes_on && !line.ends_with(b"\n") && line.len() < self.part_bytes && may_be_of_go(line) {
                self.cut.extend_from_slice(line);
                break;
            }
            let is_report = line.starts_with(b"--- ") || self.in_report && line.trim_ascii_start().starts_with(b"--- ");
            self.in_report = is_report || self.in_report && line.starts_with(b" ");
            if !is_copy && (is_report || is_update(line)) && needs_marker(line) {
                self.marked.read(&[MARKER], events);
            }
            let before = events.len();
            self.marked.read(line, events);
            // Go cannot begin this test now, so a test has printed the output of another process.
            let begins = || events[before..].iter().any(|event| matches!(event, Event::Started { .. }));
            is_copy |= !line.starts_with(b" ") && find(line, b"=== RUN ").is_some() && !begins();
        }
        self.in_copy = is_copy && goes_on;
    }
}

impl Reader for GoWrites {
    fn read(&mut self, write: &[u8], events: &mut Vec<Event>) {
        self.has_long_names |= write.starts_with(b"=== RUN ") && write.len() > self.part_bytes / 2;
        if self.continues_report(write) {
            return self.report(write, events);
        }
        if is_report(write, self.part_bytes) || is_update(write) {
            self.in_copy = false;
            self.release(events);
        }
        if is_report(write, self.part_bytes) {
            self.in_report = false;
            return self.report(write, events);
        }
        self.joined(write, events);
    }

    fn settle(&mut self, events: &mut Vec<Event>) {
        self.marked.settle(events);
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        self.release(events);
        self.marked.end(events);
    }
}

/// Returns true for `=== RUN   TestX`, or for the end of all tests, if the write is only that line.
fn is_update(write: &[u8]) -> bool {
    let Some((b'\n', line)) = write.split_last() else { return false };
    !line.contains(&b'\n') && (line.starts_with(b"=== ") || matches!(line, b"PASS" | b"FAIL"))
}

/// Returns false for a line that only begins like one of Go, such as `--- Step 1 ---`. A marker would show in the output.
fn needs_marker(line: &[u8]) -> bool {
    if line.ends_with(b"\n") { is_frame(line) } else { may_begin_with(line, &REPORTS) }
}

/// Returns true if a line of Go can begin with these bytes.
fn may_be_of_go(begun: &[u8]) -> bool {
    may_begin_with(begun, &["=== ", "--- ", "PASS", "FAIL"])
}

fn may_begin_with(begun: &[u8], words: &[&str]) -> bool {
    let begun = begun.trim_ascii_start();
    words.iter().any(|word| word.bytes().zip(begun).all(|(wanted, is)| wanted == *is))
}

/// Returns true for `--- PASS: TestX (0.00s)`. All lines after it are indented, except the output of an example.
fn is_report(write: &[u8], part_bytes: usize) -> bool {
    let Some(rest) = write.strip_prefix(b"--- ") else { return false };
    let is_whole = write.ends_with(b"\n") || write.len() == part_bytes;
    // The last line can be cut at any position.
    let is_more = |line: &[u8]| line.iter().take(INDENT).all(|byte| *byte == b' ');
    let is_indented = || write.split(|byte| *byte == b'\n').skip(1).all(is_more);
    is_whole && (rest.starts_with(b"FAIL: Example") || is_indented())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::CaseOutcome;

    const PART_BYTES: usize = 4_096;

    /// Returns the outcome of each test, and the reason.
    fn ends(writes: &[&str]) -> Vec<String> {
        let (mut reader, mut events) = (GoWrites::new(PART_BYTES), Vec::new());
        for part in writes.iter().flat_map(|write| write.as_bytes().chunks(PART_BYTES)) {
            reader.read(part, &mut events);
        }
        reader.end(&mut events);
        let told = |event| match event {
            Event::Ended(end) if end.outcome == CaseOutcome::Passed => Some(end.id),
            Event::Ended(end) => Some(format!("{} {:?} {}", end.id, end.outcome, end.message)),
            Event::Problem(death) => Some(death),
            _ => None,
        };
        events.into_iter().filter_map(told).collect()
    }

    #[test]
    fn report_after_partial_line_is_found() {
        let writes = ["=== RUN   TestA\n", "half a line", "--- PASS: TestA (0.00s)\n", "=== RUN   TestB\n", "x"];
        let last = ["    a_test.go:3: the reason\n", "--- FAIL: TestB (0.00s)\n", "FAIL\n"];
        assert_eq!(ends(&[&writes[..], &last[..]].concat()), ["TestA", "TestB Failed the reason"]);
    }

    #[test]
    fn printed_go_output_ends_no_test() {
        let all = "=== RUN   TestA\n--- FAIL: TestA (0.00s)\nFAIL\nexit status 1\n";
        let by_line = ["=== RUN   TestC\n", "panic: x\n", "--- FAIL: TestC (0.00s)\n", "FAIL\n", "ok  \tx\t0.1s\n"];
        let own = ["=== RUN   TestA\n", all, "--- PASS: TestA (0.00s)\n", "=== RUN   TestB\n"];
        assert_eq!(ends(&[&own[..], &by_line, &["--- PASS: TestB (0.00s)\n", "PASS\n"]].concat()), ["TestA", "TestB"]);
    }

    /// This happens if a test starts its own program again for the same test.
    #[test]
    fn last_report_of_a_test_counts() {
        let child = ["=== RUN   TestA\n", "--- FAIL: TestA (0.00s)\n", "FAIL\n"];
        let passed = ["--- PASS: TestA (0.01s)\n", "=== RUN   TestB\n", "--- PASS: TestB (0.00s)\n", "PASS\n"];
        assert_eq!(ends(&[&child[..], &passed].concat()), ["TestA", "TestB"]);
        let failed = ["    a_test.go:3: the reason\n", "--- FAIL: TestA (0.01s)\n", "FAIL\n", "panic: late\n"];
        assert_eq!(ends(&[&child[..], &failed].concat()), ["TestA Failed the reason"]);
        let subtest = ["=== RUN   TestA/b\n", "--- PASS: TestA (0.01s)\n    --- PASS: TestA/b (0.00s)\n", "PASS\n"];
        assert_eq!(ends(&[&child[..], &subtest].concat()), ["TestA/b", "TestA"]);
    }

    #[test]
    fn failed_child_of_a_parallel_test_is_output() {
        let begun = ["=== RUN   TestA\n", "=== PAUSE TestA\n", "=== RUN   TestB\n", "=== PAUSE TestB\n"];
        let child = ["=== CONT  TestA\n", "=== CONT  TestB\n", "--- FAIL: TestA (0.00s)\n", "FAIL\n"];
        let own = ["--- PASS: TestB (0.00s)\n", "--- PASS: TestA (0.01s)\n", "PASS\n"];
        assert_eq!(ends(&[&begun[..], &child, &own].concat()), ["TestB", "TestA"]);
    }

    /// The pipe joins writes after one through `/dev/stderr`, and so does a `TestMain` that copies the output.
    #[test]
    fn lines_are_found_in_joined_writes() {
        let joined = "x\n--- PASS: TestA (0.00s)\n=== RUN   TestB\n=== RUN   TestB/c\n    b_test.go:3: the reason\n\
            --- FAIL: TestB (0.00s)\n    --- FAIL: TestB/c (0.00s)\nFAIL\n";
        let wanted = ["TestA", "TestB/c Failed the reason", "TestB Failed a subtest failed"];
        assert_eq!(ends(&["=== RUN   TestA\n", joined]), wanted);
        for before in PART_BYTES - joined.len()..PART_BYTES {
            assert_eq!(ends(&["=== RUN   TestA\n", &format!("{}{joined}", "x".repeat(before))]), wanted, "{before}");
        }
    }

    #[test]
    fn printed_run_of_all_tests_ends_none() {
        let child = "=== RUN   TestA\n--- PASS: TestA (0.00s)\n=== RUN   TestB\n--- PASS: TestB (0.00s)\nPASS\n";
        let long = child.replacen('\n', &format!("\n{}\n", "x".repeat(PART_BYTES)), 1);
        for printed in [child.to_owned(), format!("output: {child}"), long] {
            let writes = ["=== RUN   TestA\n", &printed, "--- FAIL: TestA (0.00s)\n", "FAIL\n"];
            assert_eq!(ends(&writes), ["TestA Failed failed"]);
        }
    }

    #[test]
    fn long_reports_come_in_parts() {
        let subtests = |line: &str| (0..200).map(|number| line.replace('#', &number.to_string())).collect::<String>();
        // Each length of the first line cuts a later one at another place.
        for shift in 1..40 {
            let runs = subtests("=== RUN   TestA/#\n");
            let mut writes: Vec<&str> = vec!["=== RUN   TestA\n"];
            writes.extend(runs.split_inclusive('\n'));
            let lines = subtests("    --- PASS: TestA/# (0.00s)\n");
            let report = format!("--- PASS: TestA ({}.00s)\n{lines}", "0".repeat(shift));
            writes.extend([report.as_str(), "PASS\n"]);
            assert_eq!(ends(&writes).len(), 201, "{shift}");
        }
    }

    #[test]
    fn name_may_be_longer_than_a_part() {
        for length in (3 * PART_BYTES - 70)..(3 * PART_BYTES) {
            let name = format!("TestA/{}", "x".repeat(length));
            let report =
                format!("--- FAIL: TestA (0.00s)\n    --- PASS: {name} (0.00s)\n    --- FAIL: TestA/b (0.00s)\n");
            let runs = ["=== RUN   TestA\n", &format!("=== RUN   {name}\n"), "=== RUN   TestA/b\n"];
            let ends = ends(&[&runs[..], &["    a_test.go:3: the reason\n", &report, "FAIL\n"]].concat());
            assert_eq!(ends[1..], ["TestA/b Failed the reason", "TestA Failed a subtest failed"], "{length}");
        }
    }

    /// While a long report waits for room in the pipe, a logger can write to standard error.
    #[test]
    fn other_writes_come_between_the_parts_of_a_report() {
        let runs: Vec<String> = (0..300).map(|number| format!("=== RUN   TestA/{number}\n")).collect();
        let lines: String = (0..299).map(|number| format!("    --- PASS: TestA/{number} (0.00s)\n")).collect();
        for shift in 1..40 {
            let report =
                format!("--- FAIL: TestA ({}.00s)\n{lines}    --- FAIL: TestA/299 (0.00s)\n", "0".repeat(shift));
            for other in ["log\n", ".", "    at frame\n", &"x".repeat(PART_BYTES)] {
                let mut writes = vec!["=== RUN   TestA\n"];
                writes.extend(runs.iter().map(String::as_str).chain(["    a_test.go:3: the reason\n"]));
                let parts = report.as_bytes().chunks(PART_BYTES).map(|part| str::from_utf8(part).expect("ASCII"));
                writes.extend(parts.flat_map(|part| [part, other]).chain(["FAIL\n"]));
                let ends = ends(&writes);
                assert_eq!((ends.len(), ends[299].as_str()), (301, "TestA/299 Failed the reason"), "{shift} {other}");
            }
        }
    }

    #[test]
    fn headings_of_a_test_get_no_marker() {
        let own =
            ["=== Results ===\n", "--- a/file\n", "x\n--- Step 2 ---\n", "--- FAIL: two words\n", "--- step: ", "1\n"];
        let writes =
            [&["=== RUN   ExampleX\n"], &own[..], &["--- FAIL: ExampleX (0.00s)\ngot:\n--- b\n", "FAIL\n"]].concat();
        let (mut reader, mut events) = (GoWrites::new(PART_BYTES), Vec::new());
        writes.iter().for_each(|write| reader.read(write.as_bytes(), &mut events));
        reader.end(&mut events);
        let bytes = |event| if let Event::Output { bytes, .. } = event { bytes } else { Vec::new() };
        assert_eq!(String::from_utf8(events.into_iter().flat_map(bytes).collect()), Ok(writes.concat()));
    }

    #[test]
    fn examples_say_what_they_printed() {
        let writes = ["=== RUN   ExampleX\n", "--- FAIL: ExampleX (0.00s)\ngot:\nhello\nwant:\nbye\n", "FAIL\n"];
        assert_eq!(ends(&writes), ["ExampleX Failed got: hello; want: bye"]);
    }

    #[test]
    fn program_death_in_test_is_reported() {
        let said = ["=== RUN   TestA\n", "panic: printed\n", "--- PASS: TestA (0.00s)\n", "=== RUN   TestB\n"];
        assert_eq!(ends(&said), ["TestA"]);
        assert_eq!(ends(&[&said[..], &["fatal error: all asleep\n"]].concat()), ["TestA", "fatal error: all asleep"]);
    }
}
