//! Splits the output of a test process. When all tests are over, the harness prints a section under `failures:` for
//! each failed test, headed `---- NAME stdout ----`. If requested, it prints the same for passed tests before that.
//! Output that bypassed the capture (for example of a program that a test ran) comes earlier. It follows `test NAME ...
//! ` if tests run one after another; otherwise it can be anywhere.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use super::output_files::OutputFiles;
use super::turns::{Turn, Turns};
use crate::limits::{LINE_BYTES_MAX, READ_BYTES};

const FAILURES: &[u8] = b"failures:";
const SUCCESSES: &[u8] = b"successes:";

/// Destination of the lines that are read.
enum Part<'a> {
    /// Lines between tests, or of tests that are not wanted. They are not copied.
    Nobody,
    /// Output of a test that bypassed the capture.
    Raw(&'a str),
    /// The captured output of a test that passed.
    Shown(&'a str),
    /// The captured output of a failed test.
    Captured(&'a str),
}

/// Tests whose output is wanted, and the files for this output.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    /// Names of all tests of the process.
    pub(super) all: &'a BTreeSet<String>,
    /// Failed tests, in the order in which they failed.
    pub(super) failed: &'a [(&'a str, &'a Path)],
    /// Those of them that have no section; see [`silent`].
    pub(super) silent: &'a BTreeSet<&'a str>,
    /// Passed tests, if the harness was asked to show their output.
    pub(super) passed: &'a [(&'a str, &'a Path)],
    /// True if the tests ran one after another. Then output that bypassed the capture follows the test's name.
    pub(super) in_turn: bool,
}

/// Returns the failed tests that the harness lists at its end, but gives no section. They have printed nothing, like one
/// that returns `ExitCode::FAILURE`.
pub(super) fn silent<'a>(from: impl Read, failed: &[(&'a str, &Path)]) -> io::Result<BTreeSet<&'a str>> {
    let mut lines = Lines::new(from)?;
    let mut lacking: BTreeSet<&str> = failed.iter().map(|(name, _)| *name).collect();
    let (mut in_list, mut is_list) = (BTreeSet::new(), false);
    while !lacking.is_empty() {
        let Some(line) = lines.next()? else { break };
        if let Some(name) = line.header() {
            lacking.remove(name);
        }
        let name = listed(line.bytes).filter(|_| is_list);
        is_list = name.is_some() || line.is(FAILURES);
        in_list.extend(name.and_then(|name| lacking.get(name)).copied());
    }
    Ok(&in_list & &lacking)
}

/// Copies the output of each wanted test to its file. `from` is everything that the process printed. Returns the number
/// of failed tests, from the first one on, whose output is complete. If the process died early, sections are missing.
pub(super) fn split(from: impl Read, wanted: Wanted<'_>) -> io::Result<usize> {
    let Wanted { all, failed, silent, passed, in_turn } = wanted;
    let (mut lines, mut files) = (Lines::new(from)?, OutputFiles::new(failed.iter().chain(passed).copied()));
    let passed: BTreeSet<&str> = passed.iter().map(|(name, _)| *name).collect();
    let (mut part, mut found, mut has_failures, mut has_successes) = (Part::Nobody, 0, false, false);
    let mut turns = Turns::new(all);
    loop {
        found += failed[found..].iter().take_while(|(name, _)| silent.contains(name)).count();
        let Some(line) = lines.next()? else { return files.close().map(|()| found) };
        let (next_failed, mut rest) = (failed.get(found).map(|(name, _)| *name), line.bytes);
        has_failures |= line.is(FAILURES);
        has_successes |= line.is(SUCCESSES);
        if let Some(name) = line.header() {
            if let Some(name) = next_failed.filter(|next| has_failures && *next == name) {
                (part, found) = (Part::Captured(name), found + 1);
                continue;
            } else if let Some(name) = passed.get(name).filter(|_| has_successes && !matches!(part, Part::Captured(_)))
            {
                part = Part::Shown(name);
                continue;
            }
        }
        let ends_sections = |heading| line.is(heading) && line.opens_list_of(&files);
        match part {
            Part::Nobody | Part::Raw(_) if in_turn => match turns.read(line.bytes) {
                Turn::Begins(name, behind) => (part, rest) = (files.name(name).map_or(Part::Nobody, Part::Raw), behind),
                Turn::Other if line.follows_tests() && files.may_be_over() => part = Part::Nobody,
                Turn::Inner | Turn::Other => {}
            },
            Part::Shown(_) if ends_sections(SUCCESSES) => part = Part::Nobody,
            Part::Captured(_) if next_failed.is_none() && ends_sections(FAILURES) => part = Part::Nobody,
            Part::Nobody | Part::Raw(_) | Part::Shown(_) | Part::Captured(_) => {}
        }
        match part {
            Part::Raw(name) => files.add_raw(name, rest)?,
            Part::Captured(name) | Part::Shown(name) => files.add(name, rest)?,
            Part::Nobody => {}
        }
    }
}

