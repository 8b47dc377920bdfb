//! Tests of a divided suite that hang. They may wait for something that an earlier test starts, or that another slot
//! has. So they are checked alone, in the listed order.
//!
//! A test hangs if it reaches its time limit, or if it is [stuck](super::stuck). Any other test may just be slow.

use std::collections::{BTreeMap, BTreeSet};

use muster_frameworks::runner_protocol::Ordered;
use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::process::{Runner, Sign};
use super::waiting::run_of;
use crate::limits::STUCK_TESTS_MAX;

/// The hangs of one run.
#[derive(Default)]
struct OfRun {
    /// The first attempt with a time limit that has hung. Its check decides on further ones, so it is not left to the end.
    first: Option<u64>,
    /// Tokens of the attempts with a time limit that wait for a check.
    limited: BTreeSet<u64>,
    /// True once a check has reached its time limit. Each further one would hold up all slots for that long.
    is_confirmed: bool,
    /// Number of tests without a time limit that were stuck.
    stuck: u32,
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
    /// Returns true if the runner's test would get a check if it were stuck.
    pub(super) fn checks_stuck(&self, runner: &Runner) -> bool {
        let is_confirmed = self.runners.hangs.0.get(&runner.run).is_some_and(|hangs| hangs.is_confirmed);
        let has_limit = runner.current.front().is_some_and(|test| test.start.timeout_ms > 0);
        self.may_hang_by_division(runner) && !(is_confirmed && has_limit)
    }

    fn may_hang_by_division(&self, runner: &Runner) -> bool {
        let is_divided = self.is_suite(runner.run) && !self.is_whole(runner.run);
        is_divided && runner.has_unchecked_test() && (runner.had_company || runner.catch_up.seen != Ordered::Suite)
    }

    /// Notes that this runner was stopped for a hang. Returns true if its test must not get a result before a check.
    pub(super) fn note_hang(&mut self, runner: &Runner) -> bool {
        let Some(start) = runner.current.front().map(|test| &test.start) else { return false };
        let may_be_divided = self.may_hang_by_division(runner);
        // On a cluster, each worker would be held up by a true timeout once more.
        let checks_order = self.checks_order(runner.run) && !self.has_other_workers(runner.run);
        let hangs = self.runners.hangs.0.entry(runner.run).or_default();
        if hangs.limited.remove(&start.token) {
            hangs.is_confirmed = true;
            for token in std::mem::take(&mut hangs.limited) {
                self.runners.doubtful.remove(&(runner.run, token));
            }
        }
        // A stuck test has not reached a time limit, so it has no result without a check.
        if !(may_be_divided && (runner.stuck.sign.is_some() || (checks_order && !hangs.is_confirmed))) {
            return false;
        }
        if start.timeout_ms > 0 {
            hangs.first.get_or_insert(start.token);
            hangs.limited.insert(start.token);
        } else if let Some(sign) = runner.stuck.sign {
            hangs.stuck += 1;
            let count = hangs.stuck;
            self.divide_less(runner, start, sign, count);
        }
        true
    }

    /// Each new runner would probably get stuck too. This costs nothing if the tests truly hang: the run then never ends.
    fn divide_less(&mut self, runner: &Runner, stuck: &Start, sign: Sign, count: u32) {
        let run = runner.run;
        if count == STUCK_TESTS_MAX {
            self.runners.suites.limit_to_one_runner(run);
            if let Some(template) = self.runners.templates.get_mut(&runner.run_id) {
                template.stuck = Some(format!("{} {}", stuck.item.escape_debug(), sign.words()));
            }
        }
        if count >= STUCK_TESTS_MAX && self.rivals(run) == 0 {
            // No runner is left that has what the tests need, so they follow the earlier ones in the check.
            for mut start in self.runners.suites.take_run(run) {
                self.check_death(&mut start);
                self.queue.push_back(start);
            }
        }
    }
}
