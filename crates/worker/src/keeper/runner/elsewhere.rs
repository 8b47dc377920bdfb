//! Tests that need something that can exist only once on a machine, such as a port, while another runner has it.
//!
//! Their runner ends and is not replaced. So each refusal leaves fewer runners, and the last one's result counts.

use std::io;

use muster_frameworks::runner_protocol::TestResult;
use muster_proto::v1::{KeeperStarted, Start, keeper_event};

use super::super::state::{Keeper, Now, Slot};
use super::waiting::run_of;

impl Keeper {
    pub(super) fn needs_one_runner(&self, run: u64) -> bool {
        self.runners.suites.known.get(&run).is_some_and(|suite| suite.one_runner)
    }

    /// Returns the number of runners that may hold the port, including those that are ending.
    /// Runners with special needs do not count, because they stay for later tests.
    pub(super) fn rivals(&self, run: u64) -> usize {
        let is_rival = |slot: &&Slot| {
            let runner = slot.runner.as_ref().filter(|runner| runner.run == run);
            runner.is_some_and(|runner| runner.isolated || self.is_ordinary(run, slot.held.needs()))
        };
        self.slots.iter().filter(is_rival).count()
    }

    /// Returns true if the runner that gets this test may refuse it.
    pub(super) fn can_go_elsewhere(&self, start: &Start) -> bool {
        let run = run_of(start);
        let is_last = self.needs_one_runner(run) && self.is_of_suite(start) && self.rivals(run) <= 1;
        let is_alone = self.slots.len() == 1 || self.is_whole(run) || self.shares_check(start) == Some(true);
        self.is_suite(run) && !is_last && !is_alone
    }

    /// Lets a test that needs a process of its own wait until all other runners have ended.
    pub(super) fn run_alone(&mut self, run: u64, token: u64) {
        let check = self.runners.doubtful.entry((run, token)).or_default();
        (check.shared, check.needs_process) = (true, true);
    }

    /// Handles a refusal.
    pub(super) fn belongs_elsewhere(&mut self, slot: usize, now: Now, result: &TestResult) -> io::Result<()> {
        let current = self.slots[slot].runner.as_mut().and_then(|runner| runner.take_current(result.token));
        let Some(current) = current else {
            let what = format!("a refusal of test {}, which is not in flight", result.token);
            self.runner_is_confused(slot, now, &what);
            return Ok(());
        };
        let is_interrupted = self.slots[slot].runner.as_ref().is_some_and(|runner| self.may_be_interrupted(runner));
        if !is_interrupted {
            self.runners.suites.limit_to_one_runner(run_of(&current.start));
        }
        self.session_ended(slot, now)?;
        self.stop_runner(slot, now);
        // Only the coordinator knows whether the run goes on.
        if current.revoked || is_interrupted {
            self.runners.revoked.insert(result.token);
        }
        let postponed = KeeperStarted { token: result.token, postponed: true, ..KeeperStarted::default() };
        self.link.push(keeper_event::Kind::Started(postponed))?;
        let isolate = !self.is_of_suite(&current.start);
        self.wait_again(vec![Start { isolate, ..current.start }])
    }
}
