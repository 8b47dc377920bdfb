//! Limits the time of tests without a log. Their order is unknown, so the keeper cannot tell which one is running.

use std::io::{self, BufRead, BufReader, Read};
use std::time::{Duration, Instant};

use muster_frameworks::runner_protocol::Item;

use super::lost_log::begun_test;
use super::summary::has_begun;
use crate::child::{End, Process};
use crate::company::is_companion;
use crate::limits::{HARNESS_START_MAX, LINE_BYTES_MAX};
use crate::runner::Runner;

/// Number of times that the output is read within one time limit.
const LOOKS_PER_LIMIT: u32 = 4;

/// Returns the longest time limit of these tests; `None` if one of them has no limit.
pub(super) fn limit_of<'a>(tests: impl Iterator<Item = &'a Item>) -> Option<Duration> {
    let mut limits_ms = tests.filter(|item| !is_companion(item.token)).map(|item| item.timeout_ms);
    let longest_ms = limits_ms.try_fold(0, |longest, ms| (ms > 0).then(|| ms.max(longest)))?;
    (longest_ms > 0).then(|| Duration::from_millis(longest_ms))
}

/// Waits for the end of the process. Returns `None` if it has reported no test for the time `limit`, and is still running.
/// Its output begins at `from`.
pub(super) fn wait(
    runner: &mut Runner,
    process: &mut Process,
    mut from: u64,
    limit: Duration,
) -> io::Result<Option<End>> {
    let mut until = Instant::now() + limit.max(HARNESS_START_MAX);
    loop {
        if let Some(end) = process.try_end(runner, Some(limit / LOOKS_PER_LIMIT))? {
            return Ok(Some(end));
        }
        let mut printed = BufReader::new(runner.printed.part(from, runner.printed.bytes()?)?);
        let mut line = Vec::new();
        // An unfinished line is read again next time.
        while printed.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line)? == LINE_BYTES_MAX
            || line.ends_with(b"\n")
        {
            if has_begun(&line) || begun_test(&String::from_utf8_lossy(&line)).is_some() {
                until = Instant::now() + limit;
            }
            from += std::mem::take(&mut line).len() as u64;
        }
        if Instant::now() >= until {
            return Ok(None);
        }
        runner.renew_time_of_check()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_test_gets_less_than_its_own_limit() {
        let of =
            |limits_ms: [u64; 2]| limit_of(limits_ms.map(|timeout_ms| Item { timeout_ms, ..Item::default() }).iter());
        assert_eq!([[5, 9], [5, 0]].map(of), [Some(Duration::from_millis(9)), None]);
    }
}
