//! Runners that have a database or server which their suite shares. [`super::front`] chooses their tests.

use muster_frameworks::runner_protocol::KeeperMessage;

use super::super::state::{Keeper, Now};
use super::front;
use super::process::{Runner, held_by};
use super::waiting::{index_at, index_of};
use crate::limits::RUNNER_HOLD_MS_MAX;

impl Keeper {
    /// The runner waits for the answer, so it begins no test that it got before the order counted.
    pub(super) fn note_database(&mut self, slot: usize, shared: bool) {
        let (Some(runner), Some(hub)) = (&mut self.slots[slot].runner, &mut self.runners.hub) else { return };
        runner.has_database = shared;
        let is_checking = runner.isolated || !runner.catch_up.tokens.is_empty();
        if shared && !(is_checking || runner.recalled || runner.stopping) {
            (runner.recalled, runner.told_drained) = (true, false);
            hub.tell(runner.id, &KeeperMessage::Recall {});
        }
        hub.tell(runner.id, &KeeperMessage::Noted {});
    }

    /// Returns true if the runner gets its tests in the listed order. So does the last one after refusals.
    pub(super) fn keeps_order(&self, runner: &Runner) -> bool {
        let is_last = || self.suite_runners(runner.run, None).all(|other| other.id == runner.id);
        runner.has_database || (self.needs_one_runner(runner.run) && is_last())
    }

    /// Returns true if other runners may still hand tests to this one. Until then, it must not drop its tables.
    pub(super) fn expects_refusals(&self, runner: &Runner) -> bool {
        let may_refuse = |other: &Runner| other.id != runner.id && !other.is_idle();
        runner.has_database
            && (self.runners.suites.waiting_of(runner.run) > 0 || self.suite_runners(runner.run, None).any(may_refuse))
    }

    /// Returns the answer for such a runner once it has delayed its teardown for long enough.
    pub(super) fn answer_after_hold(&self, runner: &Runner, now: Now) -> Option<KeeperMessage> {
        let is_due = runner.holds_since_ms? + RUNNER_HOLD_MS_MAX <= now.monotonic_ms;
        let token = runner.current.front()?.start.token;
        (is_due && self.expects_refusals(runner)).then_some(KeeperMessage::Later { token })
    }

    /// Returns the lowest index of the suite's tests that wait, or that runners outside this slot have; 0 if it is no suite.
    pub(super) fn first_open_elsewhere(&self, run: u64, slot: usize) -> u32 {
        let Some(suite) = self.runners.suites.known.get(&run) else { return 0 };
        let held = self.suite_runners(run, Some(slot)).flat_map(held_by).map(index_of);
        held.chain(front::first(&suite.waiting).map(index_at)).min().unwrap_or(u32::MAX)
    }
}
