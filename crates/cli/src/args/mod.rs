//! Definition of the command line and its help. The modules in `cmd` execute the commands.

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod doctor;
pub(crate) mod identity;
pub(crate) mod local_cluster;
#[cfg(test)]
mod manual;
pub(crate) mod monitor;
pub(crate) mod needs;
pub(crate) mod pytest;
pub(crate) mod read;
#[cfg(test)]
mod reference;
pub(crate) mod report;
pub(crate) mod rolling;
pub(crate) mod run;
pub(crate) mod tenants;
pub(crate) mod value;
pub(crate) mod workspace;

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue};
use clap::{Args, Parser, Subcommand, ValueEnum};
use muster_input::{masked, setting};

use crate::exit_code::Failure;
use crate::style::ColorChoice;

pub(crate) use read::{
    CancelArgs, CompletionsArgs, LogsArgs, ManArgs, RunsArgs, StatusArgs, TasksArgs, WhyArgs, WorkersArgs,
};
pub(crate) use run::{AttachArgs, RerunArgs, RunArgs};

const EXIT_CODES: &str = "\
Exit codes of run, attach and rerun:
    0  passed                        5  the tasks could not be listed
    1  failed                        6  no coordinator (data directory, storage)
    2  usage; pytest load errors     7  flaky, with --flaky fail
    3  incomplete                  124  the deadline of the run passed
    4  nothing selected            130  interrupted or cancelled

Examples:
  muster run                               the tests of this project
  muster run --cmds jobs.txt               one command per line, each a task
  muster run --each 'tests/*.sh' -- sh {}  one command for each file
  muster attach last                       resume a run whose terminal is gone";

/// Run test suites, and report exactly one result for every test, whatever fails on the way
#[derive(Debug, Parser)]
#[command(name = "muster", version, disable_help_subcommand = true, after_help = EXIT_CODES, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Reads the command line. If it asks for help or is invalid, prints a message and ends the process.
    ///
    /// # Errors
    /// Returns an error if the command line is invalid and contains a key or a token. The parser's own message would
    /// show it.
    pub(crate) fn from_command_line() -> Result<Self, Failure> {
        let mut words: Vec<OsString> = std::env::args_os().collect();
        let error = loop {
            match Self::try_parse_from(&words) {
                Ok(cli) => return Ok(cli),
                Err(error) if trim_refused_value(&error, &mut words) => {}
                Err(error) => break error,
            }
        };
        if !error.use_stderr() {
            error.exit();
        }
        let message = error.to_string();
        match masked(&message) {
            _ if words.iter().any(|word| setting::is_secret(word.as_bytes())) => Err(Failure::usage(setting::SECRET)),
            hidden if hidden != message => Err(Failure::usage(hidden.trim_start_matches("error: ").trim_end())),
            _ => error.exit(),
        }
    }
}

/// Removes white space around a value that the parser refused, as `--slots "$(cat count)"` can leave it. Returns true
/// if there was any.
fn trim_refused_value(error: &clap::Error, words: &mut [OsString]) -> bool {
    let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue) else { return false };
    if value.trim() == value {
        return false;
    }
    for word in words {
        let option = word.to_str().and_then(|word| word.strip_suffix(value.as_str()));
        if let Some(option) =
            option.filter(|option| option.is_empty() || option.starts_with("--") && option.ends_with('='))
        {
            *word = format!("{option}{}", value.trim()).into();
            return true;
        }
    }
    false
}

/// Options that every command accepts.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options of every command")]
pub(crate) struct Global {
    /// Directory for stored runs [default: one per project, in ~/.local/state/muster]
    #[arg(long, global = true, value_name = "DIR", env = "MUSTER_DATA_DIR", hide_env_values = true,
          value_parser = value::path())]
    pub(crate) data_dir: Option<PathBuf>,
    /// Coordinator addresses (HOST:PORT); one is enough [default: run on this machine]
    #[arg(long, global = true, value_name = "ADDR,ADDR", env = "MUSTER_CLUSTER", hide_env_values = true)]
    pub(crate) cluster: Option<String>,
    #[command(flatten)]
    pub(crate) access: identity::AccessArgs,
    /// Output format
    #[arg(long, global = true, value_name = "FORM", default_value = "human")]
    pub(crate) output: OutputForm,
    /// When to use colours
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: ColorChoice,
}

