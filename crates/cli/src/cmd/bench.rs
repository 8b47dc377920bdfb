//! `muster bench`: runs a benchmark. The exit code is 1 if a figure is beyond its limit.

use muster_bench::{BenchArgs, measure};

use crate::exit_code::{CommandResult, Failure};
use crate::report::file::ReportFile;

pub(crate) async fn main(args: &BenchArgs, json: bool) -> CommandResult {
    let unwritable =
        |error| format!("cannot write --html {}: {error}", args.html.clone().unwrap_or_default().display());
    let html = args.html.as_ref().map(|path| ReportFile::create(path, "bench")).transpose();
    let html = html.map_err(|error| Failure::usage(unwritable(error)))?;
    let report = measure(args).await.map_err(|error| Failure::incomplete(format!("not measured: {error:#}")))?;
    report.print(json).map_err(|error| Failure::incomplete(format!("cannot print the figures: {error:#}")))?;
    if let Some(file) = html {
        let written = file.finish(|out| out.write_all(muster_report::page::with_data(&report)?.as_bytes()));
        written.map_err(|error| Failure::incomplete(unwritable(error)))?;
    }
    Ok(u8::from(!report.kept()))
}
