//! Requirements of tasks (`--needs`), resources of workers (`--resource`), and the arguments of `drain`, `undrain`,
//! `quarantine` and `release`.

use clap::Args;
pub(crate) use muster_frameworks::needs::Need;
use muster_proto::v1::Resource;

/// Parses `--resource NAME=AMOUNT`.
pub(crate) fn resource(text: &str) -> Result<Resource, String> {
    let (name, amount) = text.split_once('=').ok_or("write it as NAME=AMOUNT")?;
    let (name, amount) = (name.trim(), amount.trim());
    if name.is_empty() {
        return Err("write it as NAME=AMOUNT".into());
    }
    let amount = amount.parse().map_err(|_| format!("{amount:?} is no whole number; what has a value is a --label"))?;
    Ok(Resource { name: name.to_owned(), amount })
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster drain w3 --cluster ci-1:8080      then `muster workers` shows when it holds nothing any more")]
pub(crate) struct DrainArgs {
    /// Name of the worker
    #[arg(value_name = "WORKER")]
    pub(crate) worker: String,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster undrain w3 --cluster ci-1:8080")]
pub(crate) struct UndrainArgs {
    /// Name of the worker
    #[arg(value_name = "WORKER")]
    pub(crate) worker: String,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster quarantine w3 --reason 'its clock is wrong' --cluster ci-1:8080")]
pub(crate) struct QuarantineArgs {
    /// Name of the worker
    #[arg(value_name = "WORKER")]
    pub(crate) worker: String,
    /// Reason, shown in `muster workers`
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Example:
  muster release w3 --cluster ci-1:8080")]
pub(crate) struct ReleaseArgs {
    /// Also let workers without a certificate use this name again
    #[arg(long)]
    pub(crate) free_name: bool,
    /// Name of the worker
    #[arg(value_name = "WORKER")]
    pub(crate) worker: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_has_an_amount() {
        assert_eq!(resource("license=0"), Ok(Resource { name: "license".into(), amount: 0 }));
        for wrong in ["cpu", "=3", "cpu=", "cpu=-1", "gpu=a100"] {
            assert!(resource(wrong).is_err(), "{wrong}");
        }
    }
}
