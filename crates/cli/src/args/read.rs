//! Arguments of `cancel` and of the commands that only read.

use std::path::PathBuf;

use clap::Args;
use muster_proto::v1::{TaskResult, TaskState};

use crate::report::json_words;

/// Required freshness of an answer.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FreshnessArgs {
    /// Accept a possibly old answer from any coordinator; no leader needed, its log position is shown
    #[arg(long)]
    pub(crate) stale: bool,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster cancel k3m9            kills what runs
  muster cancel last --finish   lets what runs end by itself")]
pub(crate) struct CancelArgs {
    /// Run id, a unique prefix of it, or `last`
    #[arg(value_name = "RUN")]
    pub(crate) run: String,
    /// Let running tasks finish
    #[arg(long)]
    pub(crate) finish: bool,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster runs
  muster runs --live --output json")]
pub(crate) struct RunsArgs {
    /// Only unfinished runs
    #[arg(long)]
    pub(crate) live: bool,
    /// Maximum number of runs to show.
    #[arg(long, value_name = "N", default_value = "20", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster tasks last
  muster tasks k3m9 --result failed --result crashed
  muster tasks k3m9 --state pending --output json
  muster tasks --state running --worker w3      of all runs that go on")]
pub(crate) struct TasksArgs {
    /// Run id, a unique prefix of it, or `last` [default: all unfinished runs]
    #[arg(value_name = "RUN")]
    pub(crate) run: Option<String>,
    /// Only tasks with this result; can be repeated
    #[arg(long, value_name = "RESULT", value_parser = json_words::parse_result)]
    pub(crate) result: Vec<TaskResult>,
    /// Only tasks in this state: pending, leased (or running), suspect, ended
    #[arg(long, visible_alias = "status", value_name = "STATE", value_parser = json_words::parse_state)]
    pub(crate) state: Option<TaskState>,
    /// Only tasks that failed with this cause
    #[arg(long, value_name = "ID")]
    pub(crate) cause: Option<String>,
    /// Only tasks whose names contain this text
    #[arg(long, value_name = "TEXT")]
    pub(crate) name: Option<String>,
    /// Only tasks that this worker runs or has run; with --state leased, only those that it holds now
    #[arg(long, value_name = "WORKER")]
    pub(crate) worker: Option<String>,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster logs last              outputs of what did not pass
  muster logs k3m9 17           output of task 17
  muster logs k3m9 'make test' --follow
  muster logs k3m9 17 --attempt 1 --raw > output.txt")]
pub(crate) struct LogsArgs {
    /// Run id, a unique prefix of it, or `last`
    #[arg(value_name = "RUN")]
    pub(crate) run: String,
    /// Number or name of the task, or a unique part of its name
    #[arg(value_name = "TASK")]
    pub(crate) task: Option<String>,
    /// Attempt number, from 1 [default: the newest]
    #[arg(long, value_name = "N", requires = "task", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) attempt: Option<u32>,
    /// Keep printing while the attempt runs
    #[arg(long, requires = "task")]
    pub(crate) follow: bool,
    /// Print the exact bytes; otherwise terminal control characters are escaped
    #[arg(long, requires = "task")]
    pub(crate) raw: bool,
}

#[derive(Clone, Debug, Args)]
#[command(
    override_usage = "muster why [OPTIONS] [RUN] <TASK>",
    after_help = "\
Example:
  muster why 17                 task 17 of the newest run
  muster why k3m9 'make test'"
)]
pub(crate) struct WhyArgs {
    /// Run id, a unique prefix of it, or `last` [default: last]
    #[arg(value_name = "RUN")]
    pub(crate) first: String,
    /// Number or name of the task, or a unique part of its name
    #[arg(value_name = "TASK")]
    pub(crate) second: Option<String>,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

impl WhyArgs {
    /// Returns the run and the task.
    pub(crate) fn run_and_task(&self) -> (&str, &str) {
        match &self.second {
            Some(task) => (&self.first, task),
            None => ("last", &self.first),
        }
    }
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster workers --output json")]
pub(crate) struct WorkersArgs {
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster status")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster completions bash > ~/.local/share/bash-completion/completions/muster")]
pub(crate) struct CompletionsArgs {
    /// Shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster man ~/.local/share/man/man1")]
pub(crate) struct ManArgs {
    /// Existing directory
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}