/// Does the same as [`split`] for tests that ran one after another without capture. The harness prints no sections then.
pub(super) fn split_uncaptured<'a>(
    from: impl Read,
    all: &BTreeSet<String>,
    tests: &[(&'a str, &'a Path)],
) -> io::Result<()> {
    let (mut lines, mut files) = (Lines::new(from)?, OutputFiles::new(tests.iter().copied()));
    let (mut turns, mut running) = (Turns::new(all), None);
    while let Some(line) = lines.next()? {
        let mut rest = line.bytes;
        match turns.read(line.bytes) {
            Turn::Begins(name, behind) => (running, rest) = (files.name(name), behind),
            Turn::Other if line.follows_tests() && files.may_be_over() => running = None,
            Turn::Inner | Turn::Other => {}
        }
        running.map_or(Ok(()), |name| files.add_raw(name, rest))?;
    }
    files.close()
}

/// Does the same as [`split`] for wasm-bindgen-test. Its sections are indented, and headed `---- NAME output ----`.
pub(super) fn split_indented<'a>(from: impl Read, failed: &[(&'a str, &'a Path)]) -> io::Result<()> {
    let (mut lines, mut files) = (Lines::new(from)?, OutputFiles::new(failed.iter().copied()));
    let mut section = None;
    while let Some(line) = lines.next()? {
        if let Some((name, text)) = section.zip(line.bytes.strip_prefix(b"    ")) {
            files.add(name, text)?;
        } else {
            let name = line.bytes.strip_circumfix(b"---- ", b" output ----\n");
            section = name.and_then(|name| files.name(str::from_utf8(name).ok()?));
        }
    }
    files.close()
}

/// Reads lines, and looks one ahead. A line above the size limit comes in parts.
struct Lines<R> {
    from: BufReader<R>,
    line: Vec<u8>,
    next: Vec<u8>,
}

struct Line<'a> {
    bytes: &'a [u8],
    next: &'a [u8],
}

impl<R: Read> Lines<R> {
    fn new(from: R) -> io::Result<Self> {
        let mut lines = Self { from: BufReader::with_capacity(READ_BYTES, from), line: Vec::new(), next: Vec::new() };
        lines.next()?;
        Ok(lines)
    }

    fn next(&mut self) -> io::Result<Option<Line<'_>>> {
        std::mem::swap(&mut self.line, &mut self.next);
        self.next.clear();
        (&mut self.from).take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut self.next)?;
        Ok((!self.line.is_empty()).then_some(Line { bytes: &self.line, next: &self.next }))
    }
}

impl<'a> Line<'a> {
    fn is(&self, text: &[u8]) -> bool {
        self.bytes.strip_suffix(b"\n") == Some(text)
    }

    /// Returns the name in `---- NAME stdout ----`.
    fn header(&self) -> Option<&'a str> {
        let inner = self.bytes.strip_circumfix(b"---- ", b" stdout ----\n")?;
        str::from_utf8(inner.strip_suffix(b" - should panic").unwrap_or(inner)).ok()
    }

    /// Returns true if the harness can print this line first when all tests are over.
    fn follows_tests(&self) -> bool {
        (self.is(FAILURES) || self.is(SUCCESSES) || self.bytes.starts_with(b"test result: ")) && self.next == b"\n"
    }

    /// Tests print the harness's headings, too. Only its own are followed by names of tests.
    fn opens_list_of(&self, files: &OutputFiles<'_>) -> bool {
        listed(self.next).is_some_and(|name| files.name(name).is_some())
    }
}

