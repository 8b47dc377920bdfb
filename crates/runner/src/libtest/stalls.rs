//! Limits the time of tests without a log. Their order is unknown, so the keeper cannot tell which one is running.

use std::io::{self, BufRead, BufReader, Read};
use std::time::{Duration, Instant};

use super::lost_log::begun_test;
use super::summary::has_begun;
use crate::child::{End, Process};
use crate::limits::{HARNESS_START_MAX, LINE_BYTES_MAX};
use crate::runner::Runner;

/// Waits for the end of the process. Returns `None` if it has reported no test for the time `limit`, and is still running.
/// Its output begins at `from`.
pub(super) fn wait(runner: &Runner, process: &mut Process, mut from: u64, limit: Duration) -> io::Result<Option<End>> {
    let (started, mut is_testing) = (Instant::now(), false);
    loop {
        if let Some(end) = process.try_end(runner, Some(limit))? {
            return Ok(Some(end));
        }
        let mut printed = BufReader::new(runner.printed.part(from, runner.printed.bytes()?)?);
        let (mut line, mut has_moved) = (Vec::new(), false);
        // An unfinished line is read again next time.
        while printed.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line)? == LINE_BYTES_MAX
            || line.ends_with(b"\n")
        {
            has_moved |= has_begun(&line) || begun_test(&String::from_utf8_lossy(&line)).is_some();
            from += std::mem::take(&mut line).len() as u64;
        }
        is_testing |= has_moved;
        if !has_moved && (is_testing || started.elapsed() >= HARNESS_START_MAX) {
            return Ok(None);
        }
    }
}
