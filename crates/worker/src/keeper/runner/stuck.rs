//! Stops tests of a divided suite that show a sign of a hang, so that they get their check without a time limit.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use muster_proto::v1::StopCause;

use super::super::state::{Keeper, Now, Slot};
use super::ends::with_suffix;
use super::process::{Runner, Sign};
use crate::limits::{DEADLOCK_MS, FAILED_SERVER_MS, IN_USE_BYTES_MAX, PORT_IN_USE_MS, WATCH_MS};
use crate::system::deadlock;
use crate::system::failed_child::new_children;

/// The keeper hears of the start of a test a moment after it.
const START_DELAY_MS: u64 = 100;

impl Sign {
    /// Returns the end of a sentence about the test.
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Deadlock => "was deadlocked",
            Self::FailedServer => "waited for a server that had failed",
        }
    }
}

impl Keeper {
    /// Call at intervals of [`WATCH_MS`].
    pub(in super::super) fn stop_stuck(&mut self, now: Now) {
        for slot in 0..self.slots.len() {
            let may_stop = self.slots[slot].runner.as_ref().is_some_and(|runner| self.checks_stuck(runner));
            let Slot { runner: Some(runner), attempt: Some(process), .. } = &mut self.slots[slot] else { continue };
            if may_stop && process.cause() == StopCause::Unspecified {
                runner.stuck.sign = look_at(runner, process.pid, now);
                if let (Some(_), Some(test)) = (runner.stuck.sign, runner.current.front()) {
                    process.stop(StopCause::Timeout, now.monotonic_ms, test.start.grace_ms);
                }
            }
        }
    }
}

fn look_at(runner: &mut Runner, pid: i32, now: Now) -> Option<Sign> {
    // A teardown that waits for the keeper's answer does not hang.
    let test = runner.current.front().filter(|_| runner.holds_since_ms.is_none() || !runner.fed.is_empty())?;
    let ran_ms = now.monotonic_ms.saturating_sub(test.started_us / 1_000);
    let blocked = (ran_ms >= DEADLOCK_MS).then(|| deadlock::blocked(pid)).flatten();
    if blocked.is_some() && blocked == runner.stuck.blocked {
        return Some(Sign::Deadlock);
    }
    let may_fail = ran_ms >= WATCH_MS && runner.had_company;
    let patience_ms = may_fail.then(|| patience_for_failed_server_ms(runner, pid, ran_ms, now)).flatten();
    let known = runner.stuck.failed_server.filter(|(token, _)| *token == test.start.token);
    let (token, since_ms) = known.unwrap_or((test.start.token, now.monotonic_ms));
    (runner.stuck.blocked, runner.stuck.failed_server) = (blocked, patience_ms.map(|_| (token, since_ms)));
    (since_ms + patience_ms? <= now.monotonic_ms).then_some(Sign::FailedServer)
}

/// Returns how long the test may go on; `None` if no server of it seems to have failed.
fn patience_for_failed_server_ms(runner: &Runner, pid: i32, ran_ms: u64, now: Now) -> Option<u64> {
    // Without capture files there is no such sign.
    let is_in_use =
        [".err", ".out"].iter().any(|end| says_in_use(&with_suffix(&runner.stdio_path, end)).unwrap_or(false));
    let children = new_children(pid, now.boottime_ms.saturating_sub(ran_ms + START_DELAY_MS));
    // Each sign alone is common in healthy tests. A server that was a thread, or was reaped, shows no failure.
    match [!children.any_running, children.any_failed, is_in_use].into_iter().filter(|sign| *sign).count() {
        3 => Some(PORT_IN_USE_MS),
        2 => Some(FAILED_SERVER_MS),
        _ => None,
    }
}

fn says_in_use(output: &Path) -> io::Result<bool> {
    let (mut file, mut end) = (File::open(output)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(IN_USE_BYTES_MAX)))?;
    file.take(IN_USE_BYTES_MAX).read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).to_lowercase().contains("address already in use"))
}
