//! Splits the output of a test process. When all tests are over, the harness prints a section under `failures:` for
//! each failed test, headed `---- NAME stdout ----`. If requested, it prints the same for passed tests before that.
//! Output that bypassed the capture (for example of a program that a test ran) comes earlier. It follows `test NAME ...
//! ` if tests run one after another; otherwise it can be anywhere.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use crate::limits::{LINE_BYTES_MAX, READ_BYTES};

const FAILURES: &[u8] = b"failures:";
const SUCCESSES: &[u8] = b"successes:";

/// Destination of the lines that are read.
enum Part<'a> {
    /// Lines between tests, or of tests that are not wanted. They are not copied.
    Nobody,
    /// Output of a test that bypassed the capture.
    Raw(&'a str),
    /// The beginning of the harness's sections for passed tests.
    Successes,
    /// The captured output of a test that passed.
    Shown(&'a str),
    /// The beginning of the harness's sections for failed tests.
    Failures,
    /// The captured output of a failed test.
    Captured(&'a str),
    /// The list of names at the end.
    Over,
}

/// Tests whose output is wanted, and the files for this output.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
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
    let mut from = BufReader::with_capacity(READ_BYTES, from);
    let mut lacking: BTreeSet<&str> = failed.iter().map(|(name, _)| *name).collect();
    let (mut listed, mut is_list, mut line) = (BTreeSet::new(), false, Vec::new());
    while !lacking.is_empty() {
        line.clear();
        read_line(&mut from, &mut line)?;
        if line.is_empty() {
            break;
        }
        let text = line.strip_suffix(b"\n").unwrap_or(&line);
        if let Some(name) = header(text) {
            lacking.remove(name);
        }
        let name = text.strip_prefix(b"    ").filter(|_| is_list);
        is_list = name.is_some() || text == FAILURES;
        listed.extend(name.and_then(|name| lacking.get(str::from_utf8(name).ok()?)).copied());
    }
    Ok(&listed & &lacking)
}

/// Copies the output of each wanted test to its file. `from` is everything that the process printed. Returns the number
/// of failed tests, from the first one on, whose output is complete. If the process died early, sections are missing.
pub(super) fn split(from: impl Read, wanted: Wanted<'_>) -> io::Result<usize> {
    let Wanted { failed, silent, passed, in_turn } = wanted;
    let mut from = BufReader::with_capacity(READ_BYTES, from);
    let mut outputs = Outputs::new(failed.iter().chain(passed).copied());
    let passed: BTreeSet<&str> = passed.iter().map(|(name, _)| *name).collect();
    let (mut part, mut found, mut line) = (Part::Nobody, 0, Vec::new());
    loop {
        found += failed[found..].iter().take_while(|(name, _)| silent.contains(name)).count();
        line.clear();
        let whole = read_line(&mut from, &mut line)?;
        if line.is_empty() {
            outputs.close()?;
            return Ok(found);
        }
        let text = line.strip_suffix(b"\n").unwrap_or(&line);
        let mut rest = &line[..];
        match part {
            Part::Nobody | Part::Raw(_) | Part::Successes if text == FAILURES => part = Part::Failures,
            Part::Nobody | Part::Raw(_) if text == SUCCESSES && (!passed.is_empty() || outputs.may_be_over()) => {
                part = Part::Successes
            }
            Part::Nobody | Part::Raw(_) => {
                if let Some((name, behind)) = in_turn.then(|| begun(&line, &outputs.paths)).flatten() {
                    part = name.map_or(Part::Nobody, Part::Raw);
                    rest = behind;
                }
            }
            Part::Successes | Part::Shown(_) if text == SUCCESSES => part = Part::Nobody,
            Part::Successes | Part::Shown(_) => {
                if let Some(name) = header(text).and_then(|name| passed.get(name)) {
                    part = Part::Shown(name);
                    continue;
                }
            }
            Part::Failures | Part::Captured(_) => {
                let next = failed.get(found).map(|(name, _)| *name);
                if let Some(name) = next.filter(|name| header(text) == Some(name)) {
                    (part, found) = (Part::Captured(name), found + 1);
                    continue;
                } else if next.is_none() && text == FAILURES {
                    part = Part::Over;
                }
            }
            Part::Over => {}
        }
        match part {
            Part::Raw(name) => outputs.add_raw(name, rest)?,
            Part::Captured(name) | Part::Shown(name) => outputs.add(name, rest)?,
            _ => {}
        }
        if !whole {
            copy_rest_of_line(&mut from, &part, &mut outputs)?;
        }
    }
}

/// Does the same as [`split`] for tests that ran one after another without capture. The harness prints no sections then.
pub(super) fn split_uncaptured<'a>(from: impl Read, tests: &[(&'a str, &'a Path)]) -> io::Result<()> {
    let mut from = BufReader::with_capacity(READ_BYTES, from);
    let mut outputs = Outputs::new(tests.iter().copied());
    let (mut part, mut line, mut was_empty) = (Part::Nobody, Vec::new(), false);
    loop {
        line.clear();
        let whole = read_line(&mut from, &mut line)?;
        if line.is_empty() {
            return outputs.close();
        }
        let mut rest = &line[..];
        if let Some((name, behind)) = begun(&line, &outputs.paths) {
            (part, rest) = (name.map_or(Part::Nobody, Part::Raw), behind);
        } else if was_empty && (line.trim_ascii() == FAILURES || line.starts_with(b"test result: ")) {
            part = Part::Over;
        }
        was_empty = line == b"\n";
        if let Part::Raw(name) = part {
            outputs.add_raw(name, rest)?;
        }
        if !whole {
            copy_rest_of_line(&mut from, &part, &mut outputs)?;
        }
    }
}

