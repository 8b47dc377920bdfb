//! Readers for the output of test programs. They convert bytes, cut at any position, to [`Event`]s. Each format has its
//! own module.
//!
//! The caller that runs a test program passes its output to a [`Reader`] as it arrives. The readers hold little: long
//! lines are cut, and output is passed on. Nothing here does IO, reads a clock or decides what a result means for a
//! task. The caller knows how the program ended, so it judges tests that began and did not end. The ids come from the
//! format, so two cases of one program can have the same id. [`junit`] does not read a stream: it reads a whole file.

#[cfg(test)]
mod anything;
mod go_cases;
mod go_note;
mod go_tests;
mod go_text;
mod go_writes;
pub mod junit;
mod libtest_json;
pub mod libtest_text;
mod lines;
pub mod panic;
mod tap;
mod test2json;
mod testify;
mod text;

use crate::limits::{JSON_LINE_BYTES_MAX, TEXT_LINE_BYTES_MAX};
pub use go_note::GoNote;
pub use go_tests::is_go_log;
pub use go_writes::GoWrites;
use lines::{LineReader, Lines};

/// Result of one test, as its framework reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaseEnd {
    /// Name of the test in the format, at most [`CASE_ID_BYTES_MAX`](crate::limits::CASE_ID_BYTES_MAX) long.
    pub id: String,
    /// Outcome of the test.
    pub outcome: CaseOutcome,
    /// Message in one line that is safe on a terminal. It is empty for a passed case, unless a failure was expected and
    /// the format gives the reason.
    pub message: String,
    /// File in which the test failed, or in which it is defined; empty = unknown.
    pub file: String,
    /// 1-based; 0 = unknown.
    pub line: u32,
    /// Output of the case that arrived with its end.
    pub output: Vec<u8>,
    /// Duration of the test in microseconds, if the format reports it.
    pub wall_us: Option<u64>,
    /// Result of a test that was expected to fail: TAP's `TODO`.
    pub expectation: Option<Expected>,
    /// Go: the last messages before the one above, oldest first. Its output does not show which of them are errors.
    pub earlier: Vec<Logged>,
}

/// A message that a test has logged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Logged {
    /// One line that is safe on a terminal.
    pub message: String,
    /// File as the framework names it.
    pub file: String,
    /// 1-based.
    pub line: u32,
}

impl CaseEnd {
    fn new(id: String, outcome: CaseOutcome) -> Self {
        Self {
            id,
            outcome,
            message: String::new(),
            file: String::new(),
            line: 0,
            output: Vec::new(),
            wall_us: None,
            expectation: None,
            earlier: Vec::new(),
        }
    }
}

/// Outcome of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaseOutcome {
    /// The case ended as expected.
    Passed,
    /// Otherwise.
    Failed,
    /// The case was skipped on purpose.
    Skipped,
}

/// Result of a test that was expected to fail. Both count as passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// It failed.
    XFailed,
    /// It did not.
    XPassed,
}

/// Event that was read from the output of tests, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A test runs.
    Started {
        /// Id of the test.
        id: String,
    },
    /// The test is paused until it continues: Go's `=== PAUSE`.
    Paused {
        /// Id of the test.
        id: String,
    },
    /// The test continues: Go's `=== CONT`. Go also reports this for tests that were not paused.
    Continued {
        /// Id of the test.
        id: String,
    },
    /// Output was printed.
    Output {
        /// Test that printed the output and has not ended; `None` if the test is unknown.
        id: Option<String>,
        /// As it came.
        bytes: Vec<u8>,
    },
    /// A test ended.
    Ended(CaseEnd),
    /// The program has no tests to run here. The text is the reason, which can be empty: TAP's `1..0 # SKIP why`.
    SkippedAll(String),
    /// The stream violates its format, such as a TAP plan that is not kept, or reports `Bail out!`. The text is a
    /// message for people.
    Problem(String),
}

/// Reader for the output of one program.
pub trait Reader: Send {
    /// Reads bytes, cut at any position, and appends the resulting events to `events`.
    fn read(&mut self, bytes: &[u8], events: &mut Vec<Event>);
    /// Called if no output has arrived for a moment, and more may take a while. A passed test that was held for further
    /// details then ends.
    fn settle(&mut self, _events: &mut Vec<Event>) {}
    /// Called once, after the last bytes.
    fn end(&mut self, events: &mut Vec<Event>);
}

/// Format that is read as a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The Test Anything Protocol, versions 12 to 14.
    Tap,
    /// Rust's libtest with `--format json`.
    LibtestJson,
    /// Go's `go tool test2json` or `go test -json`.
    Test2json,
    /// A Go test binary with `-test.v` or `-test.v=test2json`.
    GoText,
    /// A Go test binary that begins each of its own lines with a marker. Lines without a marker are output.
    GoMarked,
}

impl Format {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Tap, Self::LibtestJson, Self::Test2json, Self::GoText, Self::GoMarked];

    /// Creates a reader for the beginning of a stream.
    pub fn reader(self) -> Box<dyn Reader> {
        let text = || Lines::new(TEXT_LINE_BYTES_MAX);
        let json = || Lines::new(JSON_LINE_BYTES_MAX);
        match self {
            Self::Tap => Box::new(lines::Converted(Default::default(), LineReader::new(text(), tap::Tap::default()))),
            Self::LibtestJson => Box::new(LineReader::new(json(), libtest_json::LibtestJson::default())),
            Self::Test2json => Box::new(LineReader::new(json(), test2json::Test2json::default())),
            Self::GoText => Box::new(LineReader::new(text().broken_by(go_text::MARKER), go_text::GoText::default())),
            Self::GoMarked => Box::new(LineReader::new(text().broken_by(go_text::MARKER), go_text::GoText::marked())),
        }
    }
}

/// Creates an [`Event::Output`].
fn output(id: Option<&str>, bytes: &[u8]) -> Event {
    Event::Output { id: id.map(str::to_owned), bytes: bytes.to_vec() }
}
