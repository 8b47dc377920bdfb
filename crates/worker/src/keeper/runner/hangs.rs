//! Tests of a suite that hang out of the listed order. They may wait for something that an earlier test starts, so they
//! are checked in that order.
//!
//! A test hangs if it reaches its time limit, or if its process is deadlocked. Any other test may just be slow.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::v1::{Start, StopCause};

use super::super::state::{Keeper, Now, Slot};
use super::process::Runner;
use super::waiting::run_of;
use crate::limits::DEADLOCK_MS;
use crate::system::deadlock;

/// The hangs of one run.
#[derive(Default)]
struct OfRun {
    /// The first attempt that has hung. Its check does not wait for later tests, because it decides on further checks.
    first: Option<u64>,
    /// Tokens of the attempts that have reached their time limit, and wait for a check.
    timed_out: BTreeSet<u64>,
    /// True once a check has reached its time limit too. Each further one would hold up all slots for that long.
    is_confirmed: bool,
}

/// Hangs by run.
#[derive(Default)]
pub(super) struct Hangs(BTreeMap<u64, OfRun>);

impl Hangs {
    pub(super) fn is_first(&self, start: &Start) -> bool {
        self.0.get(&run_of(start)).is_some_and(|hangs| hangs.first == Some(start.token))
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

impl Keeper {
    /// Notes that this runner was stopped for a hang. Returns true if its test must not get a result before a check.
    pub(super) fn note_hang(&mut self, runner: &Runner) -> bool {
        let Some(token) = runner.current.front().map(|current| current.start.token) else { return false };
        let is_doubtful = self.is_suite(runner.run) && self.may_lack_earlier_tests(runner);
        let hangs = self.runners.hangs.0.entry(runner.run).or_default();
        if hangs.timed_out.remove(&token) {
            hangs.is_confirmed = true;
            for token in std::mem::take(&mut hangs.timed_out) {
                self.runners.doubtful.remove(&(runner.run, token));
            }
        }
        // A deadlocked test has not reached a time limit, so it has no result without a check.
        if !is_doubtful || (hangs.is_confirmed && !runner.is_deadlocked) {
            return false;
        }
        hangs.first.get_or_insert(token);
        hangs.timed_out.extend((!runner.is_deadlocked).then_some(token));
        true
    }

    /// Stops runners that are deadlocked in a test out of the listed order. Call at intervals.
    pub(in super::super) fn stop_deadlocked(&mut self, now: Now) {
        for slot in 0..self.slots.len() {
            let is_suspect = self.slots[slot].runner.as_ref().is_some_and(|runner| {
                let is_long = runner.running().any(|test| test.started_us / 1_000 + DEADLOCK_MS <= now.monotonic_ms);
                is_long && self.is_suite(runner.run) && self.may_lack_earlier_tests(runner)
            });
            let Slot { runner: Some(runner), attempt: Some(process), .. } = &mut self.slots[slot] else { continue };
            let blocked = is_suspect.then(|| deadlock::blocked(process.pid)).flatten();
            if blocked.is_some() && blocked == runner.blocked && process.cause() == StopCause::Unspecified {
                runner.is_deadlocked = true;
                let grace_ms = runner.current.front().map_or(0, |current| current.start.grace_ms);
                process.stop(StopCause::Timeout, now.monotonic_ms, grace_ms);
            }
            runner.blocked = blocked;
        }
    }
}
