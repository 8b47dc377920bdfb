//! Lists tests as tasks, with one module for each test framework that muster can run.
//!
//! The set of frameworks is fixed. Its first member is the plain command ([`command`]): a file with one command per
//! line, or a glob with a command for each file. Its listing reads files and directories and starts no process. The
//! second is [`pytest`], whose tests only pytest itself can list. [`parse`] reads the output of test programs of other
//! frameworks. A project can describe any other framework itself ([`adapter`]).

pub mod adapter;
mod capture;
pub mod cargo;
pub mod command;
mod command_lines;
mod command_task;
pub mod config;
pub mod described;
pub mod error;
pub mod glob;
pub mod go;
pub mod jobserver;
mod json_lines;
pub mod limits;
mod naming;
pub mod needs;
pub mod parse;
mod process;
pub mod programs;
pub mod pytest;
mod refused;
pub mod runner_protocol;
mod split;
pub mod workspace;

/// Value of `RunnerSpec.plugin` for muster's own runner, which every worker has.
pub const BATCH_PLUGIN: &str = "batch";

/// First argument that makes muster's own runner list tests. The next arguments are the framework, the run to which the
/// tests will belong, a directory for a socket, and the command that starts the framework.
pub const LIST_WORD: &str = "list";

/// First argument that makes muster's own runner compile doc tests ahead. The command of `rustdoc` follows. The tests run
/// after a byte on standard input.
pub const COMPILE_AHEAD_WORD: &str = "compile-ahead";

pub use error::{LineProblem, ListError};
pub use muster_input::printable;
pub use split::SplitError;

/// A framework that muster knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Framework {
    /// Any program: its exit code is the result.
    Command,
    /// Python's pytest: each test is a task.
    Pytest,
    /// Rust's cargo: each test is a task.
    Cargo,
    /// Go: each test is a task.
    Go,
}

impl Framework {
    /// All frameworks, in the order in which users see them.
    pub const ALL: [Self; 4] = [Self::Cargo, Self::Go, Self::Pytest, Self::Command];

    /// Returns the name that `--framework` accepts and `RunOptions.framework` contains.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Pytest => "pytest",
            Self::Cargo => "cargo",
            Self::Go => "go",
        }
    }

    /// Returns the framework with this name, or `None` for an adapter's name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|framework| framework.name() == name)
    }
}