/// Parses `test NAME ... `. Returns the name if it is one of these tests, and the text after it.
fn begun<'a, 'b>(line: &'b [u8], tests: &BTreeMap<&'a str, &Path>) -> Option<(Option<&'a str>, &'b [u8])> {
    let line = line.strip_prefix(b"test ")?;
    let at = line.windows(5).position(|window| window == b" ... ")?;
    let said = line[..at].strip_suffix(b" - should panic").unwrap_or(&line[..at]);
    let name = str::from_utf8(said).ok().and_then(|said| tests.get_key_value(said)).map(|(name, _)| *name);
    Some((name, &line[at + 5..]))
}

/// Returns the name in `---- NAME stdout ----`.
fn header(line: &[u8]) -> Option<&str> {
    let inner = line.strip_prefix(b"---- ")?.strip_suffix(b" stdout ----")?;
    str::from_utf8(inner.strip_suffix(b" - should panic").unwrap_or(inner)).ok()
}

/// Returns the start of a line that ends as the harness ends a test.
fn before_verdict(line: &[u8]) -> Option<&[u8]> {
    line.strip_suffix(b"ok\n").or_else(|| line.strip_suffix(b"FAILED\n"))
}

/// Reads a line up to the size limit. Returns `false` if the line continues.
fn read_line(from: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    from.take(LINE_BYTES_MAX as u64).read_until(b'\n', line)?;
    Ok(line.len() < LINE_BYTES_MAX || line.ends_with(b"\n"))
}

fn copy_rest_of_line<'a>(from: &mut impl BufRead, part: &Part<'a>, outputs: &mut Outputs<'a>) -> io::Result<()> {
    let mut line = Vec::new();
    loop {
        line.clear();
        let whole = read_line(from, &mut line)?;
        if let Part::Raw(name) | Part::Captured(name) | Part::Shown(name) = part {
            outputs.add(name, &line)?;
        }
        if whole {
            return Ok(());
        }
    }
}

/// The output files, of which at most one is open.
struct Outputs<'a> {
    paths: BTreeMap<&'a str, &'a Path>,
    open: Option<(&'a str, io::BufWriter<File>)>,
    held: Option<Held<'a>>,
}

