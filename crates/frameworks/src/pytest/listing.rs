//! Receives a listing (`docs/runner-protocol.md`, "Listing") and converts its bytes to a [`Listing`]. The owner of the
//! connection reads the bytes and passes them to a [`Receiver`].

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer};

use super::offer::Offer;
use crate::limits::{
    LISTING_ITEMS_MAX, LISTING_LINES_MAX, LISTING_PROBLEM_BYTES_MAX, LISTING_PROBLEMS_MAX, RUNNER_FRAME_BYTES_MAX,
};

const LENGTH_BYTES: usize = 4;

/// Contents of a test suite.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Description of the framework that lists the tests.
    pub header: Header,
    /// Tests, in the framework's order.
    pub items: Vec<Item>,
    /// Parts that could not be loaded, the first [`LISTING_PROBLEMS_MAX`].
    pub problems: Vec<Problem>,
    /// Outcome of the listing.
    pub end: End,
}

impl Listing {
    /// Returns true if all parts of the suite could be loaded. With `--continue-on-collection-errors`, a part that
    /// could not be loaded counts as a failed test.
    pub fn is_loaded(&self) -> bool {
        let End::Done(done) = &self.end else { return false };
        if done.problems == 0 {
            return true;
        }
        let items: BTreeSet<&str> = self.items.iter().map(|item| item.item.as_str()).collect();
        self.problems.iter().all(|problem| items.contains(problem.item.as_str()))
    }
}

/// First message of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Header {
    /// Name and version of the framework, such as `pytest 9.2.0`.
    pub framework: String,
    /// `3.12.1`.
    pub python: String,
    /// Directory to which the paths of items are relative.
    pub rootdir: String,
    /// Directory in which the framework was started; empty if the plugin is older.
    pub cwd: String,
    /// Lines for people: plugins, and which options were ignored and why.
    pub lines: Vec<String>,
    /// Size of what the process has printed while it loaded the suite.
    #[serde(deserialize_with = "or_default")]
    pub printed_bytes: u64,
    /// Number of failures after which the run stops (`-x`, `--maxfail`); 0 = never.
    #[serde(deserialize_with = "or_default")]
    pub maxfail: u32,
    /// Path at which pytest was asked to write a JUnit file.
    #[serde(deserialize_with = "or_default")]
    pub junitxml: String,
    /// Format options for JUnit files; empty if the plugin is older.
    #[serde(deserialize_with = "or_default")]
    pub junit: JunitOptions,
    /// True if the user requested something that can fail the run at pytest's end, such as coverage.
    #[serde(deserialize_with = "or_default")]
    pub end_can_fail: bool,
    /// Distribution mode that was requested from pytest-xdist (`loadscope`, ...).
    #[serde(deserialize_with = "or_default")]
    pub dist: String,
    /// Reason why all tests must run in one process, in their order. Empty if that is not necessary.
    #[serde(deserialize_with = "or_default")]
    pub one_process: String,
    /// True if the listing process will run all tests itself, as with one slot. It then looks for no groups.
    #[serde(deserialize_with = "or_default")]
    pub whole: bool,
    /// Digest of the names, without numbers that may differ each time. Empty if the listing process keeps the suite.
    #[serde(deserialize_with = "or_default")]
    pub shape: String,
    /// Paths of the suite's own files that were loaded. Empty if the listing process keeps the suite.
    #[serde(deserialize_with = "or_default")]
    pub imported: Vec<String>,
    /// True if pytest should end once more, with the reports and the coverage of all workers.
    #[serde(deserialize_with = "or_default")]
    pub joins: bool,
    /// Options whose files are written at that end.
    #[serde(deserialize_with = "or_default")]
    pub joined: Vec<String>,
    /// The paths of these files, relative to `cwd`. Without a join, the workers write them.
    #[serde(deserialize_with = "or_default")]
    pub joined_paths: Vec<String>,
    /// Other options that write reports or snapshots. Empty if the listing process keeps the suite.
    #[serde(deserialize_with = "or_default")]
    pub writes: Vec<String>,
    /// The paths that workers write for these options, relative to `cwd`.
    #[serde(deserialize_with = "or_default")]
    pub written: Vec<String>,
    /// True if an option makes the tests write their expected results anew, anywhere in the project.
    #[serde(deserialize_with = "or_default")]
    pub rewrites: bool,
    /// Directory in which pytest remembers failed tests. Empty without a cache, or if the listing process keeps the suite.
    #[serde(deserialize_with = "or_default")]
    pub cache: String,
}

