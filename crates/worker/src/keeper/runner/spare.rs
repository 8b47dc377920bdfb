//! A runner that has kept the listed order waits as a spare, and a new process takes over later tests in its slot.
//!
//! The check of a late failure then continues in the spare. A new process would begin with the first test, so that a red
//! run took longer than without muster.

use muster_frameworks::runner_protocol::{KeeperMessage, Ordered, RunnerMessage};
use muster_proto::v1::Start;

use super::super::state::{Keeper, Now};
use super::process::{CanWait, Early, Runner, Spare, Template, held_by};
use super::waiting::{index_at, index_of, run_of};

impl CanWait {
    pub(super) fn of(runner: &Runner, has_offered: bool) -> Self {
        match (has_offered && runner.fed.is_empty(), runner.is_idle()) {
            (false, _) => Self::No,
            (true, false) => Self::Perhaps,
            (true, true) => Self::Yes,
        }
    }
}

impl Template {
    pub(super) fn take_spare(&mut self, is_wanted: bool) -> Option<Early> {
        let at = self.early.iter().position(|early| is_wanted && early.spare.is_some() && early.is_usable())?;
        Some(self.early.remove(at))
    }
}

impl Keeper {
    /// Returns true if the runner is in the listed order, and would leave it for the test at `next`, or for no test.
    fn would_leave_order(&self, runner: &Runner, next: Option<u64>, now: Now) -> bool {
        let has_tests = |other: &Runner| other.id != runner.id && held_by(other).next().is_some();
        runner.catch_up.seen == Ordered::Suite
            && next.map(index_at) != runner.at.map(|at| index_at(at) + 1)
            && self.can_be_replaced(runner, now)
            && !self.must_go_on(runner)
            && !self.runners.with_locks.contains(&runner.run)
            && self.runners_of(runner.run).any(has_tests)
    }

    /// Returns true if the test at `next` would go to a new process in the runner's slot.
    pub(super) fn becomes_spare(&self, runner: &Runner, next: u64, now: Now) -> bool {
        runner.can_wait == CanWait::Yes && self.would_leave_order(runner, Some(next), now)
    }

    /// Keeps the slot's runner in the listed order, if it can wait. Returns true if it must not get `next` or an answer.
    pub(super) fn keep_as_spare(&mut self, slot: usize, next: Option<u64>, now: Now) -> bool {
        let runner = self.slots[slot].runner.as_ref();
        let Some(runner) = runner.filter(|runner| self.would_leave_order(runner, next, now)) else { return false };
        match runner.can_wait {
            // A `want` that has crossed its answer is followed by another one.
            _ if !runner.wants || (runner.catch_up.said.is_none() && !runner.is_idle()) => true,
            CanWait::No => false,
            CanWait::Perhaps => {
                let held = runner.current.front().filter(|_| runner.holds_since_ms.is_some());
                if let (Some(current), Some(hub)) = (held, &mut self.runners.hub) {
                    hub.tell(runner.id, &KeeperMessage::Later { token: current.start.token });
                    self.end_hold(slot, now);
                }
                true
            }
            CanWait::Yes => {
                // A check that waits for a slot would have this runner stopped.
                let has_doubts = self.runners.doubtful.keys().any(|(run, _)| *run == runner.run);
                (next.is_some() || has_doubts) && self.set_aside(slot).is_some()
            }
        }
    }

    /// Frees the slot. Returns `None` if its runner has to stay.
    fn set_aside(&mut self, slot: usize) -> Option<()> {
        let slot = &mut self.slots[slot];
        let runner = slot.runner.as_ref()?;
        let template = self.runners.templates.get_mut(&runner.run_id).filter(|template| template.early.is_empty())?;
        let spare = Spare { run: runner.run, last: index_at(runner.at?), stdio_told_bytes: runner.stdio_told_bytes };
        let process = slot.attempt.take()?;
        let Runner { id, number, stdio_path, takes, .. } = slot.runner.take()?;
        let want = Some(RunnerMessage::Want { items: takes, ordered: Ordered::Suite, can_wait: false });
        let spare = Some(spare);
        template.early.push(Early { id, number, stdio_path, process, has_loaded: true, want, is_ending: false, spare });
        Some(())
    }

    /// Ends spares that cannot do the next shared check. Its failures may come from what they have left.
    pub(super) fn stop_useless_spares(&mut self, now: Now) {
        let is_useless = |early: &Early| {
            let Some(spare) = early.spare.filter(|_| !early.is_ending) else { return false };
            let needs_another = |start: &Start| {
                let check = self.runners.doubtful.get(&(spare.run, start.token)).filter(|_| run_of(start) == spare.run);
                check.is_some_and(|check| check.shared && (check.needs_process || index_of(start) <= spare.last))
            };
            early.want.is_none() || self.queue.iter().any(needs_another)
        };
        let useless = self.runners.templates.iter().filter(|(_, template)| template.early.iter().any(is_useless));
        for run_id in useless.map(|(run_id, _)| run_id.clone()).collect::<Vec<_>>() {
            self.stop_early_runners(&run_id, now);
        }
    }

    pub(super) fn has_ending_spare(&self, run: u64) -> bool {
        let is_ending = |early: &Early| early.spare.is_some() && !early.is_usable();
        self.loaded_by(run).is_some_and(|template| template.early.iter().any(is_ending))
    }
}
