//! Arguments of `muster doctor`.

use std::path::PathBuf;

use clap::Args;

use super::value;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Exit codes: 0 nothing failed, 1 a check failed, 3 a check could not be made.

Example:
  muster doctor --config /etc/muster/coordinator/node.toml
  muster doctor --cluster ci-1:8080,ci-2:8080,ci-3:8080 --tls-ca ca.pem")]
pub(crate) struct DoctorArgs {
    /// Configuration file of the coordinator to check [default: check for a worker]
    #[arg(long, value_name = "FILE", env = "MUSTER_CONFIG", hide_env_values = true,
          value_parser = value::path())]
    pub(crate) config: Option<PathBuf>,
}
