//! Chooses the use of a free slot. If there is no room, chooses an idle runner that must make room.

use muster_proto::v1::Start;

use super::super::needs::Needs;
use super::super::start_check::StartCheck;
use super::super::state::{Keeper, Now};
use super::pick::is_shared;
use super::process::{CanWait, Runner, Stage};
use super::waiting::run_of;

/// Next use of a free slot.
pub(in super::super) enum Next {
    /// Execute the command at this place in the queue.
    Command(usize),
    /// Create a runner for the test at this place; with `true`, for this test alone.
    Runner(usize, bool),
    /// Create another runner for the suite of this run.
    Suite(u64),
    /// No waiting task can use the slot.
    Nothing,
    /// A waiting task could use the slot, but other processes hold what it needs.
    NoRoom,
}

/// Decision for one place in the queue. Free room is checked separately.
enum Use {
    Begins(Next),
    /// The test waits for a runner that exists or is being created.
    Waits,
    /// The runner that the test is pinned to does not hold the slots and GPUs that the test needs.
    IsHeldUp,
    /// The task cannot be executed on this worker.
    Never(String),
    /// The test was moved to another queue, with the rest of its suite.
    Moved,
}

impl Keeper {
    /// Returns the next use of a free slot: the first entry in the queue that can use it.
    pub(in super::super) fn next_for_free_slot(&mut self, now: Now) -> Next {
        self.stop_useless_spares(now);
        if let Some(run) = self.suite_for_free_slot(now, true) {
            return Next::Suite(run);
        }
        let (mut at, mut passed_over) = (0, false);
        while at < self.queue.len() {
            match self.use_of(at, now) {
                Use::Begins(Next::Runner(..)) if self.is_at_limit(run_of(&self.queue[at])) => {
                    (at, passed_over) = (at + 1, true);
                }
                Use::Begins(next) => match self.room_for(Needs::of(&self.queue[at])) {
                    StartCheck::Enough => return next,
                    StartCheck::TooFewSlots => return Next::NoRoom,
                    // Leases never exceed the GPUs of this worker. So the process that holds the missing GPUs is about
                    // to end, or is idle.
                    StartCheck::TooFewGpus => (at, passed_over) = (at + 1, true),
                },
                Use::Waits => at += 1 + self.waiting_behind(at),
                Use::IsHeldUp => (at, passed_over) = (at + 1, true),
                Use::Never(why) => self.refuse(at, &why),
                Use::Moved => {}
            }
        }
        match self.suite_for_free_slot(now, false) {
            Some(run) => Next::Suite(run),
            None if passed_over => Next::NoRoom,
            None => Next::Nothing,
        }
    }

    /// Returns the number of directly following tests that wait for the same reason. A program can have thousands.
    fn waiting_behind(&self, at: usize) -> usize {
        let kind = |start: &Start| (run_of(start), start.group, is_shared(start), Needs::of(start));
        let own @ (run, _, is_shared, _) = kind(&self.queue[at]);
        if !is_shared || self.is_suite(run) || !self.runners.doubtful.is_empty() {
            return 0;
        }
        self.queue.range(at + 1..).take_while(|start| kind(start) == own).count()
    }

    fn use_of(&mut self, at: usize, now: Now) -> Use {
        let start = &self.queue[at];
        let (gpus, all) = (start.gpus as usize, self.options.gpus.count());
        if gpus > all {
            return Use::Never(format!("it needs {gpus} GPUs, and this worker has {all}"));
        }
        if start.item.is_empty() {
            return Use::Begins(Next::Command(at));
        }
        let run = start.task.unwrap_or_default().run;
        let whole = match self.template_of(now, run) {
            Ok(Some(template)) => match &template.stage {
                Stage::Ready { .. } if template.takes_runners() => template.is_whole(),
                Stage::Failed { why } => return Use::Never(why.clone()),
                Stage::Loading | Stage::Ready { .. } | Stage::Lost | Stage::Over { .. } => return Use::Waits,
            },
            Ok(None) => return Use::Never("its run has no runner".to_owned()),
            Err(error) => return Use::Never(error.to_string()),
        };
        if whole {
            // A test that must run alone gets a process that has not run any other test.
            if let Some(start) = self.queue.remove(at) {
                self.wait_in_suite(Start { isolate: false, ..start });
            }
            return Use::Moved;
        }
        if self.queue[at].isolate && self.needs_one_runner(run) {
            self.run_alone(run, self.queue[at].token);
        }
        let start = &self.queue[at];
        match self.claimant(start) {
            _ if self.check_must_wait(start) || self.waits_for_its_turn(start, None) => Use::Waits,
            _ if !is_shared(start) => Use::Begins(Next::Runner(at, true)),
            Some(claimant) if self.slots[claimant].held.needs() != Needs::of(start) => Use::IsHeldUp,
            None if self.is_short_of_runners(start) => Use::Begins(Next::Runner(at, false)),
            Some(_) | None => Use::Waits,
        }
    }

