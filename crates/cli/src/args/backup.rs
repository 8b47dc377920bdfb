//! Arguments of `muster backup`.

use std::path::Path;
use std::time::Duration;

use clap::{Args, Subcommand};
use muster_backup::Location;
use muster_input::{duration, setting};
use muster_proto::limits::BACKUP_KEEP_MAX;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
A store is a folder or s3://BUCKET/PREFIX. S3 needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY.

Examples:
  muster backup create /mnt/backups --cluster ci-1:8080
  muster backup schedule --every 6h --keep 28 --cluster ci-1:8080
  muster backup restore /mnt/backups --data-dir data --node-id node-1 --advertise ci-1:8080")]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    pub(crate) what: BackupCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up a working cluster, or the --data-dir of a stopped coordinator
    Create(CreateArgs),
    /// List the backups in a store, newest first
    List {
        /// Folder or s3://BUCKET/PREFIX
        #[arg(value_parser = location)]
        store: Location,
    },
    /// Check a backup, and restore its state in a temporary directory
    Verify {
        /// A backup, or a store for its newest backup
        #[arg(value_parser = location)]
        backup: Location,
    },
    /// Fill an empty --data-dir for the first coordinator of a new cluster
    Restore(RestoreArgs),
    /// Show or set the schedule of backups to the coordinators' --backup-store
    Schedule(ScheduleArgs),
}

#[derive(Clone, Debug, Args)]
pub(crate) struct CreateArgs {
    /// Folder on this machine, or s3://BUCKET/PREFIX
    #[arg(value_parser = location)]
    pub(crate) store: Location,
    /// Number of this cluster's manual backups to keep [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(BACKUP_KEEP_MAX)))]
    pub(crate) keep: Option<u32>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RestoreArgs {
    /// A backup, or a store for its newest backup
    #[arg(value_parser = location)]
    pub(crate) backup: Location,
    /// Name of the coordinator that will use the data
    #[arg(long, value_name = "NAME", value_parser = setting::text)]
    pub(crate) node_id: String,
    /// Address under which other coordinators will reach it
    #[arg(long, value_name = "HOST:PORT", value_parser = setting::text)]
    pub(crate) advertise: String,
    /// Cancel unfinished runs instead of resuming them
    #[arg(long)]
    pub(crate) cancel_runs: bool,
    /// Revoke all tokens in the backup
    #[arg(long)]
    pub(crate) revoke_tokens: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Time between backups; the command waits for the first one
    #[arg(long, value_name = "DUR", value_parser = duration::parse, requires = "keep")]
    pub(crate) every: Option<Duration>,
    /// Number of scheduled backups to keep
    #[arg(long, value_name = "N", requires = "every",
          value_parser = clap::value_parser!(u32).range(1..=i64::from(BACKUP_KEEP_MAX)))]
    pub(crate) keep: Option<u32>,
    /// Remove the schedule; existing backups stay
    #[arg(long, conflicts_with_all = ["every", "keep"])]
    pub(crate) off: bool,
}

pub(crate) fn location(text: &str) -> Result<Location, String> {
    Location::parse(text, Path::new(""))
}
