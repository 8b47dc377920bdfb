//! Reads what Rust's test harness prints for people, where muster has no log of it.

use super::text::{find, one_line, place, rfind, without_newline};

const FAILURES: &[u8] = b"failures:";
const SUCCESSES: &[u8] = b"successes:";
/// Beginning of the harness's last line.
const SUMMARY: &[u8] = b"\ntest result: ";
/// Text between a test's name and its verdict.
const DOTS: &[u8] = b" ... ";
/// Failed doc tests that a message names.
const DOC_TESTS_NAMED: usize = 3;

/// Summary of the failed doc tests of a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocFailure {
    /// Message in one line.
    pub message: String,
    /// File of the first failed test.
    pub file: String,
    /// 1-based line of that test.
    pub line: u32,
}

/// Returns the name in a line of `--list`, if that line has a test or a benchmark.
pub fn listed_test(line: &str) -> Option<&str> {
    [": test", ": benchmark", ": bench"].iter().find_map(|kind| line.strip_suffix(kind))
}

/// Returns the number in `running 3 tests`, the line with which the harness begins.
pub fn announced_tests(line: &[u8]) -> Option<usize> {
    let rest = without_newline(line).strip_prefix(b"running ")?;
    let number = rest.strip_suffix(b" tests").or_else(|| rest.strip_suffix(b" test"))?;
    str::from_utf8(number).ok()?.parse().ok()
}

/// Returns the failed tests in the output of `rustdoc --test`. It has a list of them for each harness that it ran.
pub fn doc_failure(printed: &[u8]) -> Option<DocFailure> {
    let (mut failed, mut list) = (Vec::new(), None);
    for line in printed.split_inclusive(|byte| *byte == b'\n').map(without_newline) {
        if line == FAILURES {
            list = Some(Vec::new());
        } else if line.starts_with(b"test result: ") {
            failed.extend(list.take().unwrap_or_default());
        } else if let Some(list) = &mut list {
            list.extend(line.strip_prefix(b"    ").and_then(|name| Some((name, place_of_doc_test(name)?))));
        }
    }
    let (_, (file, line)) = failed.first()?.clone();
    let names: Vec<&[u8]> = failed.iter().take(DOC_TESTS_NAMED).map(|(name, _)| *name).collect();
    let mut message = names.join(&b", "[..]);
    if failed.len() > names.len() {
        message.extend(format!(" and {} more", failed.len() - names.len()).bytes());
    }
    Some(DocFailure { message: one_line(&message), file, line })
}

/// Parses `FILE - ITEM (line N)`. A crate's own tests have no item.
fn place_of_doc_test(name: &[u8]) -> Option<(String, u32)> {
    let line = &name[rfind(name, b"(line ")? + "(line ".len()..];
    place(&[&name[..find(name, b" - ")?], b":", &line[..find(line, b")")?]].concat())
}

/// Returns the output that may belong to the test `name`, which had not ended.
pub fn of_unfinished(printed: &[u8], name: &str) -> Vec<u8> {
    match behind_mark(printed, name) {
        Some(behind) => printed[behind..].to_vec(),
        None => past_capture(printed),
    }
}

/// Returns the position at which a test's output begins: after the harness's last report that the test runs.
pub fn behind_mark(printed: &[u8], name: &str) -> Option<usize> {
    let marks = [format!("test {name} ... "), format!("test {name} - should panic ... ")];
    marks.iter().filter_map(|mark| Some(rfind(printed, mark.as_bytes())? + mark.len())).max()
}