    /// Returns true if an earlier entry needs more slots than are free, and no existing runner can take it. Later
    /// entries must wait for it, because otherwise enough slots might never be free at once.
    pub(super) fn is_behind_a_large_one(&self, at: usize) -> bool {
        // With a single slot, a runner would otherwise pass a program that is one command.
        let takes_all =
            |start: &Start| self.slots.len() == 1 && start.item.is_empty() && self.runs_one_at_a_time(start);
        let ahead = self.queue.iter().take(at).filter(|start| start.slots > 1 || takes_all(start));
        let mut ahead = ahead.filter(|start| !(0..self.slots.len()).any(|slot| self.would_take(slot, start)));
        ahead.any(|start| self.room_for(Needs::of(start)) == StartCheck::TooFewSlots)
    }

    /// Returns true if the runner of this slot accepts such tests.
    fn would_take(&self, slot: usize, start: &Start) -> bool {
        let slot = &self.slots[slot];
        let of_run = |runner: &Runner| runner.run == start.task.unwrap_or_default().run && !runner.isolated;
        let runner = slot.runner.as_ref().filter(|runner| of_run(runner) && !runner.stopping);
        runner.is_some() && is_shared(start) && slot.held.needs() == Needs::of(start)
    }

    /// Returns true if the run has more waiting tests of this kind than runners that will ask for them.
    fn is_short_of_runners(&self, like: &Start) -> bool {
        let run = |start: &Start| start.task.unwrap_or_default().run;
        let alike = |start: &&Start| run(start) == run(like) && Needs::of(start) == Needs::of(like);
        let waiting = self.queue.iter().filter(|start| alike(start) && is_shared(start));
        let waiting = waiting.filter(|start| self.claimant(start).is_none());
        let coming = (0..self.slots.len()).filter(|slot| self.would_take(*slot, like));
        let coming = coming.filter_map(|slot| self.slots[slot].runner.as_ref());
        let coming = coming.filter(|at| at.wants || (at.is_idle() && at.holds_since_ms.is_none())).count();
        waiting.take(coming + 1).count() > coming
    }

    /// Returns the slot of the runner that a waiting test is reserved for, if there is one.
    fn claimant(&self, start: &Start) -> Option<usize> {
        let run = start.task.unwrap_or_default().run;
        let has = |at: &Runner| at.run == run && !at.stopping && at.claims.contains(&start.group);
        let mut slots = self.slots.iter();
        if start.group == 0 { None } else { slots.position(|slot| slot.runner.as_ref().is_some_and(has)) }
    }

    /// Stops an idle runner that blocks waiting work and will not take that work itself.
    pub(in super::super) fn make_room(&mut self, now: Now) {
        let full = self.room_for(Needs { slots: 1, gpus: 0 }) == StartCheck::TooFewSlots;
        let leaving = |runner: &Runner| runner.stopping || (runner.isolated && full);
        if self.slots.iter().filter_map(|slot| slot.runner.as_ref()).any(leaving) {
            return;
        }
        if let Some(slot) = (0..self.slots.len()).find(|slot| self.is_in_the_way(*slot, now)) {
            self.stop_runner(slot, now);
        }
    }

    /// Returns true if the slot's runner is idle and blocks work that it will not take itself.
    fn is_in_the_way(&self, slot: usize, now: Now) -> bool {
        // After its answer to a recall, a runner may have to go on with its group.
        let can_go = |runner: &Runner| runner.is_free() && runner.can_wait != CanWait::Perhaps && !runner.recalled;
        if !self.slots[slot].runner.as_ref().is_some_and(can_go) {
            return false;
        }
        let mut others =
            self.queue.iter().filter(|start| !self.would_take(slot, start) && !self.check_comes_later(start));
        let run = self.slots[slot].runner.as_ref().map_or(0, |runner| runner.run);
        self.another_suite_waits(run, now)
            || others.any(|start| match self.room_for(Needs::of(start)) {
                _ if is_shared(start) && self.claimant(start) == Some(slot) => true,
                _ if run_of(start) == run && self.is_at_limit(run) => true,
                StartCheck::Enough => false,
                StartCheck::TooFewSlots => true,
                StartCheck::TooFewGpus => self.slots[slot].held.needs().gpus > 0,
            })
    }
}