/// Options of pytest's own `junitxml` plugin. Options that are not set are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct JunitOptions {
    /// `junit_suite_name`.
    pub suite_name: String,
    /// `--junit-prefix`.
    pub prefix: String,
    /// `junit_family`: `xunit1`, `legacy` or `xunit2`.
    pub family: String,
    /// `junit_logging`: `no`, `log`, `system-out`, `system-err`, `out-err` or `all`.
    pub logging: String,
    /// `junit_log_passing_tests`.
    pub log_passing_tests: bool,
    /// `junit_duration_report`: `total` or `call`.
    pub duration_report: String,
}

/// One test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Item {
    /// The node id.
    pub item: String,
    /// File in which the test is defined.
    #[serde(deserialize_with = "or_default")]
    pub file: String,
    /// 1-based; 0 = unknown.
    #[serde(deserialize_with = "or_default")]
    pub line: u32,
    /// Widest scope of a fixture that the test uses, below the session.
    pub scope: Scope,
    /// Name that identifies the test's class; empty if it has none.
    #[serde(deserialize_with = "or_default")]
    pub class: String,
    /// True if the user has allowed to divide that class.
    pub divisible: bool,
    /// Name of the group with which the test is marked.
    #[serde(deserialize_with = "or_default")]
    pub mark: String,
    /// Reason why the whole module was skipped while it was loaded.
    #[serde(deserialize_with = "or_default")]
    pub skipped: String,
}

/// Scope of a fixture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// The test shares no fixture.
    #[default]
    Function,
    /// The fixture is shared in a class.
    Class,
    /// The fixture is shared in a file.
    Module,
    /// The fixture is shared in a directory.
    Package,
}

/// Part of the suite that could not be loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// Its node id.
    pub item: String,
    /// File in which the problem is.
    #[serde(deserialize_with = "or_default")]
    pub file: String,
    /// 1-based; 0 = unknown.
    #[serde(deserialize_with = "or_default")]
    pub line: u32,
    /// Message of the framework, with several lines.
    pub text: String,
}

/// Outcome of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The listing is complete.
    Done(Done),
    /// The framework cannot run any test.
    Failed(Failed),
}

impl Default for End {
    fn default() -> Self {
        Self::Done(Done::default())
    }
}

/// Summary of a complete listing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Done {
    /// Number of items.
    pub items: u64,
    /// Number of problems.
    pub problems: u64,
    /// Number of tests that options left out.
    #[serde(deserialize_with = "or_default")]
    pub deselected: u64,
    /// True if runners can be forked.
    pub fork: bool,
    /// Why not.
    #[serde(deserialize_with = "or_default")]
    pub why: String,
    /// Present if the process waits for an answer.
    pub offer: Option<Offer>,
}

/// Reason why the framework cannot run any test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Failed {
    /// Exit code of the framework.
    pub exit_code: i32,
    /// Message with one or several lines.
    pub message: String,
    /// The suite itself has ended the session, with `pytest.exit()`.
    pub exited: bool,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Frame {
    Header(Box<Header>),
    Items { items: Vec<Item> },
    Problem(Problem),
    Done(Done),
    Failed(Failed),
}

/// Reads `null`, which stands for an unknown value, as the default.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(value: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(value)?.unwrap_or_default())
}

/// Reason why a listing cannot be used. The user causes none of these errors.
#[derive(Debug, thiserror::Error)]
pub enum ListingError {
    /// The frame is larger than the limit.
    #[error("the list of tests holds a frame of {bytes} bytes, {RUNNER_FRAME_BYTES_MAX} at most")]
    FrameTooLarge {
        /// Size that the frame states, in bytes.
        bytes: usize,
    },
    /// The frame is not the expected JSON.
    #[error("the list of tests cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// A message is in the wrong order, or there are too many.
    #[error("the list of tests is invalid: {0}")]
    Nonsense(String),
    /// The connection ended before the listing was complete.
    #[error("the list of tests is incomplete: the process that wrote it has ended")]
    Cut,
    /// A test is too large for a task.
    #[error("the test {name} takes {bytes} bytes, {max} at most: give its parameters shorter ids")]
    ItemTooLarge {
        /// Name of the test, shortened.
        name: String,
        /// Size of the test in bytes.
        bytes: usize,
        /// The limit.
        max: usize,
    },
}