/// `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputForm {
    /// Text for people
    Human,
    /// JSON, one object per line, each with `v` and `type`
    Json,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the tests of a project, a file of commands, or a command for each file
    Run(Box<RunArgs>),
    /// Follow a run, and resume it if its host process is gone
    Attach(AttachArgs),
    /// Run the tasks of an earlier run again
    Rerun(RerunArgs),
    /// Cancel a run
    Cancel(CancelArgs),
    /// List runs, newest first
    Runs(RunsArgs),
    /// List the tasks of a run
    Tasks(TasksArgs),
    /// Print the output of tasks
    Logs(LogsArgs),
    /// Explain the state of a task
    Why(WhyArgs),
    /// Write a run as HTML, Markdown, JUnit, JSON or CSV
    Report(report::WriteReportArgs),
    /// Show runs, workers and the cluster in a browser
    Open(report::OpenArgs),
    /// List the workers
    Workers(WorkersArgs),
    /// Stop giving new tasks to a worker; running tasks finish
    Drain(needs::DrainArgs),
    /// Let a drained worker take tasks again
    Undrain(needs::UndrainArgs),
    /// Mark a worker as untrusted: no new tasks until `muster release`
    Quarantine(needs::QuarantineArgs),
    /// End a worker's quarantine, or close its open circuit
    Release(needs::ReleaseArgs),
    /// List tenants, or set a tenant's share of the workers
    Tenants(tenants::TenantsArgs),
    /// Show the state of the coordinator
    Status(StatusArgs),
    /// Run a coordinator, alone or in a cluster
    Coordinator(cluster::CoordinatorArgs),
    /// Run a worker of a cluster
    Worker(cluster::WorkerArgs),
    /// List the coordinators of a cluster
    Nodes(cluster::NodesArgs),
    /// Add, remove or replace coordinators while the cluster works
    Admin(cluster::AdminArgs),
    /// Check that this machine is fit for a coordinator or a worker
    Doctor(doctor::DoctorArgs),
    /// Create, schedule, verify and restore backups
    Backup(backup::BackupArgs),
    /// Switch coordinators and workers to a newly installed muster, while runs continue
    Upgrade(rolling::UpgradeArgs),
    /// Restart coordinators and workers, while runs continue
    Restart(rolling::RestartArgs),
    /// Watch the health of a cluster
    Monitor(monitor::MonitorArgs),
    /// Diagnose a cluster, and repair it
    Recover(monitor::RecoverArgs),
    /// Make certificates for coordinators, workers and clients
    Certs(identity::CertsArgs),
    /// Create, list and revoke access tokens
    Token(identity::TokenArgs),
    /// Show who changed what through a coordinator, and which calls were refused
    Audit(cluster::AuditArgs),
    /// Delete archives and other stored files that are no longer needed
    Gc(cluster::GcArgs),
    /// Run a cluster of real processes on this machine
    Cluster(local_cluster::ClusterArgs),
    /// Measure muster on this machine
    Bench(muster_bench::BenchArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Write man pages into a directory
    Man(ManArgs),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn help_of_every_command_has_example() {
        for mut command in Cli::command().get_subcommands().cloned() {
            let help = command.render_help().to_string();
            assert!(help.contains("Example"), "{}: {help}", command.get_name());
        }
    }

    #[test]
    fn help_texts_are_as_expected() {
        let mut text = String::new();
        let mut all = Cli::command().term_width(100);
        all.build();
        text.push_str(&all.render_help().to_string());
        for command in all.get_subcommands_mut() {
            let help = command.render_help();
            text.push_str(&format!("\n==== {}\n{help}", command.get_name()));
        }
        insta::assert_snapshot!(text);
    }
}