/// A line that ends with a verdict, and the empty lines after it. The verdict is the test's own text if more follows.
struct Held<'a> {
    name: &'a str,
    line: Vec<u8>,
    empty_lines: usize,
}

impl<'a> Outputs<'a> {
    fn new(tests: impl Iterator<Item = (&'a str, &'a Path)>) -> Self {
        Self { paths: tests.collect(), open: None, held: None }
    }

    /// Returns true if the last lines are like those with which the harness ends its last test.
    fn may_be_over(&self) -> bool {
        self.held.as_ref().is_some_and(|held| held.empty_lines > 0)
    }

    /// Adds a line that follows `test NAME ... `. The harness's verdict is left out.
    fn add_raw(&mut self, name: &'a str, line: &[u8]) -> io::Result<()> {
        if let Some(mut held) = self.held.take_if(|held| held.name == name) {
            if line == b"\n" {
                held.empty_lines += 1;
                self.held = Some(held);
                return Ok(());
            }
            self.write(name, &held.line)?;
            (0..held.empty_lines).try_for_each(|_| self.write(name, b"\n"))?;
        }
        if before_verdict(line).is_none() {
            return self.add(name, line);
        }
        self.drop_verdict()?;
        self.held = Some(Held { name, line: line.to_vec(), empty_lines: 0 });
        Ok(())
    }

    fn add(&mut self, name: &'a str, bytes: &[u8]) -> io::Result<()> {
        self.drop_verdict()?;
        self.write(name, bytes)
    }

    fn drop_verdict(&mut self) -> io::Result<()> {
        let Some(Held { name, line, .. }) = self.held.take() else { return Ok(()) };
        let own = before_verdict(&line).filter(|own| !own.is_empty());
        own.map_or(Ok(()), |own| self.write(name, &[own, b"\n"].concat()))
    }

    fn write(&mut self, name: &'a str, bytes: &[u8]) -> io::Result<()> {
        let Some(path) = self.paths.get(name).copied() else { return Ok(()) };
        if self.open.as_ref().is_none_or(|(open, _)| *open != name) {
            self.flush()?;
            let file = File::options().create(true).append(true).open(path)?;
            self.open = Some((name, io::BufWriter::new(file)));
        }
        self.open.as_mut().map_or(Ok(()), |(_, file)| file.write_all(bytes))
    }

    fn close(&mut self) -> io::Result<()> {
        self.drop_verdict()?;
        self.flush()
    }

    fn flush(&mut self) -> io::Result<()> {
        self.open.take().map_or(Ok(()), |(_, mut file)| file.flush())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let wanted = Wanted { failed: &failed, silent: &silent, passed: &[], in_turn: true };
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
        let printed = format!("test a ... {own}FAILED\ntest b ... FAILED\n\nsuccesses:\n\nsuccesses:\n\nfailures:\n");
        assert_eq!(outputs(&printed, &["a", "b"]).1, [format!("{own}\n"), String::new()]);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (a, b) = (dir.path().join("a"), dir.path().join("b"));
        let printed = format!("test a ... {own}ok\ntest b ... \nok\n\ntest result: ok.\n");
        split_uncaptured(printed.as_bytes(), &[("a", &a), ("b", &b)]).expect("readable and writable");
        assert_eq!(
            [a, b].map(|path| std::fs::read_to_string(path).expect("written")),
            [format!("{own}\n"), "\n".into()]
        );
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
        let wanted = Wanted { failed: &failed, silent: &BTreeSet::new(), passed: &passed, in_turn: false };
        assert_eq!(split(printed.as_bytes(), wanted).expect("readable"), 2);
        assert_eq!(std::fs::read_to_string(a).expect("shown").trim_end(), "hello\nfailures:");
        let failure = std::fs::read_to_string(b).expect("it failed");
        assert!(failure.starts_with("\nthread 'b'"), "what children printed is nobody's here: {failure}");
    }
}
