//! `muster bench`: runs a benchmark. The exit code is 1 if a figure is beyond its limit.

use muster_bench::{BenchArgs, measure};

use crate::exit_code::{CommandResult, Failure};

pub(crate) async fn main(args: &BenchArgs, json: bool) -> CommandResult {
    let kept = measure(args, json).await.map_err(|error| Failure::incomplete(format!("not measured: {error:#}")))?;
    Ok(u8::from(!kept))
}