/// Receiver of a listing that is still arriving.
#[derive(Debug, Default)]
pub struct Receiver {
    unread: Vec<u8>,
    header: Option<Header>,
    items: Vec<Item>,
    problems: Vec<Problem>,
    problems_seen: u64,
    problem_bytes: usize,
    end: Option<End>,
}

impl Receiver {
    /// Reads bytes, cut at any position.
    ///
    /// # Errors
    /// [`ListingError`]: what came is no listing; nothing more is to be read.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), ListingError> {
        self.unread.extend_from_slice(bytes);
        let mut at = 0;
        while let Some(prefix) = self.unread[at..].first_chunk::<LENGTH_BYTES>() {
            let length = u32::from_be_bytes(*prefix) as usize;
            if length > RUNNER_FRAME_BYTES_MAX {
                return Err(ListingError::FrameTooLarge { bytes: length });
            }
            let (begin, end) = (at + LENGTH_BYTES, at + LENGTH_BYTES + length);
            let Some(frame) = self.unread.get(begin..end) else { break };
            let frame = serde_json::from_slice(frame)?;
            self.frame(frame)?;
            at = end;
        }
        self.unread.drain(..at);
        Ok(())
    }

    fn frame(&mut self, frame: Frame) -> Result<(), ListingError> {
        let nonsense = |what: String| Err(ListingError::Nonsense(what));
        if self.end.is_some() {
            return nonsense("it continues after its end".into());
        }
        match frame {
            Frame::Header(_) if self.header.is_some() => return nonsense("a second header".into()),
            Frame::Header(mut header) => {
                header.lines.truncate(LISTING_LINES_MAX);
                self.header = Some(*header);
            }
            Frame::Items { items } => {
                if self.items.len() + items.len() > LISTING_ITEMS_MAX {
                    return nonsense(format!("more than {LISTING_ITEMS_MAX} tests"));
                }
                if items.iter().any(|item| item.item.is_empty()) {
                    return nonsense("a test without a name".into());
                }
                self.items.extend(items);
            }
            Frame::Problem(problem) => self.problem(problem),
            Frame::Done(done) => {
                let came = (self.items.len() as u64, self.problems_seen);
                if (done.items, done.problems) != came {
                    let said = format!("{} tests and {} problems", done.items, done.problems);
                    return nonsense(format!("it announces {said}, but contains {} and {}", came.0, came.1));
                }
                self.end = Some(End::Done(done));
            }
            Frame::Failed(failed) => self.end = Some(End::Failed(failed)),
        }
        Ok(())
    }

    /// Only the first problems are kept in full.
    fn problem(&mut self, mut problem: Problem) {
        self.problems_seen += 1;
        if self.problems.len() == LISTING_PROBLEMS_MAX {
            return;
        }
        let left = LISTING_PROBLEM_BYTES_MAX - self.problem_bytes;
        if problem.text.len() > left {
            problem.text.truncate(problem.text.floor_char_boundary(left));
            problem.text.push_str("\n[cut]");
        }
        self.problem_bytes += problem.text.len().min(left);
        self.problems.push(problem);
    }

    /// Returns the number of tests that have arrived so far.
    pub fn items(&self) -> usize {
        self.items.len()
    }

    /// Returns true if the last message has arrived.
    pub fn is_complete(&self) -> bool {
        self.end.is_some()
    }

    /// Returns the listing, if it is complete.
    ///
    /// # Errors
    /// Returns [`ListingError::Cut`] if the listing is incomplete.
    pub fn finish(self) -> Result<Listing, ListingError> {
        let end = self.end.ok_or(ListingError::Cut)?;
        Ok(Listing { header: self.header.unwrap_or_default(), items: self.items, problems: self.problems, end })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(json: &str) -> Vec<u8> {
        [&u32::try_from(json.len()).expect("short").to_be_bytes()[..], json.as_bytes()].concat()
    }

    fn received(frames: &[&str]) -> Result<Listing, ListingError> {
        let mut receiver = Receiver::default();
        let bytes: Vec<u8> = frames.iter().flat_map(|json| frame(json)).collect();
        // The bytes are passed one by one, because the result must not depend on how they are cut.
        for byte in bytes {
            receiver.take(&[byte])?;
        }
        receiver.finish()
    }

    const HEADER: &str = r#"{"type":"header","framework":"pytest 9.2.0","python":"3.12.1","rootdir":"/p","lines":["a"],
        "maxfail":1,"junitxml":null,"new":[1]}"#;

    #[test]
    fn listing_is_read_from_any_chunks() {
        let listing = received(&[
            HEADER,
            r#"{"type":"items","items":[{"item":"a.py::x","file":"a.py","line":3,"scope":"module","class":"C","mark":""},
                {"item":"a.py::y","file":"a.py","line":null,"scope":"function","skipped":"no gpu"}]}"#,
            r#"{"type":"problem","item":"b.py","file":"b.py","line":1,"text":"ImportError"}"#,
            r#"{"type":"done","items":2,"problems":1,"deselected":7,"fork":true,"why":""}"#,
        ]);
        let listing = listing.expect("a listing");
        assert_eq!((listing.header.maxfail, listing.header.junitxml.as_str(), listing.items.len()), (1, "", 2));
        assert_eq!(
            (listing.items[0].scope, listing.items[1].line, listing.items[1].skipped.as_str()),
            (Scope::Module, 0, "no gpu")
        );
        assert_eq!(listing.problems[0].text, "ImportError");
        assert_eq!(
            listing.end,
            End::Done(Done { items: 2, problems: 1, deselected: 7, fork: true, ..Done::default() })
        );
    }

    #[test]
    fn unrunnable_suite_gives_its_reason() {
        let listing = received(&[r#"{"type":"failed","exit_code":4,"message":"unrecognized arguments: --x"}"#]);
        let failed = Failed { exit_code: 4, message: "unrecognized arguments: --x".into(), exited: false };
        assert_eq!(listing.expect("complete").end, End::Failed(failed));
    }

    #[test]
    fn incomplete_listing_is_refused() {
        let items = r#"{"type":"items","items":[{"item":"a"}]}"#;
        assert!(matches!(received(&[HEADER, items]), Err(ListingError::Cut)));
        let text =
            received(&[items, r#"{"type":"done","items":2,"problems":0}"#]).expect_err("one is missing").to_string();
        assert!(text.contains("announces 2 tests") && text.contains("but contains 1 and 0"), "{text}");
        let done = r#"{"type":"done","items":0,"problems":0}"#;
        assert!(matches!(received(&[done, items]), Err(ListingError::Nonsense(_))));
    }

    #[test]
    fn invalid_frames_are_refused() {
        let mut receiver = Receiver::default();
        assert!(matches!(receiver.take(&[0xff; 4]), Err(ListingError::FrameTooLarge { .. })));
        assert!(matches!(received(&["{}"]), Err(ListingError::Unreadable(_))));
        assert!(matches!(received(&[r#"{"type":"unknown"}"#]), Err(ListingError::Unreadable(_))));
        assert!(received(&[r#"{"type":"items","items":[{"item":""}]}"#]).is_err());
    }

    #[test]
    fn all_problems_counted_first_kept() {
        let mut receiver = Receiver::default();
        let text = "\u{e9}".repeat(LISTING_PROBLEM_BYTES_MAX / 2 - 1);
        for n in 0..LISTING_PROBLEMS_MAX + 5 {
            receiver.problem(Problem { item: n.to_string(), text: text.clone(), ..Problem::default() });
        }
        assert_eq!(
            (receiver.problems.len(), receiver.problems_seen),
            (LISTING_PROBLEMS_MAX, LISTING_PROBLEMS_MAX as u64 + 5)
        );
        let kept: usize = receiver.problems.iter().map(|problem| problem.text.len()).sum();
        assert!(kept < LISTING_PROBLEM_BYTES_MAX + LISTING_PROBLEMS_MAX * 10, "{kept}");
    }
}
