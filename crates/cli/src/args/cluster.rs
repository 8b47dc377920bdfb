//! Arguments of the commands that run or manage a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand};
use muster_input::{duration, setting};
use muster_proto::v1::Resource;

use super::needs::resource;
use super::read::FreshnessArgs;
use super::value;
use crate::limits::SLOTS_MAX;
use crate::logging::{LogFormat, LogLevel};

/// Flags and variables of a coordinator. The file of `--config` may supply the missing ones, and everything else has a
/// default.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example, one voter:
  muster coordinator --node-id node-1

Example, three nodes, on each the addresses of the others:
  muster coordinator --enable-redundancy --node-id node-1 --listen 127.0.0.1:8081 \\
    --peers 127.0.0.1:8082,127.0.0.1:8083

Example, on a network:
  muster coordinator --node-id node-1 --listen 0.0.0.0:8080 --advertise ci-1.example:8080 \\
    --tls-ca ca.pem --tls-cert node-1.pem --tls-key node-1.key --tokens tokens.json

Example, all of it in a file:
  muster coordinator --config node.toml")]
pub(crate) struct CoordinatorArgs {
    /// File with these options as keys, without the leading dashes; TOML, or JSON if its name ends in .json. Flags and
    /// variables override it
    #[arg(long, value_name = "FILE", env = "MUSTER_CONFIG", hide_env_values = true,
          value_parser = value::path())]
    pub(crate) config: Option<PathBuf>,
    /// Name of this node: the same at every start, and different for each node
    #[arg(long, value_name = "NAME", env = "MUSTER_NODE_ID", hide_env_values = true,
          value_parser = setting::text)]
    pub(crate) node_id: Option<String>,
    /// Address for clients, workers and other coordinators [default: 127.0.0.1:8080]
    #[arg(long, value_name = "ADDR", env = "MUSTER_LISTEN", hide_env_values = true,
          value_parser = value::listen)]
    pub(crate) listen: Option<SocketAddr>,
    /// Address under which others reach this node [default: the address of --listen]
    #[arg(long, value_name = "HOST:PORT", env = "MUSTER_ADVERTISE", hide_env_values = true,
          value_parser = setting::text)]
    pub(crate) advertise: Option<String>,
    /// Replicate everything to the coordinators of --peers
    #[arg(long, value_name = "BOOL", env = "MUSTER_ENABLE_REDUNDANCY", hide_env_values = true, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub(crate) enable_redundancy: Option<bool>,
    /// The other coordinators, as HOST:PORT or NAME=HOST:PORT
    #[arg(long, value_name = "ADDR,ADDR", env = "MUSTER_PEERS", hide_env_values = true, value_delimiter = ',')]
    pub(crate) peers: Vec<String>,
    /// Token file, for the first administrator; other tokens can be kept by the cluster (`muster token`)
    #[arg(long, value_name = "FILE", env = "MUSTER_TOKENS", hide_env_values = true,
          value_parser = value::path())]
    pub(crate) tokens: Option<PathBuf>,
    /// Key that encrypts the stored environment of runs; the same for all coordinators
    #[arg(long, value_name = "FILE", env = "MUSTER_SECRETS_KEY", hide_env_values = true,
          value_parser = value::path())]
    pub(crate) secrets_key: Option<PathBuf>,
    /// Name of the region or data centre of this coordinator
    #[arg(long, value_name = "NAME", env = "MUSTER_SITE", hide_env_values = true, value_parser = value::site)]
    pub(crate) site: Option<String>,
    /// Site to which leadership returns whenever a coordinator there is healthy; set the same on all
    #[arg(long, value_name = "NAME", env = "MUSTER_LEADER_SITE", hide_env_values = true,
          value_parser = value::site)]
    pub(crate) leader_site: Option<String>,
    /// Further host names for the web pages and the HTTP API, such as that of a load balancer
    #[arg(long, value_name = "NAME,NAME", env = "MUSTER_ALLOW_HOST", hide_env_values = true)]
    pub(crate) allow_host: Vec<String>,
    /// Folder or s3://BUCKET/PREFIX for scheduled backups (`muster backup schedule`)
    #[arg(long, value_name = "STORE", env = "MUSTER_BACKUP_STORE", hide_env_values = true,
          value_parser = super::backup::location)]
    pub(crate) backup_store: Option<muster_backup::Location>,
    /// Check the settings, print the version, and exit; used before a restart
    #[arg(long, hide = true)]
    pub(crate) preflight: bool,
    /// Accept all users of this machine, and other machines, without TLS or authentication
    #[arg(long, value_name = "BOOL", env = "MUSTER_INSECURE", hide_env_values = true, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub(crate) insecure: Option<bool>,
    /// Interval of the leader's heartbeats, in milliseconds [default: 25]
    #[arg(long, value_name = "MS", env = "MUSTER_HEARTBEAT_INTERVAL", hide_env_values = true,
          value_parser = value::milliseconds)]
    pub(crate) heartbeat_interval: Option<u64>,
    /// Shortest election timeout, in milliseconds [default: 75]
    #[arg(long, value_name = "MS", env = "MUSTER_ELECTION_TIMEOUT_MIN", hide_env_values = true,
          value_parser = value::milliseconds)]
    pub(crate) election_timeout_min: Option<u64>,
    /// Longest election timeout, in milliseconds [default: 150]
    #[arg(long, value_name = "MS", env = "MUSTER_ELECTION_TIMEOUT_MAX", hide_env_values = true,
          value_parser = value::milliseconds)]
    pub(crate) election_timeout_max: Option<u64>,
    /// Silence after which a worker stops its tasks and other workers get them [default: 15s]
    #[arg(long, value_name = "DUR", env = "MUSTER_WORKER_TIMEOUT", hide_env_values = true,
          value_parser = duration::parse)]
    pub(crate) worker_timeout: Option<Duration>,
    /// Memory for this coordinator, such as 2GiB; new work is refused while most of it is in use [default: the control
    /// group's limit, else half of the machine's memory]
    #[arg(long, value_name = "SIZE", env = "MUSTER_MEMORY_LIMIT", hide_env_values = true,
          value_parser = value::memory)]
    pub(crate) memory_limit: Option<ByteSize>,
    /// Log level on standard error; MUSTER_LOG also takes filters [default: warn]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<LogLevel>,
    /// Format of the log [default: text]
    #[arg(long, value_name = "FORMAT")]
    pub(crate) log_format: Option<LogFormat>,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster worker --cluster 127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083
  muster worker --cluster ci-1:8080 --slots 8 --label gpu=a100
  muster worker --cluster ci-1:8080 --resource memory_mib=8000 --resource license=2")]
