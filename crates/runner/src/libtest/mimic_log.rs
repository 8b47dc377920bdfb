//! Reads the log of libtest-mimic in its default format, which all its versions have.

use std::collections::BTreeSet;

use super::log::Word;
use crate::limits::LOG_ENTRY_BYTES_MAX;

/// Text between a test's name and its result.
const DOTS: &str = " ... ";
/// Heading of the reasons of failures, and then of their names.
const FAILURES: &str = "failures:";

/// Meaning of some lines of the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The harness begins to run tests. A program may call it several times.
    Began,
    /// A test has ended. `why` is the reason for which it was ignored.
    Ended { name: String, word: Word, why: String },
    /// The reason of a failure, which follows the last test. `name` lacks the test's kind.
    Reason { name: String, why: String },
    /// The harness has reported all its tests.
    Over,
}

/// Part of the log that is being read.
#[derive(Debug, Default)]
enum Part {
    #[default]
    Outside,
    Tests,
    /// With the name and the text so far of the current failure.
    Reasons(Option<(String, String)>),
}

/// The reader.
#[derive(Debug, Default)]
pub(super) struct MimicLog {
    part: Part,
    /// Failed tests whose reasons have not begun, without their kinds.
    failed: BTreeSet<String>,
    /// Numbers of passed and of failed tests since the harness began.
    counts: (usize, usize),
}

impl MimicLog {
    /// Reads a line without its end.
    pub(super) fn read(&mut self, line: &str) -> Vec<Event> {
        match &mut self.part {
            Part::Outside if line.starts_with("running ") => {
                (self.part, self.counts) = (Part::Tests, (0, 0));
                vec![Event::Began]
            }
            Part::Outside => Vec::new(),
            Part::Tests if line == FAILURES => {
                self.part = Part::Reasons(None);
                Vec::new()
            }
            Part::Tests => self.test(line).into_iter().collect(),
            Part::Reasons(current) => {
                let heading = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" ----"));
                if let Some(name) = heading.and_then(|name| self.failed.take(name.trim())) {
                    return current.replace((name, String::new())).map(reason).into_iter().collect();
                }
                if line.starts_with(&self.summary()) {
                    return self.end().into_iter().chain([Event::Over]).collect();
                }
                if let Part::Reasons(Some((_, why))) = &mut self.part
                    && why.len() < LOG_ENTRY_BYTES_MAX
                {
                    why.extend([line, "\n"]);
                }
                Vec::new()
            }
        }
    }

    /// Returns the beginning of the last line. It has the counts, because a reason may quote the output of other tests.
    fn summary(&self) -> String {
        let (passed, failed) = self.counts;
        format!("test result: {}. {passed} passed; {failed} failed;", if failed == 0 { "ok" } else { "FAILED" })
    }

    /// Returns the reason that was being read when the log ended.
    pub(super) fn end(&mut self) -> Option<Event> {
        let Part::Reasons(current) = std::mem::take(&mut self.part) else { return None };
        current.map(reason)
    }

    fn test(&mut self, line: &str) -> Option<Event> {
        let mut ends = line.match_indices(DOTS).filter_map(|(at, _)| Some((at, result(&line[at + DOTS.len()..])?)));
        let Some((at, (word, why))) = ends.next() else {
            return line.starts_with("test result: ").then(|| {
                self.part = Part::Outside;
                Event::Over
            });
        };
        // The last line of a name with several lines has no prefix. The list of tests has only that line, too.
        let name = plain_name(line[..at].strip_prefix("test ").unwrap_or(&line[..at]));
        self.counts.0 += usize::from(word == Word::Ok);
        if word == Word::Failed {
            self.counts.1 += 1;
            self.failed.insert(without_kind(&name).to_owned());
        }
        Some(Event::Ended { name, word, why: why.to_owned() })
    }
}

fn reason((name, why): (String, String)) -> Event {
    Event::Reason { name, why: before_names(&why).to_owned() }
}

/// Returns the reason in the report of a single test. The standard harness gives one only for `#[should_panic]`.
pub(super) fn reason_in<'a>(report: &'a str, name: &str) -> &'a str {
    let headers = [format!("\n---- {} ----\n", without_kind(name)), format!("\n---- {name} stdout ----\n")];
    headers.iter().find_map(|header| report.rsplit_once(header)).map_or("", |(_, rest)| before_names(rest))
}

/// The names of all failed tests follow the last reason.
fn before_names(why: &str) -> &str {
    why.rsplit_once(&format!("\n\n{FAILURES}\n    ")).map_or(why, |(own, _)| own).trim_end()
}

fn result(text: &str) -> Option<(Word, &str)> {
    match text {
        "ok" => Some((Word::Ok, "")),
        "FAILED" => Some((Word::Failed, "")),
        "ignored" => Some((Word::Ignored, "")),
        _ => Some((Word::Ignored, text.strip_prefix("ignored (")?.trim_end_matches(')'))),
    }
}

/// Returns a name without the spaces that align the columns of the log.
pub(super) fn plain_name(name: &str) -> String {
    let name = name.trim();
    let bare = without_kind(name);
    format!("{}{}", &name[..name.len() - bare.len()], bare.trim_start())
}

/// The kind of a test precedes its name, in brackets.
pub(super) fn without_kind(name: &str) -> &str {
    name.strip_prefix('[').and_then(|name| name.split_once("] ")).map_or(name, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(log: &str) -> Vec<String> {
        let mut reader = MimicLog::default();
        let mut events: Vec<Event> = log.lines().flat_map(|line| reader.read(line)).collect();
        events.extend(reader.end());
        let told = |event| match event {
            Event::Ended { name, word, why } => format!("{name}|{word:?}|{why}"),
            Event::Reason { name, why } => format!("{name}: {why}"),
            other => format!("{other:?}"),
        };
        events.into_iter().map(told).collect()
    }

    #[test]
    fn names_lose_their_padding() {
        let log = "\nrunning 4 tests\ntest [ui]   a b     ... ok\ntest        c ... d ... ignored (not ... ok)\n\
            test        result: ... ok\ntest two\nlines ... ignored\n\ntest result: ok. 2 passed; 0 failed;\n";
        let ended = ["[ui] a b|Ok|", "c ... d|Ignored|not ... ok", "result:|Ok|", "lines|Ignored|"];
        assert_eq!(read(log), [&["Began"], &ended[..], &["Over"]].concat());
    }

    #[test]
    fn reason_may_quote_another_log() {
        let quoted = "running 1 test\ntest b ... ok\n---- x ----\ntest result: FAILED. 0 passed; 1 failed;";
        let log = format!(
            "running 2 tests\ntest [k] a ... FAILED\ntest     b ... FAILED\n\nfailures:\n\n---- a ----\n{quoted}\n\n\
             ---- b ----\n\n\nfailures:\n    a\n    b\n\ntest result: FAILED. 0 passed; 2 failed;\n\nrunning 0 tests\n"
        );
        let reason = format!("a: {quoted}");
        assert_eq!(read(&log), ["Began", "[k] a|Failed|", "b|Failed|", &reason, "b: ", "Over", "Began"]);
    }
}
