//! Takes tests back from a runner that is busy with a long one, so that other slots can run them, or because they are cancelled.
//!
//! The runner reads its messages after it has sent a `start`, and before it begins that test. The keeper reads after it
//! has sent `recall`. So at least one of them sees the other's message, and no test runs twice.

use std::io;

use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::v1::Start;

use super::super::state::{Keeper, Now, Slot};
use super::process::{Runner, held_by};
use crate::limits::RECALL_MS;

impl Keeper {
    /// Returns the time at which the runner loses the tests that it has not begun; `None` if it keeps them.
    pub(super) fn recall_due_ms(&self, runner: &Runner) -> Option<u64> {
        let current = runner.current.front()?;
        // A `want` that has crossed its answer may be from an earlier test.
        let is_ending = runner.wants && runner.holds_since_ms.is_some();
        if runner.at.is_none() || runner.fed.is_empty() || runner.recalled || is_ending || runner.stopping {
            return None;
        }
        if !runner.catch_up.tokens.is_empty() {
            // No other runner has run the earlier tests.
            return None;
        }
        let may_grow = !self.is_at_limit(runner.run) && !self.delays_runners(runner.run);
        let is_idle = |slot: &Slot| (slot.is_free() && may_grow) || slot.runner.as_ref().is_some_and(Runner::is_free);
        let others_help = || {
            (self.is_near_the_end(runner.run) || self.slots.iter().any(is_idle))
                && !self.is_whole(runner.run)
                && !self.another_has_torn_down(runner)
        };
        let helps = !runner.wanted_back.is_empty() || others_help();
        // A teardown that has just got its answer keeps fixtures for the next test, which is about to begin.
        helps.then_some((current.started_us / 1_000).max(runner.hold_ended_ms) + RECALL_MS)
    }

    /// Returns true if a runner would have to set up the fixtures of its session a second time to help this one.
    fn another_has_torn_down(&self, runner: &Runner) -> bool {
        self.runners_of(runner.run).any(|other| other.id != runner.id && other.keeps_process && other.told_drained)
    }

    /// Returns true if the slot's runner may still get tests from others. It keeps its fixtures until that is clear.
    pub(super) fn may_take_over(&self, slot: usize) -> bool {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|runner| runner.at.is_some()) else { return false };
        let may_give = |other: &&Runner| {
            let is_bound = |start: &Start| {
                self.stays_whole(other.run, start.group) && held_by(other).all(|held| held.group == start.group)
            };
            other.id != runner.id
                && other.at.is_some()
                && other.catch_up.tokens.is_empty()
                && other.fed.back().is_some_and(|start| !is_bound(start))
        };
        self.expects_refusals(runner)
            || self.runners_of(runner.run).find(may_give).is_some_and(|other| !self.another_has_torn_down(other))
    }

    /// Recalls the tests of the slot's runner, if that is due.
    pub(super) fn recall(&mut self, slot: usize, now: Now) -> io::Result<()> {
        let due_ms = self.slots[slot].runner.as_ref().and_then(|runner| self.recall_due_ms(runner));
        if due_ms.is_none_or(|due_ms| now.monotonic_ms < due_ms) {
            return Ok(());
        }
        let (Some(runner), Some(hub)) = (&mut self.slots[slot].runner, &mut self.runners.hub) else { return Ok(()) };
        (runner.recalled, runner.told_drained) = (true, false);
        if !(hub.tell(runner.id, &KeeperMessage::Recall {}) && hub.has_sent_all(runner.id)) {
            // The tests come back when the runner answers, connects again or ends.
            return Ok(());
        }
        self.receive_from_runners(now)?;
        self.take_back(slot)
    }

    /// Handles the answer to a recall. `token` is a test that the runner had announced, and has not begun.
    pub(super) fn runner_gave_back(&mut self, slot: usize, token: Option<u64>) -> io::Result<()> {
        self.take_back(slot)?;
        let Slot { runner: Some(runner), attempt, .. } = &mut self.slots[slot] else { return Ok(()) };
        runner.recalled = false;
        if let Some(current) = token.and_then(|token| runner.take_current(token)) {
            self.runners.revoked.extend(token.filter(|_| current.revoked));
            // It may belong to a group that this runner has begun.
            runner.reserved = Some(current.start);
            attempt.iter_mut().for_each(|process| process.unlimit());
        }
        Ok(())
    }

    /// Lets the recalled tests wait again. Their runner then stands before the first of them.
    fn take_back(&mut self, slot: usize) -> io::Result<()> {
        let Some(runner) = self.slots[slot].runner.as_mut().filter(|runner| runner.recalled) else { return Ok(()) };
        let Some(first) = runner.fed.front().cloned() else { return Ok(()) };
        runner.group = runner.current.front().map_or(first.group, |current| current.start.group);
        let unstarted: Vec<Start> = runner.fed.drain(..).collect();
        let wanted_back = std::mem::take(&mut runner.wanted_back);
        self.runners
            .revoked
            .extend(unstarted.iter().map(|start| start.token).filter(|token| wanted_back.contains(token)));
        let place = self.place_in_suite(&first);
        self.slots[slot].runner.iter_mut().for_each(|runner| runner.at = Some(place.saturating_sub(1)));
        self.wait_again(unstarted)
    }
}