/// Returns the name in a line of the harness's list of tests.
fn listed(line: &[u8]) -> Option<&str> {
    str::from_utf8(line.strip_circumfix(b"    ", b"\n")?).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    static ALL: LazyLock<BTreeSet<String>> = LazyLock::new(|| ["a", "b", "c", "d", "e"].map(str::to_owned).into());
    const PRINTED: &str = "
running 3 tests
test a ... ok
test b ... child says
more of the child
FAILED
test c - should panic ... FAILED
test d ... ok

failures:

---- b stdout ----

thread 'b' (12) panicked at src/lib.rs:3:5:
failures:
---- d stdout ----
---- c stdout ----
note: test did not panic as expected

failures:
    b
    c

test result: FAILED. 2 passed; 2 failed;
";

    fn outputs(printed: &str, names: &[&str]) -> (usize, Vec<String>) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let paths: Vec<_> = names.iter().map(|name| (*name, dir.path().join(name))).collect();
        let failed: Vec<_> = paths.iter().map(|(name, path)| (*name, path.as_path())).collect();
        let silent = silent(printed.as_bytes(), &failed).expect("readable");
        let wanted = Wanted { all: &ALL, failed: &failed, silent: &silent, passed: &[], in_turn: true };
        let found = split(printed.as_bytes(), wanted).expect("readable and writable");
        (found, paths.iter().map(|(_, path)| std::fs::read_to_string(path).unwrap_or_default()).collect())
    }

    #[test]
    fn failed_test_gets_all_its_output() {
        let (found, outputs) = outputs(PRINTED, &["b", "c"]);
        assert_eq!(found, 2);
        assert_eq!(
            outputs[0],
            "child says\nmore of the child\n\nthread 'b' (12) panicked at src/lib.rs:3:5:\nfailures:\n---- d stdout ----\n"
        );
        assert_eq!(outputs[1], "note: test did not panic as expected\n\n");
    }

    #[test]
    fn lines_that_look_like_verdicts_are_kept() {
        let own = "ok\n\nFAILED\n\n\nno line end";
        let printed = format!(
            "test a ... {own}FAILED\ntest b ... FAILED\n\nsuccesses:\n\nsuccesses:\n\nfailures:\n\nfailures:\n"
        );
        assert_eq!(outputs(&printed, &["a", "b"]).1, [format!("{own}\n"), String::new()]);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (a, b) = (dir.path().join("a"), dir.path().join("b"));
        let printed = format!("test a ... {own}ok\ntest b ... \nok <0.001s>\n\ntest result: ok.\n\n");
        split_uncaptured(printed.as_bytes(), &ALL, &[("a", &a), ("b", &b)]).expect("readable and writable");
        assert_eq!(
            [a, b].map(|path| std::fs::read_to_string(path).expect("written")),
            [format!("{own}\n"), "\n".into()]
        );
    }

    #[test]
    fn headings_that_a_test_prints_end_no_section() {
        let own = "\nfailures:\n    case 1\n\nsuccesses:\n\nthe reason\n";
        let lists = format!(
            "\nsuccesses:\n\n---- a stdout ----\n{own}\nsuccesses:\n    a\n\
             \nfailures:\n\n---- b stdout ----\n{own}\nfailures:\n    b\n\ntest result: FAILED.\n"
        );
        let printed = format!("test a ... {own}ok\ntest b ... {own}FAILED\n{lists}");
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [a, b, c, d] = ["a", "b", "c", "d"].map(|name| dir.path().join(name));
        let wanted =
            Wanted { all: &ALL, failed: &[("b", &b)], silent: &BTreeSet::new(), passed: &[("a", &a)], in_turn: true };
        assert_eq!(split(printed.as_bytes(), wanted).expect("readable and writable"), 1);
        split_uncaptured(printed.as_bytes(), &ALL, &[("a", &c), ("b", &d)]).expect("readable and writable");
        let both = format!("{own}{own}\n");
        let written = [a, b, c, d].map(|path| std::fs::read_to_string(path).expect("written"));
        assert_eq!(written, [&both, &both, own, own]);
    }

    #[test]
    fn silent_failures_hide_no_later_section() {
        let printed = PRINTED.replace("    b\n    c\n", "    a\n    b\n    c\n    e\n");
        let (found, all) = outputs(&printed, &["a", "b", "c", "e"]);
        assert_eq!((found, all[0].as_str(), all[3].as_str()), (4, "", ""));
        assert_eq!(all[1..3], outputs(PRINTED, &["b", "c"]).1);
    }

    #[test]
    fn early_death_keeps_printed_output() {
        let cut = PRINTED.split("failures:").next().expect("a beginning");
        let (found, outputs) = outputs(cut, &["b", "c"]);
        assert_eq!((found, outputs[0].as_str(), outputs[1].as_str()), (0, "child says\nmore of the child\n", ""));
    }

    #[test]
    fn very_long_line_is_copied_in_parts() {
        let long = "x".repeat(LINE_BYTES_MAX * 3 + 5);
        let printed = format!("test b ... FAILED\n\nfailures:\n\n---- b stdout ----\n{long}\n\nfailures:\n    b\n");
        let (found, outputs) = outputs(&printed, &["b"]);
        assert_eq!((found, outputs[0].trim_end().len()), (1, long.len()));
    }

    #[test]
    fn passing_tests_may_show_sections() {
        let successes = "successes:\n\n---- a stdout ----\nhello\nfailures:\n\n\nsuccesses:\n    a\n    d\n\nfailures:";
        let printed = PRINTED.replacen("failures:", successes, 1);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = |name: &str| dir.path().join(name);
        let (a, b, c) = (path("a"), path("b"), path("c"));
        let (failed, passed) = ([("b", b.as_path()), ("c", c.as_path())], [("a", a.as_path())]);
        let wanted = Wanted { all: &ALL, failed: &failed, silent: &BTreeSet::new(), passed: &passed, in_turn: false };
        assert_eq!(split(printed.as_bytes(), wanted).expect("readable"), 2);
        assert_eq!(std::fs::read_to_string(a).expect("shown").trim_end(), "hello\nfailures:");
        let failure = std::fs::read_to_string(b).expect("it failed");
        assert!(failure.starts_with("\nthread 'b'"), "what children printed is nobody's here: {failure}");
    }
}
