//! Runners that have a database or server which their suite shares. [`super::front`] chooses their tests.

use muster_frameworks::runner_protocol::KeeperMessage;

use super::super::state::{Keeper, Now};
use super::front;
use super::process::{Runner, held_by};
use super::waiting::{begin_at, index_at, index_of, place_of};
use crate::limits::RUNNER_HOLD_MS_MAX;

impl Keeper {
    /// The runner waits for the answer, so it begins no test that it got before the order counted.
    pub(super) fn note_database(&mut self, slot: usize, shared: bool) {
        let ordered_from = if shared { self.begin_of_order(slot).unwrap_or(0) } else { 0 };
        let (Some(runner), Some(hub)) = (&mut self.slots[slot].runner, &mut self.runners.hub) else { return };
        (runner.has_database, runner.ordered_from) = (shared, ordered_from);
        let is_checking = runner.isolated || !runner.catch_up.tokens.is_empty();
        if shared && !(is_checking || runner.recalled || runner.stopping) {
            (runner.recalled, runner.told_drained) = (true, false);
            hub.tell(runner.id, &KeeperMessage::Recall {});
        }
        hub.tell(runner.id, &KeeperMessage::Noted {});
    }

    /// Returns the position of the group of the runner's test, if earlier tests are open. Those go on beside it.
    fn begin_of_order(&self, slot: usize) -> Option<u64> {
        let runner = self.slots[slot].runner.as_ref()?;
        let begin = self.runners.suites.begin_of(&runner.current.front()?.start);
        (self.first_open_elsewhere(runner.run, slot) < begin).then_some(place_of(begin, 0))
    }

    /// Lets a runner that has ended its ordered part help with the earlier tests, like any other.
    pub(super) fn end_ordered_part(&mut self, slot: usize) {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|runner| runner.ordered_from > 0) else { return };
        let Some(suite) = self.runners.suites.known.get(&runner.run) else { return };
        let held = self.suite_runners(runner.run, Some(slot)).flat_map(held_by).chain(&runner.fed);
        let is_held = held.map(index_of).any(|index| index >= begin_at(runner.ordered_from));
        let only_earlier_wait = suite.waiting.keys().next_back().is_some_and(|last| *last < runner.ordered_from);
        if let Some(runner) = self.slots[slot].runner.as_mut().filter(|_| only_earlier_wait && !is_held) {
            (runner.has_database, runner.ordered_from) = (false, 0);
        }
    }

    /// Returns true if the runner gets its tests in the listed order. So does the last one after refusals.
    pub(super) fn keeps_order(&self, runner: &Runner) -> bool {
        let is_last = || self.suite_runners(runner.run, None).all(|other| other.id == runner.id);
        runner.has_database || self.has_head_start(runner) || (self.needs_one_runner(runner.run) && is_last())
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
