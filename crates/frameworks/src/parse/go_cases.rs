//! Finds the failed cases of Ginkgo and gocheck. They run a whole suite in one Go test, and log no message to it.

use super::CaseEnd;
use super::text::{find, one_line, place, without_colours};

/// Failed cases that a message names.
const NAMED_MAX: usize = 3;

/// Position in the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum At {
    #[default]
    Other,
    /// In Ginkgo's list of failures, before a name.
    Summary,
    /// In that list, after a name.
    Place,
}

/// The failed cases in the output of one test.
#[derive(Default)]
pub(super) struct FailedCases {
    at: At,
    names: Vec<String>,
    count: usize,
    /// File and line of the first failed case.
    place: Option<(String, u32)>,
    /// True once a summary shows that the lines are from one of these libraries.
    is_summed_up: bool,
}

impl FailedCases {
    /// Takes the next line, without its end.
    pub(super) fn read(&mut self, line: &[u8]) {
        if self.at != At::Other {
            self.read_summary(without_colours(line).trim_ascii());
        } else if let Some(rest) = line.strip_prefix(b"FAIL: ").or_else(|| line.strip_prefix(b"PANIC: ")) {
            if let Some((at, found)) = find(rest, b": ").and_then(|at| Some((at, place(&rest[..at])?))) {
                self.add(&rest[at + 1..]);
                self.place.get_or_insert(found);
            }
        } else if line.starts_with(b"OOPS: ") {
            self.is_summed_up = true;
        } else if find(line, b"Summarizing ").is_some() && find(line, b" Failure").is_some() {
            *self = Self { at: At::Summary, is_summed_up: true, ..Self::default() };
        }
    }

    fn read_summary(&mut self, line: &[u8]) {
        if self.at == At::Place {
            // A name can have several lines.
            if let Some(found) = place(line).filter(|(file, _)| file.contains(".go")) {
                self.place.get_or_insert(found);
                self.at = At::Summary;
            }
        } else if let Some(at) = find(line, b"] ").filter(|_| line.starts_with(b"[")) {
            self.add(&line[at + 1..]);
            self.at = At::Place;
        } else if !line.is_empty() {
            self.at = At::Other;
        }
    }

    fn add(&mut self, name: &[u8]) {
        self.count += 1;
        if self.names.len() < NAMED_MAX {
            self.names.push(one_line(name).replacen("[It] ", "", 1));
        }
    }

    /// Names the cases in the result of a failed test. Returns false if there are none.
    pub(super) fn explain(&self, end: &mut CaseEnd) -> bool {
        let Some(place) = self.place.as_ref().filter(|_| self.is_summed_up) else { return false };
        let more = self.count - self.names.len();
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        end.message = one_line(format!("{}{more} failed", self.names.join(", ")).as_bytes());
        (end.file, end.line) = place.clone();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::CaseOutcome;
    use super::*;

    fn reason(output: &str) -> Option<String> {
        let (mut cases, mut end) = (FailedCases::default(), CaseEnd::new("Test".into(), CaseOutcome::Failed));
        output.lines().for_each(|line| cases.read(line.as_bytes()));
        cases.explain(&mut end).then(|| format!("{}:{} {}", end.file, end.line, end.message))
    }

    #[test]
    fn ginkgo_2_names_its_specs() {
        let output = "  [FAILED] Expected\n\x1b[1mSummarizing 2 Failures:\x1b[0m\n  \x1b[38;5;9m[FAIL]\x1b[0m Cart \
            \x1b[1m[It] is empty\x1b[0m\n  \x1b[0m/m/a_test.go:6\x1b[0m\n  [TIMEDOUT] [BeforeSuite] \n  /m/b_test.go:9\n\n\
            Ran 4 of 4 Specs in 0.012 seconds\n[later] output\n/m/c_test.go:1\n";
        assert_eq!(reason(output).unwrap(), "/m/a_test.go:6 Cart is empty, [BeforeSuite] failed");
    }

    #[test]
    fn ginkgo_1_names_its_first_specs() {
        let specs: String = (1..=5).map(|n| format!("\n[Fail] Cart [It] {n} \nat 12:30\n/m/a_test.go:{n}\n")).collect();
        let output = format!("Summarizing 5 Failures:\n{specs}");
        assert_eq!(reason(&output).unwrap(), "/m/a_test.go:1 Cart 1, Cart 2, Cart 3 and 2 more failed");
    }

    #[test]
    fn gocheck_names_its_methods() {
        let cases = "FAIL: a_test.go:9: S.TestSum\n\n... Error: bad\nFAIL: to connect\nPANIC: b_test.go:2: S.TestNil\n";
        let output = format!("{cases}OOPS: 1 passed, 1 FAILED, 1 PANICKED\n");
        assert_eq!(reason(&output).unwrap(), "a_test.go:9 S.TestSum, S.TestNil failed");
        assert_eq!(reason(cases), None, "any test may print such lines");
    }
}
