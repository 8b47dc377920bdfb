//! Request to build and list Go packages, and its errors.

use std::io::{self};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use crate::go::arguments::Arguments;
use crate::go::stop::Stop;

/// Variable for the directory in which programs are kept.
pub(super) const KEEP_VARIABLE: &str = "MUSTER_CAPTURE_KEEP";

/// Request for a list of tests.
#[derive(Debug)]
pub struct Request<'a> {
    /// Directory in which the command was started.
    pub cwd: &'a Path,
    /// Root of the module or workspace.
    pub base: &'a Path,
    /// Directory for the programs, which exist as long as it does. Those of earlier runs are beside it.
    pub dir: &'a Path,
    /// Path of this program, and the argument that makes it run [`super::capture::program_main`].
    pub capture: (&'a Path, &'a str),
    /// Packages and flags.
    pub arguments: &'a Arguments,
    /// True if each test runs in a process of its own.
    pub isolate: bool,
    /// True if the packages must be listed in Go's order.
    pub is_serial: bool,
    /// True if an earlier run continues and keeps its results.
    pub goes_on: bool,
    /// Stops Go early.
    pub stop: &'a Stop,
}

/// Reason why the tests could not be listed.
#[derive(Debug, thiserror::Error)]
pub enum GoError {
    /// Go cannot be started.
    #[error("cannot start go: {0}; is it installed, and in PATH?")]
    Start(io::Error),
    /// The build failed. Go has already printed the reason.
    #[error("go test could not build or vet the tests ({0}): see its output above")]
    Build(ExitStatus),
    /// The path of muster cannot be passed to Go.
    #[error("cannot pass {0} to go test -exec: it is not UTF-8, or has both kinds of quotes")]
    Quotes(PathBuf),
    /// Files could not be written or read.
    #[error("cannot record what go test does in {}: {source}", .path.display())]
    Io {
        /// Path that could not be written or read.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
}
