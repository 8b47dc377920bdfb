//! Tests of a suite that crashed out of the listed order. They may need an earlier test, as a widget of Qt needs its
//! application. So they are checked in that order.
//!
//! The first crashes of a run are reported, so that a rare one is never hidden. Their retry is their check.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use muster_frameworks::runner_protocol::Ordered;
use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::process::Runner;
use super::waiting::run_of;
use crate::limits::{CRASHED_CHECKS_MAX, CRASHES_REPORTED_MAX};

/// The crashes of one run.
#[derive(Default)]
struct OfRun {
    /// Tests whose crash was reported, and whether their retry is still to come.
    reported: BTreeMap<String, bool>,
    /// Tokens of the attempts that are checks.
    checks: BTreeSet<u64>,
    /// Number of checks that have crashed too.
    confirmed: u32,
}

/// Crashes by run.
#[derive(Default)]
pub(super) struct Crashes(BTreeMap<u64, OfRun>);

impl Crashes {
    pub(super) fn is_reported(&self, start: &Start) -> bool {
        self.0.get(&run_of(start)).is_some_and(|crashes| crashes.reported.contains_key(&start.item))
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

impl Keeper {
    /// Notes that this runner of a suite has crashed. Returns true if its test must not get a result before a check.
    pub(super) fn note_crash(&mut self, runner: &Runner) -> bool {
        let Some(current) = runner.current.front().filter(|current| !current.revoked) else { return false };
        let start = &current.start;
        let is_doubtful = runner.catch_up.seen != Ordered::Suite && !start.isolate && self.checks_order(runner.run);
        let crashes = self.runners.crashes.0.entry(runner.run).or_default();
        crashes.confirmed += u32::from(crashes.checks.remove(&start.token));
        if crashes.confirmed >= CRASHED_CHECKS_MAX {
            for token in std::mem::take(&mut crashes.checks) {
                self.runners.doubtful.remove(&(runner.run, token));
            }
            return false;
        }
        if is_doubtful && crashes.reported.len() < CRASHES_REPORTED_MAX {
            crashes.reported.insert(start.item.clone(), true);
            return false;
        }
        is_doubtful
    }

    /// Queues a crashed attempt for its check. That uses no retry, of which a run has few.
    pub(super) fn doubt_crash(&mut self, start: Start) -> io::Result<()> {
        self.note_check_of_crash(&start);
        self.doubt_death(start)
    }

    /// Makes an attempt a check, if it is the retry of a reported crash. Another worker may have reported it.
    pub(in super::super) fn check_retry_of_crash(&mut self, start: &mut Start) {
        let run = run_of(start);
        if start.has_crashed && self.has_other_workers(run) && self.checks_order(run) {
            self.runners.crashes.0.entry(run).or_default().reported.entry(start.item.clone()).or_insert(true);
        }
        let Some(crashes) = self.runners.crashes.0.get_mut(&run) else { return };
        if crashes.reported.get_mut(&start.item).is_some_and(std::mem::take) && crashes.confirmed < CRASHED_CHECKS_MAX {
            self.note_check_of_crash(start);
            self.check_death(start);
        }
    }

    fn note_check_of_crash(&mut self, start: &Start) {
        self.runners.crashes.0.entry(run_of(start)).or_default().checks.insert(start.token);
    }
}