/// Returns the output that bypassed the capture while several tests ran: everything except the harness's own lines.
pub fn past_capture(printed: &[u8]) -> Vec<u8> {
    let (mut kept, mut before) = (Vec::new(), &b"-"[..]);
    for line in without_cut_reports(printed).split_inclusive(|byte| *byte == b'\n') {
        let text = line.trim_ascii();
        if before.is_empty() && matches!(text, FAILURES | SUCCESSES) {
            // All tests are over here, and the following output was captured.
            break;
        }
        before = text;
        let is_frame = (text.starts_with(b"running ") && (text.ends_with(b" test") || text.ends_with(b" tests")))
            || text.ends_with(b"`--logfile` is deprecated")
            || (text.starts_with(b"test ") && text.ends_with(b" has been running for over 60 seconds"));
        match around_report(line) {
            Some((b"", b"")) => {}
            Some((ahead, behind)) => kept.extend_from_slice(&[ahead, behind, b"\n"].concat()),
            None if is_frame || (text.is_empty() && kept.is_empty()) => {}
            None => kept.extend_from_slice(line),
        }
    }
    kept.truncate(kept.trim_ascii_end().len());
    if !kept.is_empty() {
        kept.push(b'\n');
    }
    kept
}

/// Returns what a program has printed after the last line of its harness, such as the report of a leak.
pub fn behind_summary(printed: &[u8]) -> &[u8] {
    let summary = rfind(printed, SUMMARY).map(|at| &printed[at + 1..]).unwrap_or_default();
    let behind = find(summary, b"\n").map(|end| &summary[end..]).unwrap_or_default();
    if behind.trim_ascii().is_empty() {
        b""
    } else {
        &behind[behind.iter().take_while(|byte| **byte == b'\n').count()..]
    }
}

/// Returns all output that may explain the failure of a program whose known tests have passed. That includes the
/// failures of other tests, which a program has if it was built again after its tests were listed.
pub fn unexplained(printed: &[u8]) -> Vec<u8> {
    let (ahead, summary) = printed.split_at(rfind(printed, SUMMARY).unwrap_or(printed.len()));
    let has_failures = summary.strip_prefix(SUMMARY).is_some_and(|rest| rest.starts_with(b"FAILED"));
    let failures = find(ahead, b"\nfailures:\n").filter(|_| has_failures).map(|at| &ahead[at + 1..]);
    [&past_capture(ahead), failures.unwrap_or_default(), behind_summary(printed)].concat()
}

/// Returns the text ahead of and behind `test NAME ... VERDICT`, if the line has such a report. The harness writes it
/// in several parts, so other threads can print into its line.
fn around_report(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let line = without_newline(line);
    let mut dots = line.windows(DOTS.len()).enumerate().filter(|(_, window)| *window == DOTS);
    dots.find_map(|(at, _)| Some((ahead_of_name(&line[..at])?, behind_verdict(&line[at + DOTS.len()..])?)))
}

/// Returns `text` without the `test NAME` at its end.
fn ahead_of_name(text: &[u8]) -> Option<&[u8]> {
    let text = text.strip_suffix(b" - should panic").unwrap_or(text);
    let (ahead, name) = text.split_at(rfind(text, b" ")?);
    // trybuild reports files in the same words.
    ahead.strip_suffix(b"test").filter(|_| !name.contains(&b'/'))
}

/// Returns `text` without the verdict at its start, and without the time of `--report-time`.
fn behind_verdict(text: &[u8]) -> Option<&[u8]> {
    if text.starts_with(b"ignored, ") {
        // The reason is free text, so its end is not known.
        return Some(b"");
    }
    let verdicts: [&[u8]; 4] = [b"ok", b"FAILED (time limit exceeded)", b"FAILED", b"ignored"];
    let behind = verdicts.iter().find_map(|verdict| text.strip_prefix(*verdict))?;
    let behind_time = behind.strip_prefix(b" <").and_then(|time| Some(&time[find(time, b"s>")? + 2..]));
    Some(behind_time.unwrap_or(behind))
}

