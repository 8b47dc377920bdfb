//! Errors for lists of tasks. Each text names the place, the problem and the solution.

use std::io;
use std::path::PathBuf;

use crate::split::SplitError;

/// Reason why no list of tasks could be created.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// There is nothing to run. The exit code is 4, not 5.
    #[error("nothing selected: {what}")]
    Empty {
        /// Description of what was searched and found empty.
        what: String,
    },
    /// A file or directory could not be read.
    #[error("cannot read {}: {source}", .path.display())]
    Unreadable {
        /// File or directory that could not be read.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// The path of a command file is a directory.
    #[error("{} is a directory: name a file with one command a line, or use --each 'GLOB' -- COMMAND {{}}", .path.display())]
    IsDirectory {
        /// Path of the directory.
        path: PathBuf,
    },
    /// One line is wrong.
    #[error("{}:{line}: {problem}", .path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// Number of the line, from 1.
        line: usize,
        /// Problem with the line.
        problem: LineProblem,
    },
    /// The file as a whole is too large.
    #[error("{} holds more than {max} {unit}: split it into several runs", .path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// Maximum number of units.
        max: u64,
        /// Name of the unit.
        unit: &'static str,
    },
    /// Tasks wait for one another in a cycle.
    #[error("{}: dependency cycle: {}", .path.display(), .names.join(" after "))]
    Circle {
        /// The file.
        path: PathBuf,
        /// Names in the cycle; the first is repeated at the end.
        names: Vec<String>,
    },
    /// The glob is invalid.
    #[error("--each '{pattern}': {reason}")]
    Pattern {
        /// Glob as the user has given it.
        pattern: String,
        /// Problem with the pattern.
        reason: String,
    },
    /// The command for each file is missing, or has no place for the file name.
    #[error(
        "--each needs a command with {{}} where the file's name goes, such as: --each '{pattern}' -- {command} {{}}"
    )]
    Template {
        /// The glob.
        pattern: String,
        /// Command as the user has given it, for the advice.
        command: String,
    },
}

/// Problem with one line of a command file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineProblem {
    /// The line is longer than `limits::LINE_BYTES_MAX`.
    #[error("the line is longer than {max} bytes: put the command into a script")]
    TooLong {
        /// The limit.
        max: usize,
    },
    /// The task is larger than the system can transport.
    #[error("the task takes {bytes} bytes, {max} at most: put the command into a script")]
    SpecTooLarge {
        /// Size of the task in bytes.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The line contains a NUL byte, which no argument can contain.
    #[error("contains a NUL byte in column {column}, which is not allowed; is this a text file?")]
    Nul {
        /// Position of the byte, from 1.
        column: usize,
    },
    /// The line cannot be split into arguments.
    #[error("{0}")]
    Split(#[from] SplitError),
    /// The line has a name and a tab, but no command after it.
    #[error("no command follows the name '{name}'")]
    NoCommand {
        /// The name.
        name: String,
    },
    /// Another line has the same name.
    #[error("the name '{name}' is taken by line {first}: names are unique in a run")]
    DuplicateName {
        /// The name.
        name: String,
        /// Line that uses the name first.
        first: usize,
    },
    /// The text is not the expected JSON.
    #[error("{0}")]
    Json(String),
    /// `after` names a task that is not in the file.
    #[error("after: no task is named '{name}' in this file")]
    UnknownAfter {
        /// The name.
        name: String,
    },
}
