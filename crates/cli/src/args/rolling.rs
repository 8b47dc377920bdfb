//! Arguments of `muster upgrade` and `muster restart`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use muster_input::duration;

use crate::limits::ROLLING_WORKERS_MAX;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
First install the new muster on every machine, under the path of the old one.

Examples:
  muster upgrade --cluster ci-1:8080 --dry-run
  muster upgrade --cluster ci-1:8080
  muster upgrade --cluster ci-1:8080 -- ssh {host} sudo systemctl restart muster-coordinator")]
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    pub(crate) options: RollingArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster restart --rolling --cluster ci-1:8080 --only coordinators")]
pub(crate) struct RestartArgs {
    /// Restart one process after another, while runs continue
    #[arg(long, required = true)]
    rolling: bool,
    #[command(flatten)]
    pub(crate) options: RollingArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RollingArgs {
    /// Check the cluster and the installed programs, and restart nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Restart only these processes [default: coordinators, then workers]
    #[arg(long, value_name = "KIND")]
    pub(crate) only: Option<Only>,
    /// Time for a process to return, and for the cluster to become healthy
    #[arg(long, value_name = "DUR", value_parser = duration::parse, default_value = "2m")]
    pub(crate) timeout: Duration,
    /// Time to wait for the running tasks of a worker; they are never stopped
    #[arg(long, value_name = "DUR", value_parser = duration::parse, default_value = "1h")]
    pub(crate) drain_timeout: Duration,
    /// Number of workers that restart at once
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u16).range(1..=i64::from(ROLLING_WORKERS_MAX)))]
    pub(crate) workers_at_once: u16,
    /// Accept the pause of a cluster with fewer than three coordinators
    #[arg(long)]
    pub(crate) allow_downtime: bool,
    /// Command on this machine that restarts the coordinator {node} on {host}
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

/// `--only`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Only {
    Coordinators,
    Workers,
}
