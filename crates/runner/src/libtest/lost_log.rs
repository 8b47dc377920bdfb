//! Notices that a test has closed or replaced the descriptor of the log, as tests of daemons and of socket activation do.

use std::collections::BTreeSet;

use muster_frameworks::parse::libtest_text::announced_tests;

/// How the harness ended after it lost its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LostLog {
    /// It could not write, and has stopped.
    Stopped,
    /// It has written elsewhere, and has run all tests.
    Finished,
}

/// `printed`: the end of the output of a process that has exited, although the log lacks the tests `unlogged`.
pub(super) fn detect<'a>(printed: &[u8], mut unlogged: impl Iterator<Item = &'a String>) -> Option<LostLog> {
    let printed = String::from_utf8_lossy(printed);
    let last = printed.trim_end().lines().next_back()?;
    // The harness prints this for any failed write, also while it runs tests.
    if last.contains("error: io error when listing tests: ") {
        return Some(LostLog::Stopped);
    }
    // A test may start another harness and then exit. That leaves a beginning without a summary.
    let count = |is_wanted: fn(&str) -> bool| printed.lines().filter(|line| is_wanted(line)).count();
    if !is_summary(last) || count(|line| announced_tests(line.as_bytes()).is_some()) != count(is_summary) {
        return None;
    }
    let begun: BTreeSet<&str> = printed.lines().filter_map(begun_test).collect();
    unlogged.all(|name| begun.contains(name.as_str())).then_some(LostLog::Finished)
}

fn is_summary(line: &str) -> bool {
    line.starts_with("test result: ") && line.contains(" filtered out")
}

/// Returns the name in `test NAME ... `, which may follow the output of another test.
pub(super) fn begun_test(line: &str) -> Option<&str> {
    Some(line.split_once(" ... ")?.0.trim_end_matches(" - should panic").rsplit_once("test ")?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: &str = "running 1 test\ntest a - should panic ... ok\n\ntest result: ok. 1 passed; 0 filtered out\n\n";

    #[test]
    fn only_a_whole_report_replaces_the_log() {
        let of = |printed: &str, name: &str| detect(printed.as_bytes(), [name.to_owned()].iter());
        assert_eq!(of(WHOLE, "a"), Some(LostLog::Finished));
        assert_eq!(of(WHOLE, "renamed"), None);
        assert_eq!(of(&format!("running 1 test\n{WHOLE}"), "a"), None, "the report of a child");
    }
}