/// The harness writes a test's name and its verdict separately. So `printed` may begin or end between them.
fn without_cut_reports(printed: &[u8]) -> &[u8] {
    let printed =
        [&b"ok\n"[..], b"FAILED\n"].iter().find_map(|verdict| printed.strip_prefix(*verdict)).unwrap_or(printed);
    let last = rfind(printed, b"\n").map_or(0, |at| at + 1);
    if printed[last..].starts_with(b"test ") && printed.ends_with(b" ... ") { &printed[..last] } else { printed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doc_failures_of_all_harnesses_are_named() {
        let printed = "failures:\n\n---- a.rs - f (line 5) stdout ----\n    quoted.rs - g (line 1)\n\nfailures:\n    \
            a.rs - f (line 5)\n    a.rs - (line 9)\n\ntest result: FAILED.\n\nrunning 2 tests\nfailures:\n    \
            b.rs - A<T>::g (line 1)\n    b.rs - h (line 2)\n\ntest result: FAILED.\n";
        let message = "a.rs - f (line 5), a.rs - (line 9), b.rs - A<T>::g (line 1) and 1 more".to_owned();
        assert_eq!(doc_failure(printed.as_bytes()), Some(DocFailure { message, file: "a.rs".into(), line: 5 }));
    }

    #[test]
    fn other_errors_are_no_doc_failures() {
        assert_eq!(doc_failure(b"error: cannot find macro\n    a.rs - f (line 5)\n"), None);
        assert_eq!(doc_failure(b"failures:\n    tests::a\n\ntest result: FAILED.\n"), None);
    }

    #[test]
    fn unfinished_test_gets_no_harness_lines() {
        assert_eq!(of_unfinished(b"running 2 tests\ntest a ... ok\ntest b ... child\n", "b"), b"child\n");
        assert_eq!(of_unfinished(b"running 2 tests\nchild\ntest a ... ok\n", "b"), b"child\n");
    }

    #[test]
    fn halves_of_reports_are_not_test_output() {
        assert_eq!(past_capture(b"FAILED\ntest a ... ok\ntest b ... "), b"");
        assert_eq!(past_capture(b"ok\nthe child says\nok\ntest b ... "), b"the child says\nok\n");
    }

    #[test]
    fn output_behind_a_verdict_is_kept() {
        for verdict in ["ok", "FAILED", "ignored", "ok <0.012s>", "FAILED (time limit exceeded) <2.000s>"] {
            let printed = format!("test a ... {verdict}DEBUG it\n\ntest b ... {verdict}\n");
            assert_eq!(past_capture(printed.as_bytes()), b"DEBUG it\n", "{verdict}");
        }
    }

    #[test]
    fn output_before_a_report_is_kept_whole() {
        assert_eq!(past_capture(b"a test waits ... 1test my_test - should panic ... ok\n"), b"a test waits ... 1\n");
        assert_eq!(past_capture(b"the test of the disk ... ok\n"), b"the test of the disk ... ok\n");
    }

    #[test]
    fn harness_lines_are_not_test_output() {
        let printed = "warning: `--logfile` is deprecated\n\nrunning 3 tests\none\ntest a ... ok\ntwotest b::c ... FAILED\n\
            test d ... ignored, no moon\ntest of mine ... begins\n\n";
        assert_eq!(past_capture(printed.as_bytes()), b"one\ntwo\ntest of mine ... begins\n");
        assert_eq!(past_capture(b"\ntest a ... ok\n"), b"");
        assert_eq!(past_capture(b"of a child\n\nfailures:\n\n---- b stdout ----\nsaid by b\n"), b"of a child\n");
    }

    #[test]
    fn unexplained_output_lacks_only_the_harness() {
        let (begin, end) = ("\nrunning 2 tests\nearly\ntest a ... ok\n", "1 passed\n\n==1==ERROR: leak\n");
        let passed = format!("{begin}\ntest result: ok. {end}");
        assert_eq!(unexplained(passed.as_bytes()), b"early\n==1==ERROR: leak\n");
        let failures = "failures:\n\n---- b stdout ----\nwhy\n\nfailures:\n    b\n";
        let failed = format!("{begin}test b ... FAILED\n\n{failures}\ntest result: FAILED. 1 passed\n\n");
        assert_eq!(unexplained(failed.as_bytes()), format!("early\n{failures}").as_bytes());
        assert_eq!((unexplained(b"no harness\n"), behind_summary(b"no harness\n")), (b"no harness\n".into(), &b""[..]));
    }
}
