//! Runs a package as one task, judged by its exit code. Only packages with coverage need a runner for that.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::Instant;

use muster_frameworks::go::cover;
use muster_frameworks::runner_protocol::{Item, Outcome, Program, TestResult};

use super::coverage;
use super::flags::TestFlags;
use crate::child::Process;
use crate::limits::NOBODYS_BYTES_MAX;
use crate::process_end::{ended_with, how};
use crate::runner::Runner;
use crate::unrunnable::not_here;

/// Runs the program once, and reports its result.
pub(super) fn execute(runner: &mut Runner, program: &Program, asked: &TestFlags, item: &Item) -> io::Result<()> {
    runner.begins(item.token)?;
    runner.flush()?;
    let (output, began) = (File::options().create(true).append(true).open(&item.output)?, Instant::now());
    let end = match Process::start(program, &[], Some(item), output) {
        Ok(mut process) => process.end(runner)?,
        Err(error) => {
            let name = program.argv.first().map_or("", String::as_str);
            return runner.ended(not_here(item, format!("{name} cannot be started: {error}")));
        }
    };
    let wall_us = u64::try_from(began.elapsed().as_micros()).ok();
    let covered = coverage::add(runner, asked);
    if end.signal > 0 && runner.is_told()? {
        // The keeper has killed the process and knows the reason.
        return covered;
    }
    let (outcome, message) = match (end.code, covered) {
        (Some(0), Ok(())) => (Outcome::Passed, String::new()),
        // Without the coverage the run must not pass.
        (_, Err(error)) => (Outcome::Failed, error.to_string()),
        (Some(_), Ok(())) => (Outcome::Failed, format!("the program ended with {}", how(end))),
        (None, Ok(())) => (Outcome::Crashed, format!("the program ended with {}", how(end))),
    };
    let (output_bytes, tail) = tail_of(item)?;
    let properties = Vec::from_iter(cover::told_in(&tail).map(|told| (coverage::PROPERTY.to_owned(), told)));
    let token = item.token;
    let result = TestResult { token, outcome, message, properties, wall_us, output_bytes, ..TestResult::default() };
    runner.ended(ended_with(result, end))
}

/// Returns the size and the end of the task's output.
fn tail_of(item: &Item) -> io::Result<(u64, Vec<u8>)> {
    let (mut file, mut tail) = (File::open(&item.output)?, Vec::new());
    let (bytes, tail_max) = (file.metadata()?.len(), NOBODYS_BYTES_MAX as u64);
    file.seek(SeekFrom::Start(bytes.saturating_sub(tail_max)))?;
    file.take(tail_max).read_to_end(&mut tail)?;
    Ok((bytes, tail))
}