pub(crate) struct WorkerArgs {
    /// The same as --cluster, for workers
    #[arg(long, value_name = "ADDR,ADDR", env = "MUSTER_COORDINATOR", hide_env_values = true)]
    pub(crate) coordinator: Option<String>,
    /// Name of this worker, different for each [default: the name in its certificate, else the machine's]
    #[arg(long, value_name = "NAME", value_parser = setting::text)]
    pub(crate) name: Option<String>,
    /// User for this worker and its tasks; start as root, which reads the credentials
    #[arg(long, value_name = "NAME", value_parser = setting::text)]
    pub(crate) user: Option<String>,
    /// Work even if tasks can read the --secrets-key of a coordinator on this machine
    #[arg(long, conflicts_with = "user")]
    pub(crate) allow_shared_user: bool,
    /// Number of tasks to run at once [default: the amount of `cpu`, which is the number of processors]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(SLOTS_MAX)))]
    pub(crate) slots: Option<u32>,
    /// Label that tasks can ask for with --needs, beside the detected ones; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) label: Vec<String>,
    /// Amount that tasks can reserve with --needs. cpu, memory_mib, disk_mib and gpu are detected unless given; other
    /// names are free. Can be repeated
    #[arg(long, value_name = "NAME=AMOUNT", value_parser = resource)]
    pub(crate) resource: Vec<Resource>,
    /// On SIGTERM, let running tasks finish within this time; tasks that have not started go back at once, and those
    /// left at the end run elsewhere first. A second signal stops everything [default: stop running tasks at once]
    #[arg(long, value_name = "DUR", value_parser = duration::parse)]
    pub(crate) drain_timeout: Option<Duration>,
    /// Report that nothing of a killed worker runs any more, instead of starting a worker; used by the worker's keeper
    #[arg(long, value_name = "ERRAND", hide = true)]
    pub(crate) farewell: Option<String>,
    /// Check the settings, print the version, and exit; used before a restart
    #[arg(long, hide = true)]
    pub(crate) preflight: bool,
    /// Space for project files that are kept for later runs, such as 10GiB
    #[arg(long, value_name = "SIZE", value_parser = value::bytes, default_value_t = muster_worker::limits::WORKSPACE_CACHE_BYTES)]
    pub(crate) cache_bytes: u64,
    /// Log level on standard error; MUSTER_LOG also takes filters [default: warn]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<LogLevel>,
    /// Format of the log [default: text]
    #[arg(long, value_name = "FORMAT")]
    pub(crate) log_format: Option<LogFormat>,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster nodes --cluster 127.0.0.1:8081,127.0.0.1:8082
  muster nodes --cluster ci-1:8080 --checksum --output json")]
pub(crate) struct NodesArgs {
    /// Show a checksum of each node's state; nodes at the same applied entry must match
    #[arg(long)]
    pub(crate) checksum: bool,
    /// Add nodes removed in the last 7 days to JSON output; the table always has them
    #[arg(long)]
    pub(crate) removed: bool,
    #[command(flatten)]
    pub(crate) freshness: FreshnessArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster audit node-1
  muster audit node-1 --last 100 --output json")]
pub(crate) struct AuditArgs {
    /// Name of a coordinator whose data is on this machine
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// Number of calls to show, the newest
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub(crate) last: usize,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster gc
  muster gc --cluster ci-1:8080 --unused-for 1h")]
pub(crate) struct GcArgs {
    /// On a cluster, delete only what was not used for this time, nor since the coordinator started
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = duration::parse)]
    pub(crate) unused_for: Duration,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster admin --cluster ci-1:8080 add-node ci-4:8080
  muster admin --cluster ci-1:8080 transfer-leader node-2")]
pub(crate) struct AdminArgs {
    #[command(subcommand)]
    pub(crate) what: AdminCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Add a coordinator that was started with --peers; it votes once it has caught up
    AddNode {
        /// Its address, as HOST:PORT
        #[arg(value_name = "ADDR")]
        address: String,
    },
    /// Remove a coordinator for good; a new one with empty data can take its name
    RemoveNode {
        /// Name of the coordinator
        #[arg(value_name = "NODE")]
        node: String,
        /// Remove it even if the remaining nodes that answer are no majority; nothing can be written until enough of
        /// them are back
        #[arg(long)]
        force: bool,
    },
    /// Move leadership to another coordinator
    TransferLeader {
        /// New leader [default: the most up-to-date node]
        #[arg(value_name = "NODE")]
        node: Option<String>,
    },
    /// Write a snapshot on the leader
    Snapshot,
    /// Let the coordinators use another --secrets-key, or none
    ForgetSecretsKey,
}
