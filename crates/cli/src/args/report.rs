//! Arguments of `muster report` and `muster open`.

use std::path::PathBuf;

use clap::Args;

use super::value::path;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Without a file option, Markdown goes to standard output.

Examples:
  muster report last --html report.html
  muster report k3m9 --junit junit.xml --csv tasks.csv
  muster report last >> \"$GITHUB_STEP_SUMMARY\"")]
pub(crate) struct WriteReportArgs {
    /// Run id, a unique prefix of it, or `last`
    #[arg(value_name = "RUN", default_value = "last")]
    pub(crate) run: String,
    /// Write the run's web page as one file that needs no server
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) html: Option<PathBuf>,
    /// Write a summary for a pull request
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) markdown: Option<PathBuf>,
    /// Write JUnit XML
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) junit: Option<PathBuf>,
    /// Write the run, its tasks and its causes as one JSON object
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) json: Option<PathBuf>,
    /// Write one row for each task
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) csv: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
With --cluster, prints a link and ends. With a token, the link signs you in once.
Without --cluster, serves this project's runs to you alone until Ctrl-C.

Examples:
  muster open
  muster open last")]
pub(crate) struct OpenArgs {
    /// Run id, a unique prefix of it, or `last` [default: the overview]
    #[arg(value_name = "RUN")]
    pub(crate) run: Option<String>,
    /// Port on 127.0.0.1, without --cluster [default: a free one]
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Only print the link
    #[arg(long)]
    pub(crate) no_browser: bool,
}
