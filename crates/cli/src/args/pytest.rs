//! Arguments of `run` for pytest.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use muster_frameworks::pytest::GroupBy;
use muster_input::duration;

/// Help heading of these options. Each option names it, because a heading set for all would also apply to later
/// options.
const HEADING: &str = "Options for pytest";

#[derive(Clone, Debug, Args)]
pub(crate) struct PytestArgs {
    /// Python interpreter with pytest [default: VIRTUAL_ENV, else .venv or venv in the project, else python3 in PATH]
    #[arg(long, help_heading = HEADING, value_name = "PATH", conflicts_with_all = ["cmds", "each"])]
    pub(crate) python: Option<PathBuf>,
    /// Only tests whose names match this expression, like pytest's -k
    #[arg(help_heading = HEADING, short = 'k', value_name = "EXPR", conflicts_with_all = ["cmds", "each"], allow_hyphen_values = true)]
    pub(crate) keywords: Option<String>,
    /// Only tests whose markers match this expression, like pytest's -m
    #[arg(help_heading = HEADING, short = 'm', value_name = "EXPR", conflicts_with_all = ["cmds", "each"], allow_hyphen_values = true)]
    pub(crate) marks: Option<String>,
    /// Groups of tests that run in order in the same process.
    #[arg(long, help_heading = HEADING, value_name = "WHAT", default_value = "auto", conflicts_with_all = ["cmds", "each"])]
    pub(crate) group_by: GroupByChoice,
    /// No test depends on another: divide classes, and do not check failures in pytest's order
    #[arg(long, help_heading = HEADING, conflicts_with_all = ["cmds", "each"])]
    pub(crate) independent: bool,
    /// Run the tests in one process if they take less than this in total
    ///
    /// Without an earlier run, a small suite begins in one slot. The others join as soon as it seems to take longer.
    /// With 0, all slots begin at once.
    #[arg(long, help_heading = HEADING, value_name = "DUR", value_parser = duration::parse_or_zero)]
    #[arg(env = "MUSTER_HEAD_START", default_value = "500ms")]
    pub(crate) head_start: Duration,
    /// Load the suite in each process, instead of forking processes from one that has loaded it
    #[arg(long, help_heading = HEADING, conflicts_with_all = ["cmds", "each"])]
    pub(crate) no_fork: bool,
}

/// Value of the option `--group-by`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum GroupByChoice {
    /// Tests that share a fixture of a class, file or package, or an xdist_group marker
    Auto,
    /// Every test separately
    None,
    /// The tests of a file
    File,
    /// The tests of a class; outside of classes, those of a file
    Class,
    /// Tests with the same xdist_group marker
    Mark,
}

impl From<GroupByChoice> for GroupBy {
    fn from(choice: GroupByChoice) -> Self {
        match choice {
            GroupByChoice::Auto => Self::Auto,
            GroupByChoice::None => Self::None,
            GroupByChoice::File => Self::File,
            GroupByChoice::Class => Self::Class,
            GroupByChoice::Mark => Self::Mark,
        }
    }
}
